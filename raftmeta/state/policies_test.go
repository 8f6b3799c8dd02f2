package state_test

import (
	"math/rand/v2"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/statetest"
	"dfs/test/must"
	"dfs/test/tier"
)

// A policy scan runs in small steps, between random commands that change policies, move files and
// share blobs. Check compares the policy of each blob with those of its files after every command.
// In the end, a scan must leave each blob with exactly what its files want.
func TestPolicies_ReachEveryBlobWhileFilesChange(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	runs, steps := 60, 400
	if testing.Short() {
		runs = 10
	}
	saw := map[string]int{}
	for seed := range uint64(runs) {
		chance := rand.New(rand.NewPCG(seed, 9)).IntN
		g := statetest.NewGenerator(chance)
		g.EnableQuotas, g.Remaps, g.QuotaScanInodes = true, true, 8
		kv, index := state.NewMemory(), uint64(0)
		do := func(cmd command.Command) state.Reply {
			index++
			reply, err := state.Apply(kv, index, cmd)
			if err == nil {
				err = state.Check(kv)
			}
			if err != nil {
				t.Fatalf("seed %d, command %d, %T %+v: %v", seed, index, cmd, cmd, err)
			}
			return reply
		}
		var scan *state.PolicyScan
		step := func(part, records int) {
			view := state.NewView(kv)
			if scan == nil {
				if raised, lowered, err := view.PolicyScanDue(); err != nil || !raised && !lowered {
					return
				}
				scan = state.NewPolicyScan(index, part)
			}
			cmd, err := scan.Next(view, records)
			if err != nil {
				t.Fatalf("seed %d, policy scan after command %d: %v", seed, index, err)
			}
			if cmd == nil {
				return
			}
			reply := do(cmd)
			if saw["blobs"] += len(cmd.Blobs); reply.Err != fs.CodeOK {
				saw["stale scans"]++
			}
			if reply.Err != fs.CodeOK || cmd.Done {
				saw["scans"]++
				scan = nil
			}
		}
		for n := range steps {
			cmd := g.Next()
			switch {
			case n == 8:
				cmd = &command.RaiseLevel{Level: state.NewestLevel}
			case n > 8 && chance(16) == 0:
				cmd = g.Policy()
			case n > 8 && chance(4) == 0:
				cmd = &command.QuotaScan{Inodes: 1 + chance(8)}
			}
			g.Observe(cmd, do(cmd))
			for range 1 + chance(3) {
				step(1+chance(8), 1+chance(8))
			}
		}
		for busy := true; busy; {
			do(&command.QuotaScan{Inodes: 1000})
			var err error
			if busy, err = state.NewView(kv).QuotaScanning(); err != nil {
				t.Fatal(err)
			}
		}
		for due := true; due || scan != nil; {
			step(0, 1000)
			raised, lowered, err := state.NewView(kv).PolicyScanDue()
			if due = raised || lowered; err != nil {
				t.Fatal(err)
			}
		}
		// Files that were deleted may have shared blobs with others. Only the next scan sees that.
		for scan = state.NewPolicyScan(index, 0); scan != nil; {
			step(0, 1000)
		}
		again := state.NewPolicyScan(index, 0)
		for {
			cmd, err := again.Next(state.NewView(kv), 1000)
			if err != nil || cmd != nil && len(cmd.Blobs) > 0 {
				t.Fatalf("seed %d: after the scan, a second one still finds %+v, %v", seed, cmd, err)
			}
			if cmd != nil {
				break
			}
		}
	}
	t.Log(saw)
	for _, want := range []string{"blobs", "scans", "stale scans"} {
		if saw[want] == 0 {
			t.Errorf("there were no %s: the test does not cover them", want)
		}
	}
}

// withPolicies returns a cluster with the directories one (inode 2) and five (3), which want that
// many replicas, and plain (4).
func withPolicies(t *testing.T) *cluster {
	c := newCluster(t)
	c.do(&command.EnableQuotas{})
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.dir(2, "one")
	c.dir(3, "five")
	c.dir(4, "plain")
	c.do(&command.SetPolicy{Path: "/one", Policy: fs.Policy{Replicas: 1}})
	c.do(&command.SetPolicy{Path: "/five", Policy: fs.Policy{Replicas: 5}})
	c.scanPolicies(0)
	return c
}

