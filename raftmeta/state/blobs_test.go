package state_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func (c *cluster) blob(id fs.BlobID) state.BlobRecord {
	c.t.Helper()
	list, err := c.view().Blobs(fs.BlobID{}, 1000)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, b := range list {
		if b.ID == id {
			return b
		}
	}
	return state.BlobRecord{}
}

// underReplicated lists the live blobs with too few replicas.
func (c *cluster) underReplicated() []fs.BlobID {
	c.t.Helper()
	list, err := c.view().UnderReplicated(fs.BlobID{}, 1000)
	if err != nil {
		c.t.Fatal(err)
	}
	var ids []fs.BlobID
	for _, b := range list {
		ids = append(ids, b.ID)
	}
	return ids
}

func TestBlob_IsLiveThenGarbageThenDeleted(t *testing.T) {
	c := newCluster(t)
	c.file(2, "a")
	c.file(3, "b")
	info := c.info(10, "n1", "n2")
	c.store(2, 0, info)
	c.ok(&fs.Clone{Src: 2, Dst: 3, Len: 10, Time: 9})
	if b := c.blob(info.ID); b.LiveBytes != 20 || b.Wanted != 3 || !slices.Equal(c.underReplicated(), []fs.BlobID{info.ID}) {
		t.Errorf("a blob that is mapped twice: %+v; under-replicated: %v", b, c.underReplicated())
	}
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetSize, Size: 0, Time: 9})
	c.do(&command.DeleteBlobs{Blobs: []fs.BlobID{info.ID}})
	if b := c.blob(info.ID); b.LiveBytes != 10 {
		t.Errorf("a live blob after Forget: %+v", b)
	}
	c.ok(&fs.Setattr{Ino: 3, Set: fs.SetSize, Size: 4, Time: 9})
	c.ok(&fs.Setattr{Ino: 3, Set: fs.SetSize, Size: 0, Time: 9})
	garbage, err := c.view().Garbage(fs.BlobID{}, 10)
	if err != nil || len(garbage) != 1 || garbage[0].ID != info.ID || garbage[0].Index != c.index ||
		len(c.underReplicated()) != 0 {
		t.Errorf("garbage: %+v, %v; under-replicated: %v", garbage, err, c.underReplicated())
	}
	if s := c.stats(); s.Blobs != 1 || s.BlobBytes != 10 || s.LiveBytes != 0 || s.UnderReplicated != 0 {
		t.Errorf("the counters are %+v", s)
	}
	c.do(&command.DeleteBlobs{Blobs: []fs.BlobID{info.ID, info.ID, {Session: 9, Counter: 9}}})
	if _, there, err := c.view().Blob(info.ID); there || err != nil {
		t.Errorf("the blob exists after Forget: %v, %v", there, err)
	}
	if s := c.stats(); s.Blobs+s.BlobBytes+s.Garbage != 0 {
		t.Errorf("the counters are %+v", s)
	}
}

func TestBlob_ThatItsTransactionDoesNotMapIsGarbageAtOnce(t *testing.T) {
	c := newCluster(t)
	c.file(2, "a")
	kept, lost := c.info(10, "n1", "n2"), c.info(10, "n1", "n2")
	tx := c.newTx(
		&fs.Write{Ino: 2, Extents: []fs.Extent{{Len: 10, Blob: lost.ID}}, Time: 9},
		&fs.Setattr{Ino: 2, Set: fs.SetSize, Size: 0, Time: 9},
		&fs.Write{Ino: 2, Extents: []fs.Extent{{Len: 10, Blob: kept.ID}}, Time: 9},
		&fs.Setattr{Ino: 2, Set: fs.SetSize, Size: 0, Time: 9}, // the live bytes fall to 0 and rise again in one transaction
		&fs.Write{Ino: 2, Extents: []fs.Extent{{Len: 5, Blob: kept.ID}}, Time: 9})
	tx.Blobs = []fs.BlobInfo{lost, kept}
	if r := c.do(tx).Tx; r.Err != fs.CodeOK {
		t.Fatal(fs.FromCode(r.Err))
	}
	garbage, err := c.view().Garbage(fs.BlobID{}, 10)
	if err != nil || len(garbage) != 1 || garbage[0].ID != lost.ID {
		t.Errorf("garbage: %+v, %v", garbage, err)
	}
	if !slices.Equal(c.underReplicated(), []fs.BlobID{kept.ID}) {
		t.Errorf("under-replicated: %v", c.underReplicated())
	}
}

