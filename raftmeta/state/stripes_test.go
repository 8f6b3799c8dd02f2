package state_test

import (
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

var parity = fs.BlobID{Session: fs.ParitySession, Counter: 1}

// striped returns a cluster with a stripe of two blobs, which are on n1 and n2, and a parity blob
// on n3. Each has a replica on that node only.
func striped(t *testing.T) (c *cluster, a, b fs.BlobID) {
	c = newCluster(t)
	for _, id := range []fs.NodeID{"n4", "n5"} {
		c.do(&command.PutNode{Node: fs.NodeInfo{ID: id, Addr: "h:1"}, Storing: true})
	}
	c.do(&command.RaiseLevel{Level: state.LevelStripes})
	c.file(2, "a")
	first, second := c.info(10, "n1", "n2", "n3"), c.info(8, "n1", "n2", "n3")
	c.store(2, 0, first)
	c.store(2, 10, second)
	c.do(&command.MakeStripe{
		Data: []command.SetReplicas{{Blob: first.ID, Remove: []fs.NodeID{"n2", "n3"}},
			{Blob: second.ID, Remove: []fs.NodeID{"n1", "n3"}}},
		Sums:   [][]byte{{1}, {2}},
		Parity: []fs.BlobInfo{{ID: parity, Length: 10, Replicas: []fs.NodeID{"n3"}}},
	})
	return c, first.ID, second.ID
}

func TestStripe_HasOneReplicaOfEachBlobAndIsNotUnderReplicated(t *testing.T) {
	c, a, b := striped(t)
	for id, want := range map[fs.BlobID]fs.NodeID{a: "n1", b: "n2", parity: "n3"} {
		if r := c.blob(id); !slices.Equal(r.Replicas, []fs.NodeID{want}) || r.Wanted != 1 || r.Stripe != parity {
			t.Errorf("blob %v: %+v, want it on %s", id, r, want)
		}
	}
	if s := c.stats(); len(c.underReplicated()) > 0 || s.Garbage > 0 || s.Blobs != 3 {
		t.Errorf("under-replicated: %v, counters %+v", c.underReplicated(), s)
	}
}

// The other blobs of the stripe need the bytes, so DeleteBlobs must not delete them.
func TestStripe_KeepsABlobThatNoFileUses(t *testing.T) {
	c, a, b := striped(t)
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetSize, Size: 10, Time: 9})
	c.do(&command.DeleteBlobs{Blobs: []fs.BlobID{b, parity}})
	if c.blob(b).ID != b || c.blob(parity).ID != parity || c.stats().Garbage != 0 {
		t.Fatalf("of the stripe, %+v and %+v are left, and %d blobs are garbage", c.blob(b), c.blob(parity), c.stats().Garbage)
	}
	c.refuse(fs.CodeConflict, &command.DissolveStripe{Stripe: parity, End: true}) // a has one replica
	c.do(&command.DissolveStripe{Stripe: parity})
	if got := c.underReplicated(); !slices.Equal(got, []fs.BlobID{a}) {
		t.Fatalf("while the stripe is being dissolved, %v have too few replicas, want %v", got, a)
	}
	c.do(&command.SetReplicas{Blob: a, Add: []fs.NodeID{"n2", "n3"}})
	c.do(&command.DissolveStripe{Stripe: parity, End: true})
	if s := c.stats(); s.Garbage != 2 || !c.blob(a).Stripe.IsZero() || len(c.underReplicated()) != 0 {
		t.Errorf("after the end of the stripe: %+v, %+v", s, c.blob(a))
	}
}

func TestStripe_DoesNotEndIfANodeHasLostCopiesSinceTheirCheck(t *testing.T) {
	c, a, b := striped(t)
	c.do(&command.RaiseLevel{Level: state.LevelVoidVotes})
	c.do(&command.DissolveStripe{Stripe: parity})
	c.do(&command.SetReplicas{Blob: a, Add: []fs.NodeID{"n4", "n5"}})
	c.do(&command.SetReplicas{Blob: b, Add: []fs.NodeID{"n4", "n5"}})
	checked := c.index
	c.do(&command.VoidVotes{Node: "n4"})
	c.refuse(fs.CodeConflict, &command.DissolveStripe{Stripe: parity, End: true, CheckedAfter: checked})
	c.do(&command.DissolveStripe{Stripe: parity, End: true, CheckedAfter: c.index})
}