// scanPolicies makes a policy scan, and checks the state. Before the results are recorded, it calls
// functions.
func (c *cluster) scanPolicies(want int, before ...func()) {
	c.t.Helper()
	for c.do(&command.QuotaScan{Inodes: 1000}); ; c.do(&command.QuotaScan{Inodes: 1000}) {
		if busy, err := c.view().QuotaScanning(); err != nil || !busy {
			break
		}
	}
	scan := state.NewPolicyScan(c.index, 0)
	for steps := 0; ; steps++ {
		if steps == 2 { // the blobs and the present files are read
			for _, fn := range before {
				fn()
			}
		}
		cmd, err := scan.Next(c.view(), 1000)
		if err != nil {
			c.t.Fatal(err)
		}
		if cmd == nil {
			continue
		}
		if c.do(cmd); len(cmd.Blobs) != want {
			c.t.Errorf("the scan has found %+v, want %d blobs", cmd.Blobs, want)
		}
		if cmd.Done {
			break
		}
	}
	if err := state.Check(c.kv); err != nil {
		c.t.Error(err)
	}
}

// wants checks how many replicas a blob wants.
func (c *cluster) wants(id fs.BlobID, want int) {
	c.t.Helper()
	if b := c.blob(id); b.Wanted != want {
		c.t.Errorf("the blob %+v wants %d replicas, want %d", b, b.Wanted, want)
	}
}

func TestPolicy_AppliesToNewDataAtOnceAndToOldDataAfterAScan(t *testing.T) {
	c := withPolicies(t)
	var blobs []fs.BlobID
	for n, dir := range []fs.Ino{2, 3, 4} {
		info, ino := c.info(10), fs.Ino(10+n)
		c.make(fs.TypeRegular, dir, ino, "f")
		c.store(ino, 0, info)
		blobs = append(blobs, info.ID)
	}
	check := func(want ...int) {
		t.Helper()
		for n, id := range blobs {
			c.wants(id, want[n])
		}
	}
	check(1, 5, 3)
	list, err := c.view().Misplaced(fs.BlobID{}, 10)
	if err != nil || len(list) != 1 || list[0].ID != blobs[0] {
		t.Errorf("the list of misplaced blobs is %+v, %v; want the one with two replicas too many", list, err)
	}
	c.do(&command.SetPolicy{Path: "/one", Policy: fs.Policy{Replicas: 2, Code: "4+2"}})
	c.do(&command.SetPolicy{Path: "/five", Remove: true})
	c.do(&command.SetPolicy{Path: "/plain", Policy: fs.Policy{Replicas: 4}})
	check(1, 5, 3)
	c.scanPolicies(3)
	check(2, 3, 4)
	if p := c.blob(blobs[0]).Policy; p != (fs.Policy{Replicas: 2, Code: "4+2"}) {
		t.Errorf("the policy of a blob is %+v", p)
	}
}

func TestPolicy_InheritsWhatItDoesNotSet(t *testing.T) {
	c := withPolicies(t)
	c.make(fs.TypeDir, 2, 5, "inner")
	c.do(&command.SetPolicy{Path: "/one/inner", Policy: fs.Policy{Placement: "z"}})
	c.do(&command.SetQuota{Of: fs.QuotaOf{Path: "/one/inner"}, Change: fs.LimitChange{SetBytes: true,
		Limits: fs.Limits{Bytes: 15}}})
	c.make(fs.TypeRegular, 5, 10, "f")
	info := c.info(10)
	c.store(10, 0, info)
	if b := c.blob(info.ID); b.Policy != (fs.Policy{Replicas: 1, Placement: "z"}) {
		t.Errorf("the blob is %+v", b)
	}
	c.do(&command.SetPolicy{Path: "/one/inner", Remove: true})
	list, err := c.view().Quotas(fs.QuotaID{}, 10, false)
	if err != nil || len(list) != 1 || list[0].Limits.Bytes != 15 {
		t.Errorf("after the policy was removed, the quotas are %+v, %v", list, err)
	}
	c.scanPolicies(1)
	if b := c.blob(info.ID); b.Policy != (fs.Policy{Replicas: 1}) {
		t.Errorf("without the inner policy, the blob is %+v", b)
	}
	c.refused(fs.CodeQuota, &fs.Clone{Src: 10, Dst: 10, DstOff: 10, Len: 10})
}

