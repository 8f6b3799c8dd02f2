package state_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/statetest"
	"dfs/test/must"
	growth "dfs/test/size"
	"dfs/test/tier"
)

// revise revises a scan if that is needed and possible. It returns ErrScanAll, or nil.
func (c *cluster) revise(scan *state.PolicyScan, v state.View, isUrgent bool) error {
	if !must.Get(scan.IsStale(v)) || must.Get(v.QuotaScanning()) {
		return nil
	}
	changes, err := scan.ScanChanges(v, c.index, isUrgent, neverStop)
	if errors.Is(err, state.ErrScanAll) {
		return err
	}
	must.Succeed(c.t, err)
	for _, m := range changes.Commands {
		c.do(m)
	}
	scan.Revise(changes)
	return nil
}

// advance takes a step of a scan, and reports whether the scan is complete.
func (c *cluster) advance(scan *state.PolicyScan, v state.View, records int) bool {
	m := must.Get(scan.Next(v, records))
	if m == nil {
		return false
	}
	if reply := c.send(m); reply.Err != fs.CodeOK {
		scan.Repeat()
		return false
	}
	return m.Done
}

func TestSize_FullScanWhilePoliciesChange(t *testing.T) {
	growth.Flat(t, growth.N(40, 4000), "files", func(n int) growth.Costs {
		c := withFiles(t, n)
		c.do(&command.EnableQuotas{})
		c.dir(fs.Ino(2+n), "d")
		c.do(&command.SetPolicy{Path: "/", Policy: fs.Policy{Replicas: 4}})
		c.recordsOfQuotaScan()
		scan, r := state.NewPolicyScan(c.index, 0), &readCounter{Reader: c.kv}
		for done := false; !done; done = c.advance(scan, state.NewView(r), 20) {
			c.do(&command.SetPolicy{Path: "/d", Policy: fs.Policy{Replicas: 2}})
			must.Succeed(t, c.revise(scan, state.NewView(r), true))
		}
		c.wants(c.extents(2)[0].Blob, 4)
		return growth.Costs{"records read by a policy scan with a change before each step, for each file": r.records / float64(n)}
	})
}

// The blob has five replicas, and the scan reads that two would do. At any later step, a file wants five again.
func TestRevisedScan_LowersNoBlobThatIsWantedAgain(t *testing.T) {
	for steps := range 4 {
		for _, byClone := range []bool{false, true} {
			c := withPolicies(t)
			c.make(fs.TypeRegular, 3, 10, "f")
			c.make(fs.TypeRegular, 2, 11, "clone")
			info := c.info(10)
			c.store(10, 0, info)
			c.do(&command.SetPolicy{Path: "/one", Policy: fs.Policy{Replicas: 5}})
			c.do(&command.SetPolicy{Path: "/five", Policy: fs.Policy{Replicas: 2}})
			scan, changed := state.NewPolicyScan(c.index, 0), "/five"
			for range steps {
				c.advance(scan, c.view(), 100)
			}
			if byClone {
				c.ok(&fs.Clone{Src: 10, Dst: 11, Len: 1})
				changed = "/plain"
			}
			c.do(&command.SetPolicy{Path: changed, Policy: fs.Policy{Replicas: 5}})
			for !c.advance(scan, c.view(), 100) {
				must.Succeed(t, c.revise(scan, c.view(), true))
			}
			c.wants(info.ID, 5)
		}
	}
}

func TestRevisedScan_ReachesEveryBlobWhileFilesChange(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	survived := 0
	for seed := range uint64(60) {
		chance := rand.New(rand.NewPCG(seed, 13)).IntN
		g := statetest.NewGenerator(chance)
		g.EnableQuotas, g.Remaps, g.QuotaScanInodes = true, true, 8
		c := &cluster{t: t, kv: state.NewMemory()}
		var scan *state.PolicyScan
		var linked []fs.Ino
		var isUrgent, wasStale bool
		for n := range 800 {
			cmd := g.Next()
			if n == 8 {
				cmd = &command.RaiseLevel{Level: state.NewestLevel}
			} else if n > 8 {
				cmd = mixInPolicies(g, chance, cmd)
			}
			reply := c.send(cmd)
			g.Observe(cmd, reply)
			linked = append(linked, linkedFiles(reply.Tx)...)
			if scan == nil {
				if raised, due, _ := c.view().PolicyScanDue(); due {
					scan, isUrgent, wasStale = state.NewPolicyScan(c.index, 1+chance(40)), raised, false
				}
				continue
			}
			wasStale = wasStale || must.Get(scan.IsStale(c.view()))
			if chance(3) == 0 {
				if err := c.revise(scan, c.view(), isUrgent); err != nil {
					scan = nil
				}
			} else if done := c.advance(scan, c.view(), 1+chance(60)); done {
				c.checkSnapshotReplicas(fmt.Sprintf("seed %d, command %d", seed, n), linked...)
				must.Succeed(t, state.Check(c.kv))
				if scan = nil; wasStale {
					survived++
				}
			}
		}
	}
	if survived < 50 {
		t.Errorf("only %d scans have ended after a change of policies", survived)
	}
}