func TestStripe_NoNodeGetsTwoOfItsBlobs(t *testing.T) {
	c, a, _ := striped(t)
	c.refuse(fs.CodeConflict, &command.SetReplicas{Blob: a, Add: []fs.NodeID{"n3"}})
	c.refuse(fs.CodeConflict, &command.SetReplicas{Blob: a, Add: []fs.NodeID{"n3"}, Remove: []fs.NodeID{"n1"}})
	r := c.blob(a)
	if avoid := must.Get(c.view().StripeNodes(&r)); !slices.Equal(avoid, []fs.NodeID{"n2", "n3"}) {
		t.Errorf("the blob avoids %v", avoid)
	}
	c.do(&command.SetReplicas{Blob: a, Add: []fs.NodeID{"n4"}, Remove: []fs.NodeID{"n1"}})
}

// A node that cannot store its copy gives it up. Then the leader computes another one.
func TestStripe_MayLoseAReplicaWhileTheOthersAreThere(t *testing.T) {
	c, a, b := striped(t)
	c.do(&command.SetReplicas{Blob: a, Remove: []fs.NodeID{"n1"}})
	if got := c.underReplicated(); len(c.blob(a).Replicas) != 0 || !slices.Equal(got, []fs.BlobID{a}) {
		t.Fatalf("without a replica: %+v; under-replicated: %v", c.blob(a), got)
	}
	c.refuse(fs.CodeInvalid, &command.SetReplicas{Blob: b, Remove: []fs.NodeID{"n2"}})
	c.do(&command.SetReplicas{Blob: a, Add: []fs.NodeID{"n5"}})
	c.do(&command.SetReplicas{Blob: b, Remove: []fs.NodeID{"n2"}})
}

func TestStripe_DependsOnItsParityWhileANodeIsDown(t *testing.T) {
	c, a, _ := striped(t)
	r := c.blob(a)
	for down, want := range map[fs.NodeID]bool{"n1": true, "n2": false} {
		if got, err := c.view().DependsOn(&r, "n3", func(id fs.NodeID) bool { return id != down }); err != nil || got != want {
			t.Errorf("while %s is down: %v, %v", down, got, err)
		}
	}
}

// The blobs that have not been replicated yet still rely on it.
func TestStripe_KeepsItsParityApartWhileItIsDissolved(t *testing.T) {
	c, a, _ := striped(t)
	data := c.blob(a)
	c.do(&command.DissolveStripe{Stripe: data.Stripe})
	parity := c.blob(data.Stripe)
	for b, want := range map[*state.BlobRecord]int{&data: 0, &parity: 2} {
		if avoid, err := c.view().StripeNodes(b); err != nil || len(avoid) != want {
			t.Errorf("blob %v avoids %v, %v", b.ID, avoid, err)
		}
	}
}

func TestStripe_OutlivesItsNodes(t *testing.T) {
	c, a, b := striped(t)
	alive := func(id fs.NodeID) bool { return id != "n1" }
	r := c.blob(a)
	if ok, err := c.view().Computable(&r, alive); err != nil || !ok {
		t.Errorf("the first blob can be computed without n1: %v, %v", ok, err)
	}
	c.do(&command.RemoveNode{Node: "n1"})
	c.do(&command.ForgetReplicas{Blobs: 100})
	if got := c.underReplicated(); !slices.Equal(got, []fs.BlobID{a}) {
		t.Errorf("after the removal of n1, %v have too few replicas, want %v", got, a)
	}
	r = c.blob(b)
	if ok, err := c.view().Computable(&r, alive); err != nil || ok {
		t.Errorf("the second blob can be computed without the first one: %v, %v", ok, err)
	}
}