func TestSetReplicas_UpdatesUnderReplicationAndNeverRemovesTheLastReplica(t *testing.T) {
	c := newCluster(t)
	c.file(2, "a")
	info := c.info(10, "n1", "n2", "n2")
	c.store(2, 0, info)
	set := func(add, remove []fs.NodeID, want fs.Code, replicas []fs.NodeID, short bool) {
		t.Helper()
		if a := c.send(&command.SetReplicas{Blob: info.ID, Add: add, Remove: remove}); a.Err != want {
			t.Errorf("add %v, remove %v: %v, want %v", add, remove, fs.FromCode(a.Err), fs.FromCode(want))
		}
		if b := c.blob(info.ID); !slices.Equal(b.Replicas, replicas) || (len(c.underReplicated()) == 1) != short {
			t.Errorf("add %v, remove %v: the replicas are %v; under-replicated: %v", add, remove, b.Replicas, c.underReplicated())
		}
	}
	type ids = []fs.NodeID
	set(nil, nil, 0, ids{"n1", "n2"}, true)
	set(ids{"n3", "n3", "n1"}, nil, 0, ids{"n1", "n2", "n3"}, false)
	set(nil, ids{"n2", "n9"}, 0, ids{"n1", "n3"}, true)
	set(nil, ids{"n1", "n3"}, fs.CodeInvalid, ids{"n1", "n3"}, true)
	set(ids{"n4"}, ids{"n1", "n3"}, 0, ids{"n4"}, true)
	set(ids{""}, nil, fs.CodeInvalid, ids{"n4"}, true)
	if a := c.send(&command.SetReplicas{Blob: fs.BlobID{Session: 9}, Add: ids{"n1"}}); a.Err != fs.CodeNotExist {
		t.Errorf("SetReplicas of a missing blob: %+v", a)
	}
}

func TestRemoveNode_MakesItsBlobsUnderReplicated(t *testing.T) {
	c := newCluster(t)
	c.file(2, "a")
	for _, id := range []fs.NodeID{"n1", "n2", "n3"} {
		c.do(&command.PutNode{Node: fs.NodeInfo{ID: id, Addr: string(id) + ":1", Zone: "z"}})
	}
	all, lone, elsewhere := c.info(10), c.info(10, "n1", "n3"), c.info(10, "n2", "n3", "n4")
	for n, info := range []fs.BlobInfo{all, lone, elsewhere} {
		c.store(2, uint64(10*n), info)
	}
	c.do(&command.SetReplicas{Blob: lone.ID, Remove: []fs.NodeID{"n3"}})
	c.do(&command.RemoveNode{Node: "n1"})
	c.do(&command.RemoveNode{Node: "n1"})
	c.do(&command.RemoveNode{Node: "never was"})
	if got := c.blob(all.ID).Replicas; !slices.Equal(got, []fs.NodeID{"n2", "n3"}) {
		t.Errorf("the replicas are %v, want n2 and n3", got)
	}
	if got := c.blob(lone.ID).Replicas; !slices.Equal(got, []fs.NodeID{"n1"}) {
		t.Errorf("the last replica was removed from the list: %v", got)
	}
	if got := c.underReplicated(); !slices.Equal(got, []fs.BlobID{all.ID, lone.ID}) {
		t.Errorf("under-replicated: %v", got)
	}
	nodes, err := c.view().Nodes()
	want := []fs.NodeInfo{{ID: "n2", Addr: "n2:1", Zone: "z"}, {ID: "n3", Addr: "n3:1", Zone: "z"}}
	if err != nil || !slices.Equal(nodes, want) {
		t.Errorf("the nodes are %+v, %v", nodes, err)
	}
	if a := c.send(&command.SetReplicas{Blob: elsewhere.ID, Add: []fs.NodeID{"n1"}}); a.Err != fs.CodeConflict {
		t.Errorf("adding a replica on a removed node: %+v", a)
	}
	if a := c.send(&command.PutNode{}); a.Err != fs.CodeInvalid {
		t.Errorf("a node without a name: %+v", a)
	}
}