// A blob must never have fewer replicas than one of its files wants.
func TestPolicy_TheStrongestOfAllFilesCounts(t *testing.T) {
	c := withPolicies(t)
	c.make(fs.TypeRegular, 2, 10, "f")
	c.make(fs.TypeRegular, 3, 11, "f")
	info := c.info(10)
	c.store(10, 0, info)
	c.scanPolicies(1, func() { // the scan has not seen the clone
		c.ok(&fs.Clone{Src: 10, Dst: 11, Len: 10, Time: c.tick()})
		c.wants(info.ID, 5)
	})
	c.wants(info.ID, 5)
	c.scanPolicies(0)
	c.ok(&fs.Unlink{Parent: 3, Name: "f", Time: c.tick()})
	c.do(&command.Reap{Inos: []fs.Ino{11}, Extents: 10})
	c.scanPolicies(1)
	c.wants(info.ID, 1)
}

func TestPolicy_FollowsAFileThatMoves(t *testing.T) {
	c := withPolicies(t)
	c.make(fs.TypeRegular, 2, 10, "f")
	info := c.info(10)
	c.store(10, 0, info)
	c.ok(&fs.Rename{Parent: 2, Name: "f", NewParent: 3, NewName: "f", Time: c.tick()})
	c.wants(info.ID, 5)
	c.ok(&fs.Rename{Parent: 3, Name: "f", NewParent: 2, NewName: "f", Time: c.tick()})
	if raised, lowered, err := c.view().PolicyScanDue(); err != nil || raised || !lowered {
		t.Errorf("a scan is urgent: %v, due: %v, %v", raised, lowered, err)
	}
	c.scanPolicies(1)
	c.wants(info.ID, 1)

	// With hard links in and outside of a new tree, a file stays outside. When it has only the inner
	// name, the next operation on that takes the file into the tree.
	c.make(fs.TypeDir, 4, 5, "inner")
	c.make(fs.TypeRegular, 4, 11, "g")
	c.ok(&fs.Link{Ino: 11, Parent: 5, Name: "g", Time: c.tick()})
	linked := c.info(10)
	c.store(11, 0, linked)
	c.do(&command.SetPolicy{Path: "/plain/inner", Policy: fs.Policy{Replicas: 4}})
	c.scanPolicies(0)
	c.ok(&fs.Unlink{Parent: 4, Name: "g", Time: c.tick()})
	c.ok(&fs.Link{Ino: 11, Parent: 5, Name: "h", Time: c.tick()})
	if err := state.Check(c.kv); err != nil {
		t.Error(err)
	}
	c.scanPolicies(1)
	c.wants(linked.ID, 4)
}

func TestPolicy_FollowsAFileWithManyExtentsInTheNextScan(t *testing.T) {
	c := withPolicies(t)
	c.make(fs.TypeRegular, 2, 10, "f")
	first, last := c.info(1), c.info(1)
	c.store(10, 0, first)
	for i := range uint64(1100) { // more than a rename looks at
		c.ok(&fs.Write{Ino: 10, Extents: []fs.Extent{{Off: i + 1, Len: 1, Blob: first.ID}}})
	}
	c.store(10, 2000, last)
	c.ok(&fs.Rename{Parent: 2, Name: "f", NewParent: 3, NewName: "f", Time: c.tick()})
	if raised, _, err := c.view().PolicyScanDue(); err != nil || !raised {
		t.Errorf("a scan is urgent: %v, %v", raised, err)
	}
	c.scanPolicies(2)
	c.wants(last.ID, 5)
}

// The nodes look at the compression of all their blobs again when CompressChanged says so. That must
// happen for each blob that they have already, and not for each new one.
func TestPolicy_TellsNodesWhenTheCompressionOfOldBlobsChanges(t *testing.T) {
	c := withPolicies(t)
	last := uint64(0)
	changed := func(want bool, what string) {
		t.Helper()
		now, err := c.view().CompressChanged()
		if err != nil || (now != last) != want {
			t.Errorf("%s: the index was %d and is %d, %v", what, last, now, err)
		}
		last = now
	}
	store := func(dir, ino fs.Ino) fs.BlobID {
		info := c.info(10)
		c.make(fs.TypeRegular, dir, ino, "f"+string(rune(ino)))
		c.store(ino, 0, info)
		return info.ID
	}
	old := store(4, 'a')
	changed(false, "no policy mentions compression")
	c.do(&command.SetPolicy{Path: "/one", Policy: fs.Policy{Compress: fs.PolicyOn}})
	c.scanPolicies(0)
	fresh := store(2, 'b')
	changed(true, "the first blob to compress")
	store(2, 'c')
	changed(false, "another new blob")
	c.ok(&fs.Rename{Parent: 4, Name: "fa", NewParent: 2, NewName: "fa", Time: c.tick()})
	changed(true, "an old file has moved")
	c.do(&command.SetPolicy{Path: "/one", Policy: fs.Policy{Compress: fs.PolicyOff}})
	c.scanPolicies(3)
	changed(true, "the policy is another one")
	for _, id := range []fs.BlobID{old, fresh} {
		if p := c.blob(id).Policy; p.Compress != fs.PolicyOff {
			t.Errorf("the policy of blob %v is %+v", id, p)
		}
	}
}