func TestMakeStripe_RefusesWhatHasChanged(t *testing.T) {
	c, a, _ := striped(t)
	old := c.info(10, "n1", "n2", "n3")
	c.store(2, 20, old)
	next := func(change func(*command.MakeStripe)) *command.MakeStripe {
		m := &command.MakeStripe{Data: []command.SetReplicas{{Blob: old.ID, Remove: []fs.NodeID{"n2", "n3"}}},
			Sums: [][]byte{{1}},
			Parity: []fs.BlobInfo{{ID: fs.BlobID{Session: fs.ParitySession, Counter: 2}, Length: 10,
				Replicas: []fs.NodeID{"n4"}}}}
		change(m)
		return m
	}
	for _, x := range []struct {
		what   string
		want   fs.Code
		change func(*command.MakeStripe)
	}{
		{"another replica", fs.CodeConflict, func(m *command.MakeStripe) { m.Data[0].Remove = m.Data[0].Remove[:1] }},
		{"no replica left", fs.CodeInvalid, func(m *command.MakeStripe) { m.Data[0].Remove = []fs.NodeID{"n1", "n2", "n3"} }},
		{"parity on the same node", fs.CodeConflict, func(m *command.MakeStripe) { m.Parity[0].Replicas = []fs.NodeID{"n1"} }},
		{"parity nowhere", fs.CodeConflict, func(m *command.MakeStripe) { m.Parity[0].Replicas = nil }},
		{"parity of another length", fs.CodeInvalid, func(m *command.MakeStripe) { m.Parity[0].Length++ }},
		{"parity that is too short", fs.CodeInvalid, func(m *command.MakeStripe) { m.Parity[0].Length-- }},
		{"the same parity twice", fs.CodeExist, func(m *command.MakeStripe) { m.Parity = append(m.Parity, m.Parity[0]) }},
		{"parity that exists", fs.CodeExist, func(m *command.MakeStripe) { m.Parity[0].ID = parity }},
		{"parity with the id of a mount's blob", fs.CodeInvalid, func(m *command.MakeStripe) {
			m.Parity[0].ID = fs.BlobID{Session: 1, Counter: 99}
		}},
		{"a blob in another stripe", fs.CodeExist, func(m *command.MakeStripe) { m.Data[0].Blob = a }},
		{"no such blob", fs.CodeStale, func(m *command.MakeStripe) { m.Data[0].Blob.Counter = 99 }},
		{"no checksums", fs.CodeInvalid, func(m *command.MakeStripe) { m.Sums = nil }},
		{"no parity", fs.CodeInvalid, func(m *command.MakeStripe) { m.Parity = nil }},
	} {
		before := c.blob(old.ID)
		t.Run(x.what, func(*testing.T) { c.refuse(x.want, next(x.change)) })
		if now := c.blob(old.ID); !slices.Equal(now.Replicas, before.Replicas) {
			t.Errorf("%s: the blob is on %v", x.what, now.Replicas)
		}
	}
	c.do(next(func(*command.MakeStripe) {}))
}

// refuse applies a command that must be refused with the code want.
func (c *cluster) refuse(want fs.Code, cmd command.Command) {
	c.t.Helper()
	if got := c.send(cmd).Err; got != want {
		c.t.Errorf("%+v: %v, want %v", cmd, fs.FromCode(got), fs.FromCode(want))
	}
}

func TestMakeStripe_RefusesCopiesThatNoLongerCount(t *testing.T) {
	for name, x := range map[string]struct {
		meanwhile command.Command
		since     uint64 // 1: the copies were checked before that command, 0: after it
	}{
		"void data":                 {&command.VoidVotes{Node: "n1"}, 1},
		"void parity":               {&command.VoidVotes{Node: "n2"}, 1},
		"parity on a draining node": {&command.DrainNode{Node: "n2", Drain: true}, 0},
		"parity on a removed node":  {&command.RemoveNode{Node: "n2"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			c := withFiles(t, 1)
			m := mirroredStripe(c.extents(2)[0].Blob)
			c.do(x.meanwhile)
			m.CheckedAfter = c.index - x.since
			c.do(&command.ForgetReplicas{Blobs: 10})
			c.refuse(fs.CodeConflict, m)
		})
	}
}

// mirroredStripe keeps a blob of 10 bytes on n1, with its parity on n2.
func mirroredStripe(id fs.BlobID) *command.MakeStripe {
	return &command.MakeStripe{Data: []command.SetReplicas{{Blob: id, Remove: []fs.NodeID{"n2", "n3"}}}, Sums: [][]byte{{1}},
		Parity: []fs.BlobInfo{{ID: parity, Length: 10, Replicas: []fs.NodeID{"n2"}}}}
}

// The nodes may have deleted it already.
func TestMakeStripe_RefusesGarbage(t *testing.T) {
	c := withFiles(t, 1)
	m := mirroredStripe(c.extents(2)[0].Blob)
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetSize})
	c.refuse(fs.CodeStale, m)
}