// A removed node never returns, and no other node can use its name. Its replicas do not count.
func TestPutNode_NeverBringsARemovedNodeBack(t *testing.T) {
	c := newCluster(t)
	c.file(2, "a")
	info := c.info(10, "n1", "n2")
	tx := c.newTx(&fs.Write{Ino: 2, Extents: []fs.Extent{{Len: 10, Blob: info.ID}}, Time: 9})
	tx.Blobs, tx.Replicas = []fs.BlobInfo{info}, 1
	c.do(tx)
	c.do(&command.SetReplicas{Blob: info.ID, Remove: []fs.NodeID{"n2"}})
	if len(c.underReplicated()) != 0 {
		t.Fatalf("under-replicated: %v", c.underReplicated())
	}
	c.do(&command.RemoveNode{Node: "n1"})
	if len(c.underReplicated()) != 1 {
		t.Errorf("the only replica is on a removed node; under-replicated: %v", c.underReplicated())
	}
	if a := c.send(&command.SetReplicas{Blob: info.ID}); a.Err != fs.CodeInvalid {
		t.Errorf("SetReplicas that leaves only a removed node: %+v", a)
	}
	if a := c.send(&command.PutNode{Node: fs.NodeInfo{ID: "n1", Addr: "new"}, Storing: true}); a.Err != fs.CodeRemoved {
		t.Errorf("PutNode of a removed node: %+v", a)
	}
	if removed, err := c.view().Removed("n1"); err != nil || !removed {
		t.Errorf("n1 is recorded as removed: %v, %v", removed, err)
	}
	if removed, err := c.view().Removed("n2"); err != nil || removed {
		t.Errorf("the member n2 is recorded as removed: %v, %v", removed, err)
	}
}

// The blobs of a removed node are changed in steps. After each step, the state must agree with itself.
func TestRemoveNode_IsForgottenInSteps(t *testing.T) {
	t.Run("with the replica index", func(t *testing.T) { forgetNodeInSteps(t, state.NewestLevel) })
	t.Run("without it", func(t *testing.T) { forgetNodeInSteps(t, state.LevelStripes) })
}

// forgetNodeInSteps stores its blobs at a feature level, and removes a node at the newest one.
func forgetNodeInSteps(t *testing.T, level uint64) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: level})
	c.do(&command.PutNode{Node: fs.NodeInfo{ID: "gone", Addr: "h:1"}, Storing: true})
	c.file(2, "a")
	const blobs = 10
	for n := range uint64(blobs) {
		c.store(2, 10*n, c.info(10, "n1", "n2", "gone"))
	}
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.RemoveNode{Node: "gone"})
	for steps := 0; ; steps++ {
		if err := state.Check(c.kv); err != nil {
			t.Fatalf("after %d steps: %v", steps, err)
		}
		if short := len(c.underReplicated()); short != min(3*steps, blobs) {
			t.Fatalf("after %d steps of 3 blobs %d blobs lack a replica", steps, short)
		}
		if busy, err := c.view().ForgettingReplicas(); err != nil {
			t.Fatal(err)
		} else if !busy {
			break
		}
		c.do(&command.ForgetReplicas{Blobs: 3})
	}
	if removed, err := c.view().Removed("gone"); err != nil || !removed {
		t.Errorf("the node is not removed any more: %v", err)
	}
}