func TestPolicy_OfAStripeCountsWhenItIsDissolved(t *testing.T) {
	c, a, b := striped(t)
	c.do(&command.EnableQuotas{})
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.SetPolicy{Policy: fs.Policy{Replicas: 4, Code: fs.PolicyOff}})
	c.scanPolicies(2)
	c.wants(a, 1)
	c.do(&command.DissolveStripe{Stripe: parity})
	c.wants(a, 4)
	c.wants(b, 4)
	c.do(&command.SetPolicy{Policy: fs.Policy{Replicas: 2}})
	c.scanPolicies(2)
	c.wants(a, 2)
}

func TestSetPolicy_RefusesWhatIsNotPossible(t *testing.T) {
	c := newCluster(t)
	p := fs.Policy{Replicas: 1}
	c.do(&command.EnableQuotas{})
	c.refuse(fs.CodeNotSupported, &command.SetPolicy{Policy: p})
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.refuse(fs.CodeNotExist, &command.SetPolicy{Path: "/no", Policy: p})
	c.refuse(fs.CodeNotExist, &command.SetPolicy{Remove: true})
	for _, bad := range []fs.Policy{{}, {Replicas: 6}, {Replicas: -1}, {Code: "4"}, {Code: "1+1"}, {Placement: "b,a"},
		{Placement: "a,any"}, {Placement: "a,,b"}} {
		c.refuse(fs.CodeInvalid, &command.SetPolicy{Policy: bad})
	}
	c.do(&command.SetQuota{Change: fs.LimitChange{SetBytes: true}})
	c.refuse(fs.CodeNotExist, &command.SetPolicy{Remove: true})
	c.do(&command.SetPolicy{Policy: p})
	c.do(&command.SetQuota{Remove: true})
	c.refuse(fs.CodeNotExist, &command.SetQuota{Remove: true})
	c.do(&command.SetPolicy{Remove: true})
	c.scanPolicies(0)
	if list, err := c.view().Quotas(fs.QuotaID{}, 10, false); err != nil || len(list) != 0 {
		t.Errorf("the trees %+v are left, %v", list, err)
	}
}

func TestPolicyScan_LeavesBlobsAloneThatHaveDiedMeanwhile(t *testing.T) {
	c := withPolicies(t)
	dead := c.info(20)
	c.make(fs.TypeRegular, 4, 10, "f")
	c.store(10, 0, dead)
	began, five := c.index, fs.Policy{Replicas: 5}
	c.removeFile(4, 10, "f")
	c.do(&command.SetBlobPolicies{Began: began,
		Blobs: []command.BlobPolicy{{Blob: dead.ID, Policy: five}, {Blob: c.info(20).ID, Policy: five}}})
	if b, _, err := c.view().BlobRecord(dead.ID); err != nil || !b.Policy.IsZero() {
		t.Errorf("the blob is %+v: %v", b, err)
	}
}

func TestPolicy_OfANewBlobIsTheStrongestOfItsFiles(t *testing.T) {
	c := withPolicies(t)
	c.make(fs.TypeRegular, 3, 10, "f")
	c.make(fs.TypeRegular, 2, 11, "f")
	info := c.info(10)
	tx := c.newTx(&fs.Write{Ino: 10, Extents: []fs.Extent{{Len: 5, Blob: info.ID}}},
		&fs.Write{Ino: 11, Extents: []fs.Extent{{Len: 5, Blob: info.ID, BlobOff: 5}}})
	tx.Blobs = []fs.BlobInfo{info}
	c.do(tx)
	c.wants(info.ID, 5)
}