// mixInPolicies sometimes replaces a command with one about policies or snapshots.
func mixInPolicies(g *statetest.Generator, chance func(int) int, cmd command.Command) command.Command {
	switch k := chance(48); {
	case k < 5:
		return g.Policy()
	case k < 7:
		return &command.CreateSnapshot{Name: fmt.Sprint(chance(4))}
	case k < 9:
		return &command.RemoveSnapshot{Name: fmt.Sprint(chance(4))}
	case k < 12:
		return &command.ForgetHistory{Records: 1 + chance(40)}
	case k < 20:
		return &command.QuotaScan{Inodes: 1 + chance(20)}
	}
	return cmd
}

func TestChangeLog_IsBoundedAndShowsItsGaps(t *testing.T) {
	const files, kept = 128, 4096 / 128
	c, indexes := withFiles(t, files), []uint64{0}
	for n := range 2 * kept {
		m := &command.SetBlobPolicies{Began: c.index}
		for i := range fs.Ino(files) {
			m.Blobs = append(m.Blobs, command.BlobPolicy{Blob: c.extents(2 + i)[0].Blob, Policy: fs.Policy{Placement: fmt.Sprint(n)}})
		}
		c.do(m)
		indexes = append(indexes, c.index)
	}
	for n, after := range indexes[:2*kept] {
		blobs, until, err := c.view().Rezoned(after)
		if err != nil || n < kept && until != 0 || n >= kept && (until != c.index || len(blobs) != files) {
			t.Errorf("after change %d: %d blobs until %d, %v", n, len(blobs), until, err)
		}
	}
	must.Succeed(t, state.Check(c.kv))
}

func TestChangeLog_HasAllCommandsOfOneEntry(t *testing.T) {
	c := withFiles(t, 3)
	began := c.index
	for i := range fs.Ino(3) {
		one := command.BlobPolicy{Blob: c.extents(2 + i)[0].Blob, Policy: fs.Policy{Compress: fs.PolicyOn}}
		must.Get(state.Apply(c.kv, began+1, &command.SetBlobPolicies{Began: began, Blobs: []command.BlobPolicy{one}}))
	}
	if blobs, until, err := c.view().Recompressed(began); err != nil || len(blobs) != 3 || until != began+1 {
		t.Errorf("%v until %d, %v", blobs, until, err)
	}
}

// finishInSteps takes steps of one record until a scan is complete.
func (c *cluster) finishInSteps(scan *state.PolicyScan) {
	c.t.Helper()
	for range 1000 {
		if c.advance(scan, c.view(), 1) {
			return
		}
		must.Succeed(c.t, c.revise(scan, c.view(), true))
	}
	c.t.Fatal("the scan does not end")
}

// Another policy changes at any step of a scan. One blob is shared with a file that has this policy.
func TestRevisedScan_StillRaisesItsBlobs(t *testing.T) {
	for _, part := range []int{1, 10} {
		for steps := range 10 {
			c := withPolicies(t)
			c.make(fs.TypeRegular, 2, 10, "f")
			c.make(fs.TypeRegular, 3, 11, "clone")
			c.do(&command.SetPolicy{Path: "/five", Policy: fs.Policy{Replicas: 1}})
			blobs := []fs.BlobInfo{c.info(10), c.info(10), c.info(10)}
			for n, info := range blobs {
				c.store(10, 10*uint64(n), info)
			}
			c.ok(&fs.Clone{Src: 10, Dst: 11, Len: 10})
			c.do(&command.SetPolicy{Path: "/one", Policy: fs.Policy{Replicas: 4}})
			scan := state.NewPolicyScan(c.index, part)
			for range steps {
				c.advance(scan, c.view(), 1)
			}
			c.do(&command.SetPolicy{Path: "/five", Policy: fs.Policy{Replicas: 2}})
			c.advance(scan, c.view(), 1) // results are refused
			must.Succeed(t, c.revise(scan, c.view(), true))
			if raised, _, err := c.view().PolicyScanDue(); err != nil || !raised {
				t.Errorf("after %d steps, no scan is urgent any more: %v", steps, err)
			}
			c.finishInSteps(scan)
			for _, info := range blobs {
				c.wants(info.ID, 4)
			}
		}
	}
}