func TestMakeStripe_GivesParityTheZonesOfItsData(t *testing.T) {
	c := withFiles(t, 1)
	id := c.extents(2)[0].Blob
	c.do(&command.SetBlobPolicies{Began: c.index, Blobs: []command.BlobPolicy{{Blob: id, Policy: fs.Policy{Placement: "z"}}}})
	c.do(mirroredStripe(id))
	if got := c.blob(parity).Policy.Placement; got != "z" {
		t.Errorf("the parity belongs in %q", got)
	}
}

func TestStripe_EndsOnlyWhenItsBlobsHaveAllPossibleReplicas(t *testing.T) {
	c := withFiles(t, 1)
	id, end := c.extents(2)[0].Blob, &command.DissolveStripe{Stripe: parity, End: true}
	c.do(mirroredStripe(id))
	c.do(&command.DissolveStripe{Stripe: parity})
	c.do(&command.SetReplicas{Blob: id, Add: []fs.NodeID{"n3"}})
	c.refuse(fs.CodeConflict, end) // two of three
	c.do(&command.RemoveNode{Node: "n3"})
	c.refuse(fs.CodeConflict, end) // one of two
	c.do(&command.SetReplicas{Blob: id, Add: []fs.NodeID{"n2"}})
	c.do(end)
}

func TestStripe_LastsWhileAnyOfItsBlobsIsInUse(t *testing.T) {
	for _, punched := range []fs.Range{{From: 0, To: 10}, {From: 10, To: 18}} {
		c, a, b := striped(t)
		c.do(&command.RaiseLevel{Level: state.NewestLevel})
		c.do(&command.DissolveStripe{Stripe: parity})
		c.ok(&fs.Allocate{Ino: 2, Off: punched.From, Len: punched.To - punched.From, Mode: fs.AllocatePunch})
		unused := map[uint64]fs.BlobID{0: a, 10: b}[punched.From]
		if r := c.blob(unused); r.Stripe != parity || r.Wanted != 1 || c.stats().Garbage != 0 {
			t.Errorf("without the bytes %v: %+v, %+v", punched, r, c.stats())
		}
		c.refused(fs.CodeStale, &fs.Write{Ino: 2, Extents: []fs.Extent{{Len: 1, Blob: unused}}})
	}
}

// Older nodes apply the same command.
func TestStripe_OutlastsItsLastByteAtOlderLevels(t *testing.T) {
	c, _, _ := striped(t)
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetSize})
	if got := must.Get(c.view().Stripes(fs.BlobID{}, 1)); len(got) != 1 {
		t.Errorf("the stripes are %+v", got)
	}
	if got := must.Get(c.view().Stripes(parity, 1)); len(got) != 0 {
		t.Errorf("the second page is %+v", got)
	}
}

func TestStripe_LacksItsParityAfterThatNodeWasRemoved(t *testing.T) {
	c, a, _ := striped(t)
	c.do(&command.RemoveNode{Node: "n3"})
	c.do(&command.ForgetReplicas{Blobs: 100})
	if got := c.underReplicated(); !slices.Equal(got, []fs.BlobID{parity}) {
		t.Errorf("under-replicated: %v", got)
	}
	c.refuse(fs.CodeInvalid, &command.SetReplicas{Blob: a, Remove: []fs.NodeID{"n1"}})
}

// No storing node is left, but the disk with the parity may still exist.
func TestStripe_DoesNotEndWhileABlobHasNoReplica(t *testing.T) {
	c := withFiles(t, 1)
	c.do(mirroredStripe(c.extents(2)[0].Blob))
	for _, id := range []fs.NodeID{"n1", "n2", "n3"} {
		c.do(&command.RemoveNode{Node: id})
	}
	c.refuse(fs.CodeConflict, &command.DissolveStripe{Stripe: parity, End: true})
}

func TestMakeStripe_IsNamedAfterItsFirstParityBlobWhichMustBeNew(t *testing.T) {
	c := withFiles(t, 2)
	id := c.extents(2)[0].Blob
	m := mirroredStripe(id)
	m.Parity = append(m.Parity, fs.BlobInfo{ID: fs.BlobID{Session: fs.ParitySession, Counter: 2}, Length: 10,
		Replicas: []fs.NodeID{"n3"}})
	c.do(m)
	if got := c.blob(id).Stripe; got != parity {
		t.Fatalf("the blob is in stripe %v", got)
	}
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetSize}) // the parity is garbage now
	c.refuse(fs.CodeExist, mirroredStripe(c.extents(3)[0].Blob))
}