// wantMinReplicas checks how many replicas a commit needs now: in the view, in a session, and for
// transactions with different numbers of replicas.
func (c *cluster) wantMinReplicas(want int) {
	c.t.Helper()
	least, err := c.view().MinReplicas()
	s, ok, errSession := c.view().Session(c.s.ID)
	if err != nil || errSession != nil || !ok || least != want || s.MinReplicas != want {
		c.t.Errorf("a commit needs %d replicas, and %d according to the session (%v, %v), want %d", least, s.MinReplicas,
			err, errSession, want)
	}
	for n := 1; n <= 3; n++ {
		wantCode := fs.CodeOK
		if n < want {
			wantCode = fs.CodeConflict
		}
		tx := c.newTx()
		tx.Blobs = []fs.BlobInfo{c.info(10, []fs.NodeID{"v1", "v2", "v3"}[:n]...)}
		if r := c.do(tx).Tx; r.Err != wantCode {
			c.t.Errorf("a transaction with %d replicas, when %d are needed: %v", n, want, fs.FromCode(r.Err))
		}
	}
}

func TestMinReplicas_FollowsTheNumberOfStoringNodes(t *testing.T) {
	c := newCluster(t)
	c.wantMinReplicas(2) // three founders
	one := &cluster{t: t, kv: state.NewMemory(), now: 100}
	one.do(&command.Init{Cluster: "c", Replicas: 3, MinReplicas: 2, SessionTimeout: 500, Founders: []fs.NodeInfo{{ID: "n1"}}})
	one.s = one.do(&command.OpenSession{}).Session
	one.wantMinReplicas(1)
	one.do(&command.PutNode{Node: fs.NodeInfo{ID: "n2"}})
	one.wantMinReplicas(1) // n2 has joined, but does not store blobs yet
	one.do(&command.PutNode{Node: fs.NodeInfo{ID: "n2"}, Storing: true})
	one.do(&command.PutNode{Node: fs.NodeInfo{ID: "n2", Addr: "moved"}})
	one.wantMinReplicas(2)
	one.do(&command.PutNode{Node: fs.NodeInfo{ID: "n3"}, Storing: true})
	one.wantMinReplicas(2) // not more than configured
	one.do(&command.RemoveNode{Node: "n1"})
	one.wantMinReplicas(2)
	one.do(&command.RemoveNode{Node: "n1"})
	one.do(&command.RemoveNode{Node: "n2"})
	one.wantMinReplicas(1)
	one.do(&command.RemoveNode{Node: "n3"})
	one.wantMinReplicas(1) // never less than 1
	if err := state.Check(one.kv); err != nil {
		t.Error(err)
	}
}

func TestDrainNode_IsRecordedUntilItIsTakenBack(t *testing.T) {
	c := newCluster(t)
	c.do(&command.PutNode{Node: fs.NodeInfo{ID: "n1", Addr: "a"}, Storing: true})
	draining := func() bool {
		nodes, err := c.view().Nodes()
		if err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(nodes, func(n fs.NodeInfo) bool { return n.ID == "n1" && n.Draining })
	}
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.DrainNode{Node: "n1", Drain: true})
	c.do(&command.PutNode{Node: fs.NodeInfo{ID: "n1", Addr: "b"}}) // the node has been restarted
	if !draining() {
		t.Error("the node is not being drained any more")
	}
	if c.do(&command.DrainNode{Node: "n1"}); draining() {
		t.Error("the node is still being drained")
	}
	if a := c.send(&command.DrainNode{Node: "unknown", Drain: true}); a.Err != fs.CodeNotExist {
		t.Errorf("an unknown node: %+v", a)
	}
}