func TestPolicyScans_StopAtAFailedRead(t *testing.T) {
	c := withPolicies(t)
	c.snapshotOfFile(3)
	c.store(10, 10, c.info(10))
	c.ok(&fs.Rename{Parent: 3, Name: "f", NewParent: 2, NewName: "f"})
	c.do(&command.SetPolicy{Path: "/five", Policy: fs.Policy{Replicas: 4}})
	c.reportsEachFailedRead("a tree scan", func(kv state.KV) error {
		_, err := state.NewView(kv).ScanTreePolicies(c.index, nil, neverStop)
		return err
	})
	c.reportsEachFailedRead("a full scan", func(kv state.KV) error {
		for scan := state.NewPolicyScan(c.index, 0); ; {
			if m, err := scan.Next(state.NewView(kv), 100); err != nil || m != nil {
				return err
			}
		}
	})
}

// The tree scan meets only one of the blob's files.
func TestRevisedScan_LowersNoSharedBlobThatIsWantedAgain(t *testing.T) {
	c := withPolicies(t)
	c.make(fs.TypeRegular, 3, 10, "f")
	c.make(fs.TypeRegular, 2, 11, "clone")
	info := c.info(10)
	c.store(10, 0, info)
	c.ok(&fs.Clone{Src: 10, Dst: 11, Len: 1})
	c.do(&command.SetPolicy{Path: "/five", Policy: fs.Policy{Replicas: 2}})
	scan := state.NewPolicyScan(c.index, 0)
	for range 2 { // the blobs and the present files
		c.advance(scan, c.view(), 100)
	}
	c.do(&command.SetPolicy{Path: "/five", Policy: fs.Policy{Replicas: 5}})
	c.finishInSteps(scan)
	c.wants(info.ID, 5)
}

func TestRevisedScan_LowersNoBlobWhosePolicyReturnsAtAnyStep(t *testing.T) {
	for steps := range 8 {
		c := withPolicies(t)
		c.snapshotOfFile(3)
		c.store(10, 10, c.info(10))
		c.do(&command.SetPolicy{Path: "/five", Policy: fs.Policy{Replicas: 2}})
		scan := state.NewPolicyScan(c.index, 0)
		for range steps {
			c.advance(scan, c.view(), 1)
		}
		c.do(&command.SetPolicy{Path: "/five", Policy: fs.Policy{Replicas: 5}})
		must.Succeed(t, c.revise(scan, c.view(), true))
		c.finishInSteps(scan)
		for _, e := range c.extents(10) {
			c.wants(e.Blob, 5)
		}
	}
}

// Blob ids sort by session and then by counter, so the scan must go on past the first session.
func TestPolicyScan_ReachesTheBlobsOfSeveralSessions(t *testing.T) {
	c := withPolicies(t)
	c.make(fs.TypeRegular, 3, 10, "f")
	for n := range uint64(3) {
		c.s, c.seq, c.blobs = c.do(&command.OpenSession{}).Session, 0, 9-n
		c.store(10, 10*n, c.info(10))
	}
	c.do(&command.SetPolicy{Path: "/five", Policy: fs.Policy{Replicas: 4}})
	c.scanPolicies(3)
}

func TestRevisedScan_LeavesTheClustersReplicasToASharedBlob(t *testing.T) {
	c := withPolicies(t)
	c.make(fs.TypeRegular, 3, 10, "f")
	c.make(fs.TypeRegular, 2, 11, "clone")
	c.do(&command.SetPolicy{Path: "/five", Policy: fs.Policy{Replicas: 1}})
	info := c.info(10)
	c.store(10, 0, info)
	c.ok(&fs.Clone{Src: 10, Dst: 11, Len: 1})
	scan := state.NewPolicyScan(c.index, 0)
	for range 2 { // the blobs and the present files
		c.advance(scan, c.view(), 100)
	}
	c.do(&command.SetPolicy{Path: "/five", Remove: true})
	c.recordsOfQuotaScan()
	c.finishInSteps(scan)
	c.wants(info.ID, 3)
}