func TestSetBlobPolicies_LowersNoBlobThatWasMappedDuringTheScan(t *testing.T) {
	c := withPolicies(t)
	moved, fresh := c.info(10), c.info(10)
	c.make(fs.TypeRegular, 3, 10, "f")
	c.store(10, 0, moved)
	c.ok(&fs.Rename{Parent: 3, Name: "f", NewParent: 2, NewName: "f"})
	began, one := c.index, fs.Policy{Replicas: 1}
	c.ok(&fs.Rename{Parent: 2, Name: "f", NewParent: 3, NewName: "f"})
	c.store(10, 10, fresh)
	c.do(&command.SetBlobPolicies{Began: began, Done: true,
		Blobs: []command.BlobPolicy{{Blob: moved.ID, Policy: one}, {Blob: fresh.ID, Policy: one}}})
	c.wants(moved.ID, 5)
	c.wants(fresh.ID, 5)
	if _, anywhere, err := c.view().PoliciesLowered(); err != nil || !anywhere {
		t.Errorf("no further scan is due: %v", err)
	}
	if _, settled, err := c.view().Placed(); err != nil || settled {
		t.Errorf("the zones of blobs are settled: %v, %v", settled, err)
	}
}

func TestPolicyScan_MustBeginAfterAChangeAndItsQuotaScan(t *testing.T) {
	c := withPolicies(t)
	c.make(fs.TypeRegular, 4, 10, "f")
	c.do(&command.SetPolicy{Path: "/plain", Policy: fs.Policy{Replicas: 4}})
	for _, began := range []uint64{c.index - 1, c.index + 100} {
		c.refuse(fs.CodeStale, &command.SetBlobPolicies{Began: began, Done: true})
	}
	if raised, lowered, err := c.view().PolicyScanDue(); err != nil || raised || lowered {
		t.Errorf("during the quota scan, a scan is urgent: %v, due: %v, %v", raised, lowered, err)
	}
	if _, settled, err := c.view().Placed(); err != nil || settled {
		t.Errorf("the zones of blobs are settled: %v, %v", settled, err)
	}
}

func TestSetPolicy_KeepsTheOtherSettings(t *testing.T) {
	c := withPolicies(t)
	c.do(&command.SetPolicy{Path: "/five", Policy: fs.Policy{Compress: fs.PolicyOn}})
	if got := must.Get(c.view().FilePolicy(3)); got != (fs.Policy{Replicas: 5, Compress: fs.PolicyOn}) {
		t.Errorf("the policy is %+v", got)
	}
}

func TestBlob_IsMisplacedIfAnyReplicaIsInAnotherZone(t *testing.T) {
	c := withPolicies(t)
	for _, id := range []fs.NodeID{"n2", "n3"} {
		c.do(&command.PutNode{Node: fs.NodeInfo{ID: id, Zone: "z"}})
	}
	c.do(&command.SetPolicy{Path: "/five", Policy: fs.Policy{Placement: "z"}})
	c.make(fs.TypeRegular, 3, 10, "f")
	outside := c.info(10)
	c.store(10, 0, outside)
	c.store(10, 10, c.info(10, "n2", "n3"))
	if got := must.Get(c.view().Misplaced(fs.BlobID{}, 10)); len(got) != 1 || got[0].ID != outside.ID {
		t.Errorf("misplaced: %+v", got)
	}
}

// Until the tail is freed, its extents map their blobs.
func TestPolicy_FollowsAFileThatHasOnlyATail(t *testing.T) {
	c := withPolicies(t)
	c.make(fs.TypeRegular, 2, 10, "f")
	info := c.info(10)
	c.store(10, 0, info)
	c.ok(cutTo(10, 0))
	c.ok(&fs.Rename{Parent: 2, Name: "f", NewParent: 3, NewName: "f"})
	c.wants(info.ID, 5)
}

// A file without a policy wants the cluster's three replicas, which is more than one.
func TestPolicy_OfOneReplicaIsWeakerThanNone(t *testing.T) {
	for _, dirs := range [][2]fs.Ino{{2, 4}, {4, 2}} {
		c := withPolicies(t)
		c.make(fs.TypeRegular, dirs[0], 10, "f")
		c.make(fs.TypeRegular, dirs[1], 11, "f")
		info, began := c.info(10), c.index
		c.store(10, 0, info)
		c.ok(&fs.Clone{Src: 10, Dst: 11, Len: 10})
		c.wants(info.ID, 3)
		c.do(&command.SetBlobPolicies{Began: began, Blobs: []command.BlobPolicy{{Blob: info.ID, Policy: fs.Policy{Replicas: 1}}}})
		c.wants(info.ID, 3)
		c.scanPolicies(0)
		for _, files := range [][]fs.Ino{{10}, {11}, {10, 11}} {
			for _, m := range must.Get(c.view().ScanTreePolicies(c.index, files, neverStop)).Commands {
				c.do(m)
			}
			c.wants(info.ID, 3)
		}
	}
}