// Quotas charge for the bytes of a file once, whatever number of replicas its mount asks for.
func TestRegister_GivesAMountNoMoreReplicasThanOthers(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.file(2, "a")
	info := c.info(10)
	tx := c.newTx(&fs.Write{Ino: 2, Time: 1, Extents: []fs.Extent{{Len: 10, Blob: info.ID}}})
	tx.Replicas, tx.Blobs = 60, []fs.BlobInfo{info}
	a := c.do(tx)
	if got := c.blob(info.ID).Wanted; a.Tx.Err != fs.CodeOK || got != 3 {
		t.Errorf("the blob should have %d replicas, want 3 (%+v)", got, a.Tx)
	}
}

func TestRegister_CountsEachMemberOnce(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RemoveNode{Node: "n3"})
	for _, voters := range [][]fs.NodeID{{"n1", "n1"}, {"n1", "n3"}} {
		tx := c.newTx()
		tx.Blobs = []fs.BlobInfo{c.info(10, voters...)}
		if got := c.do(tx).Tx.Err; got != fs.CodeConflict {
			t.Errorf("votes of %v: %v", voters, fs.FromCode(got))
		}
	}
}

// Older nodes apply the same command.
func TestRegister_GivesAMountItsReplicasAtTheFirstLevels(t *testing.T) {
	c, want := newCluster(t), 5
	tx := c.newTx()
	tx.Replicas, tx.Blobs = want, []fs.BlobInfo{c.info(10)}
	c.do(tx)
	c.wants(tx.Blobs[0].ID, want)
}

func TestPutNode_RecordsANewZone(t *testing.T) {
	c := newCluster(t)
	for _, zone := range []string{"a", "b", ""} {
		c.do(&command.PutNode{Node: fs.NodeInfo{ID: "n1", Zone: zone}})
		if got := must.Get(c.view().Nodes())[0].Zone; got != zone {
			t.Errorf("the zone is %q, want %q", got, zone)
		}
	}
}

func TestRemoveNode_ThatNeverStoredLowersNoMinimum(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.PutNode{Node: fs.NodeInfo{ID: "witness"}})
	c.do(&command.RemoveNode{Node: "n3"})
	c.do(&command.RemoveNode{Node: "witness"})
	c.wantMinReplicas(2)
}

// The node would stay in the lists of replicas, and its blobs would never be repaired.
func TestDrainNode_DoesNotInterruptARemoval(t *testing.T) {
	c := withFiles(t, 1)
	c.do(&command.RemoveNode{Node: "n3"})
	c.refuse(fs.CodeRemoved, &command.DrainNode{Node: "n3"})
	c.do(&command.ForgetReplicas{Blobs: 10})
	if got := c.underReplicated(); len(got) != 1 {
		t.Errorf("under-replicated: %v", got)
	}
}

func TestHasGarbageUpTo_FindsOldGarbageBeforeNewer(t *testing.T) {
	c := withFiles(t, 2)
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetSize})
	since := c.index
	c.ok(&fs.Setattr{Ino: 3, Set: fs.SetSize})
	for index, want := range map[uint64]bool{since - 1: false, since: true} {
		if got := must.Get(c.view().HasGarbageUpTo(index)); got != want {
			t.Errorf("garbage since %d, up to %d: %v", since, index, got)
		}
	}
}

func TestListsOfBlobs_ContinueBehindTheLastPage(t *testing.T) {
	c := withFiles(t, 2)
	first, second := c.extents(2)[0].Blob, c.extents(3)[0].Blob
	c.do(&command.RemoveNode{Node: "n3"})
	c.do(&command.ForgetReplicas{Blobs: 10})
	if got := must.Get(c.view().UnderReplicated(first, 1)); len(got) != 1 || got[0].ID != second {
		t.Errorf("under-replicated: %+v", got)
	}
	if got := must.Get(c.view().BlobsOn("n1", first, 1)); len(got) != 1 || got[0].ID != second {
		t.Errorf("on n1: %+v", got)
	}
}