func TestStripe_ProtectsItsSecondBlobWhileItIsDissolvedWithoutTheFirst(t *testing.T) {
	c, a, b := striped(t)
	c.ok(&fs.Allocate{Ino: 2, Len: 10, Mode: fs.AllocatePunch})
	c.refuse(fs.CodeConflict, &command.DissolveStripe{Stripe: parity, End: true})
	c.do(&command.DissolveStripe{Stripe: parity})
	c.wants(b, 3)
	c.do(&command.SetReplicas{Blob: a, Remove: []fs.NodeID{"n1"}})
	c.refuse(fs.CodeInvalid, &command.SetReplicas{Blob: b, Remove: []fs.NodeID{"n2"}})
}

func TestStripe_CountsNoReplicaOnARemovedNode(t *testing.T) {
	c, a, _ := striped(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.SetReplicas{Blob: a, Add: []fs.NodeID{"n4"}})
	c.do(&command.RemoveNode{Node: "n4"})
	c.do(&command.RemoveNode{Node: "n3"})
	c.refuse(fs.CodeInvalid, &command.SetReplicas{Blob: a, Remove: []fs.NodeID{"n1"}})
}

func TestCountRemoval_CountsTheBlobsOfAStripeThatNeedTheNode(t *testing.T) {
	c, a, b := striped(t)
	count := func(node, down fs.NodeID, want uint64) {
		t.Helper()
		r := fs.Removal{Node: node}
		if err := c.view().CountRemoval(&r, allBut(down), neverStop); err != nil || r.Blobs != 1 || r.Last != want {
			t.Errorf("%s while %s is down: %+v, %v; want %d", node, down, r, err, want)
		}
	}
	depends := func(id fs.BlobID, node fs.NodeID, alive func(fs.NodeID) bool, want bool) {
		t.Helper()
		r := c.blob(id)
		if got := must.Get(c.view().DependsOn(&r, node, alive)); got != want {
			t.Errorf("blob %v depends on %s: %v", id, node, got)
		}
	}
	none := func(fs.NodeID) bool { return false }
	count("n1", "n5", 0)
	count("n1", "n2", 1)
	count("n3", "n1", 1)
	depends(a, "n3", none, true) // n2 may return
	depends(a, "n4", none, false)
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetSize, Size: 10})
	depends(b, "n2", none, false)
	count("n3", "n2", 0)
	c.store(2, 10, c.info(1))
	r := fs.Removal{Node: "n1"}
	if err := c.view().CountRemoval(&r, allBut("n2"), neverStop); err != nil || r.Blobs != 2 || r.Last != 1 {
		t.Errorf("with a replicated blob: %+v, %v", r, err)
	}
}

// Check fails if the sum is ever too high.
func TestCodedWaste_LacksWhatWasDeletedBeforeItsLevel(t *testing.T) {
	c, _, _ := striped(t)
	for i, step := range []struct{ size, dead uint64 }{{10, 0}, {4, 6 / 3}, {0, 0}} {
		c.ok(&fs.Setattr{Ino: 2, Set: fs.SetSize, Size: step.size})
		u := must.Get(c.view().Unused(nil))
		if u.Dead != step.dead || u.Garbage != u.WithoutRecoding().Garbage {
			t.Errorf("with %d bytes left: %+v", step.size, u)
		}
		if i == 0 {
			c.do(&command.RaiseLevel{Level: state.NewestLevel})
		}
	}
}

// No other blob of the stripe may go to n1 as long as a is there.
func TestStripe_OffersTheNodeThatABlobHasLeftToItsOthers(t *testing.T) {
	c, a, b := striped(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	for node, class := range map[fs.NodeID]string{"n1": fs.ClassHDD, "n2": fs.ClassSSD, "n3": fs.ClassSSD, "n4": fs.ClassSSD} {
		c.do(&command.SetClasses{Node: node, Classes: []string{class}})
	}
	c.do(&command.SetBlobPolicies{Began: c.index, Blobs: []command.BlobPolicy{
		{Blob: a, Policy: fs.Policy{Class: fs.ClassSSD}}, {Blob: b, Policy: fs.Policy{Class: fs.ClassHDD}}}})
	before := c.index
	c.do(&command.SetReplicas{Blob: a, Add: []fs.NodeID{"n4"}, Remove: []fs.NodeID{"n1"}, CheckedAfter: c.index})
	if got, _, err := c.view().Rezoned(before); err != nil || !slices.Contains(got, b) {
		t.Errorf("the repair is told of %v, and not of %v: %v", got, b, err)
	}
}