func TestPolicy_OfZonesFollowsEveryBlobOfAFileThatMoves(t *testing.T) {
	c := withPolicies(t)
	c.dir(5, "zoned")
	c.do(&command.SetPolicy{Path: "/zoned", Policy: fs.Policy{Placement: "z"}})
	c.scanPolicies(0)
	c.make(fs.TypeRegular, 4, 10, "f")
	c.ok(&fs.Write{Ino: 10, Extents: []fs.Extent{inline(0, "head")}})
	blobs := []fs.BlobInfo{c.info(10), c.info(10)}
	c.store(10, 10, blobs[0])
	c.store(10, 20, blobs[1])
	c.ok(&fs.Rename{Parent: 4, Name: "f", NewParent: 5, NewName: "f"})
	for _, info := range blobs {
		if p := c.blob(info.ID).Policy; p.Placement != "z" {
			t.Errorf("blob %v has the policy %+v", info.ID, p)
		}
	}
}

func TestSetBlobPolicies_ReportsEachChangeOfZones(t *testing.T) {
	c := withFiles(t, 1)
	id, gone := c.extents(2)[0].Blob, c.info(1).ID
	for _, zones := range []string{"a", "b", ""} {
		began, p := c.index, fs.Policy{Placement: zones}
		c.do(&command.SetBlobPolicies{Began: began, Blobs: []command.BlobPolicy{{Blob: gone, Policy: p}, {Blob: id, Policy: p}}})
		if got, until, err := c.view().Rezoned(began); err != nil || until != c.index || len(got) != 1 || got[0] != id {
			t.Errorf("with the zones %q, %v have changed until %d, %v", zones, got, until, err)
		}
	}
	c.refuse(fs.CodeInvalid, &command.SetBlobPolicies{Began: c.index,
		Blobs: []command.BlobPolicy{{Blob: id, Policy: fs.Policy{Replicas: -1}}}})
}

func TestSetBlobPolicies_LowersNoBlobThatWasMappedRightAfterTheScanBegan(t *testing.T) {
	c := withPolicies(t)
	c.make(fs.TypeRegular, 3, 10, "f")
	info, began := c.info(10), c.index
	c.store(10, 0, info)
	c.do(&command.SetBlobPolicies{Began: began, Blobs: []command.BlobPolicy{{Blob: info.ID, Policy: fs.Policy{Replicas: 1}}}})
	c.wants(info.ID, 5)
}

func TestBlob_LacksReplicasUntilItHasAllThatItsPolicyWants(t *testing.T) {
	c := withPolicies(t)
	c.make(fs.TypeRegular, 3, 10, "f")
	info := c.info(10, "n1", "n2", "n3", "n4")
	c.store(10, 0, info)
	if got := c.underReplicated(); len(got) != 1 {
		t.Errorf("under-replicated: %v", got)
	}
	c.refuse(fs.CodeConflict, &command.SetReplicas{Blob: info.ID, Remove: []fs.NodeID{"n1"}, CheckedAfter: c.index})
}

func TestSetPolicy_CreatesNoQuota(t *testing.T) {
	c := withPolicies(t)
	c.do(&command.SetPolicy{Path: "/one", Policy: fs.Policy{Replicas: 2}}) // its second one
	c.refuse(fs.CodeNotExist, &command.SetQuota{Of: fs.QuotaOf{Path: "/one"}, Remove: true})
}

func TestBlob_IsNotMisplacedInAStripeOrAsGarbage(t *testing.T) {
	c := withFiles(t, 2)
	coded, dead, p := c.extents(2)[0].Blob, c.extents(3)[0].Blob, fs.Policy{Placement: "z"}
	c.do(&command.SetBlobPolicies{Began: c.index, Blobs: []command.BlobPolicy{{Blob: coded, Policy: p}, {Blob: dead, Policy: p}}})
	c.do(mirroredStripe(coded))
	c.do(&command.SetReplicas{Blob: coded, Add: []fs.NodeID{"n3"}})
	c.ok(&fs.Setattr{Ino: 3, Set: fs.SetSize})
	if got := must.Get(c.view().Misplaced(fs.BlobID{}, 10)); len(got) != 0 {
		t.Errorf("misplaced: %+v", got)
	}
}