// stuttering is a store in which one read fails, after left others.
type stuttering struct {
	*state.Memory
	left int
}

func (s *stuttering) Get(key []byte) ([]byte, error) {
	if s.left--; s.left == -1 {
		return nil, errDisk
	}
	return s.Memory.Get(key)
}

func (s *stuttering) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	if s.left--; s.left == -1 {
		return errDisk
	}
	return s.Memory.Scan(from, to, fn)
}

// reportsEachFailedRead runs fn on copies of the state, in which one read after the other fails.
func (c *cluster) reportsEachFailedRead(what string, fn func(state.KV) error) {
	c.t.Helper()
	for n := 0; ; n++ {
		kv := &stuttering{Memory: c.kv.Clone(), left: n}
		err := fn(kv)
		if kv.left >= 0 {
			must.Succeed(c.t, err)
			return
		}
		if !errors.Is(err, errDisk) {
			c.t.Errorf("%s, when read %d fails: %v", what, n, err)
		}
	}
}

// A node that went on would have another state than the others.
func TestCommandsAboutBlobs_StopAtAFailedRead(t *testing.T) {
	c, a, b := striped(t)
	loose := c.info(10)
	tx := c.newTx(&fs.Write{Ino: 2, Extents: []fs.Extent{{Off: 20, Len: 10, Blob: loose.ID}}})
	tx.Blobs, tx.StagedAfter = []fs.BlobInfo{loose}, 1000
	next := fs.BlobInfo{ID: fs.BlobID{Session: fs.ParitySession, Counter: 2}, Length: 10, Replicas: []fs.NodeID{"n4"}}
	for _, cmd := range []command.Command{
		&command.RaiseLevel{Level: state.NewestLevel},
		&command.IndexReplicas{Blobs: 10},
		&command.DrainNode{Node: "n5", Drain: true},
		&command.VoidVotes{Node: "n4"},
		tx,
		&command.MakeStripe{Data: []command.SetReplicas{{Blob: loose.ID, Remove: []fs.NodeID{"n2", "n3"}}},
			Sums: [][]byte{{1}}, Parity: []fs.BlobInfo{next}, CheckedAfter: 1000},
		&command.SetReplicas{Blob: a, Add: []fs.NodeID{"n4"}, Remove: []fs.NodeID{"n1"}, CheckedAfter: 1000},
		&command.RemoveNode{Node: "n2"},
		&command.ForgetReplicas{Blobs: 10},
		&command.DissolveStripe{Stripe: parity, CheckedAfter: 1000},
		c.newTx(&fs.Setattr{Ino: 2, Set: fs.SetSize}),
		&command.DeleteBlobs{Blobs: []fs.BlobID{a, b, parity}},
		&command.NoteBackup{BackupStatus: fs.BackupStatus{Place: "a"}},
	} {
		c.reportsEachFailedRead(fmt.Sprintf("%T", cmd), func(kv state.KV) error {
			_, err := state.Apply(kv, c.index+1, cmd)
			return err
		})
		c.do(cmd)
	}
}

// An operator would be told that no data depends on the node.
func TestCountRemoval_StopsAtAFailedRead(t *testing.T) {
	c, _, _ := striped(t)
	c.store(2, 20, c.info(10))
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	for range 2 { // without the index, and with it
		c.reportsEachFailedRead("CountRemoval", func(kv state.KV) error {
			return state.NewView(kv).CountRemoval(&fs.Removal{Node: "n3"}, allBut("n1"), neverStop)
		})
		c.do(&command.IndexReplicas{Blobs: 100})
	}
}

func TestCountRemoval_CountsOnlyBlobsInUseAndCopiesOnLiveNodes(t *testing.T) {
	c := withFiles(t, 2)
	c.ok(&fs.Setattr{Ino: 3, Set: fs.SetSize})
	c.do(&command.SetReplicas{Blob: c.extents(2)[0].Blob, Remove: []fs.NodeID{"n1"}})
	for down, last := range map[fs.NodeID]uint64{"n1": 0, "n2": 1} {
		r := fs.Removal{Node: "n3"}
		if err := c.view().CountRemoval(&r, allBut(down), neverStop); err != nil || r.Blobs != 1 || r.Last != last {
			t.Errorf("while %s is down: %+v, %v", down, r, err)
		}
	}
}

func TestRegister_TakesABlobOfTheLargestSizeButNoIDTwice(t *testing.T) {
	c := withFiles(t, 1)
	garbage, twice := c.info(fs.BlobMax), c.info(10)
	for n, x := range []struct {
		blobs []fs.BlobInfo
		want  fs.Code
	}{
		{[]fs.BlobInfo{garbage}, fs.CodeOK},
		{[]fs.BlobInfo{garbage}, fs.CodeInvalid},
		{[]fs.BlobInfo{twice, twice}, fs.CodeInvalid},
		{[]fs.BlobInfo{c.info(10, "n1")}, fs.CodeConflict}, // the cluster's minimum counts
	} {
		tx := c.newTx()
		tx.Blobs, tx.Replicas = x.blobs, 1
		if got := c.do(tx).Tx.Err; got != x.want {
			t.Errorf("transaction %d: %v, want %v", n, fs.FromCode(got), fs.FromCode(x.want))
		}
	}
}

func TestSetReplicas_CountsNoRemovedNode(t *testing.T) {
	c := withFiles(t, 1)
	id := c.extents(2)[0].Blob
	c.do(&command.RemoveNode{Node: "n3"})
	c.refuse(fs.CodeInvalid, &command.SetReplicas{Blob: id, Remove: []fs.NodeID{"n1", "n2"}})
	c.refuse(fs.CodeConflict, &command.SetReplicas{Blob: id, Add: []fs.NodeID{"n4", "n3"}})
}

func TestPutNode_DoesNotEndADrain(t *testing.T) {
	c := withFiles(t, 1)
	c.do(&command.DrainNode{Node: "n1", Drain: true})
	c.do(&command.PutNode{Node: fs.NodeInfo{ID: "n1", Addr: "moved:1"}, Storing: true})
	c.do(&command.PutNode{Node: fs.NodeInfo{ID: "witness"}})
	if got := must.Get(c.view().NodeRecords()); !got[0].Draining || !got[0].Storing || got[3].Storing {
		t.Errorf("the nodes are %+v", got)
	}
}

func TestCountRemoval_CountsEachBlobOfSeveralPagesOnce(t *testing.T) {
	const blobs = 1030
	for _, level := range []uint64{state.LevelRepair - 1, state.NewestLevel} { // without and with the replica index
		c := newCluster(t)
		c.do(&command.RaiseLevel{Level: level})
		c.file(2, "f")
		for n := range uint64(blobs) {
			c.store(2, n, c.info(1, "n1", "n2"))
		}
		c.store(2, blobs, c.info(1, "n2", "n3"))
		r := fs.Removal{Node: "n1"}
		if err := c.view().CountRemoval(&r, allBut("n2"), neverStop); err != nil || r.Blobs != blobs || r.Last != blobs {
			t.Errorf("at level %d: %+v, %v", level, r, err)
		}
	}
}

// After a recovery, nodes may still have blobs of sessions that the metadata has lost.
func TestSkipIDs_LeavesOutManySessionsAndInodes(t *testing.T) {
	c := withFiles(t, 1)
	c.do(&command.SkipIDs{})
	s := c.do(&command.OpenSession{}).Session
	inos := c.do(&command.AllocInos{Session: s.ID, Epoch: s.Epoch, N: 1}).Inos
	if s.ID <= 1<<20 || inos.From <= 1<<28 {
		t.Errorf("the next session is %d, the next inode %d", s.ID, inos.From)
	}
}
