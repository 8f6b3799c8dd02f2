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

// recordsOf applies a command, and returns how many records it has read.
func (c *cluster) recordsOf(cmd command.Command) float64 {
	kv := countingKV{&readCounter{Reader: c.kv}, c.kv}
	c.index++
	must.Get(state.Apply(kv, c.index, cmd))
	return kv.records
}

func (c *cluster) recordsOfQuotaScan() (records float64) {
	for must.Get(c.view().QuotaScanning()) {
		records += c.recordsOf(&command.QuotaScan{Inodes: 1000})
	}
	return records
}

// scanTrees finishes the quota scan, makes a tree scan, and returns how many records both have read.
func (c *cluster) scanTrees(leavesWork bool) float64 {
	c.t.Helper()
	r := &readCounter{Reader: c.kv, records: c.recordsOfQuotaScan()}
	for _, m := range must.Get(state.NewView(r).ScanTreePolicies(c.index, nil, neverStop)).Commands {
		r.records += c.recordsOf(m)
	}
	if raised, due, err := c.view().PolicyScanDue(); err != nil || raised || due != leavesWork {
		c.t.Errorf("another scan is due: %v, urgent: %v, %v", due, raised, err)
	}
	must.Succeed(c.t, state.Check(c.kv))
	return r.records
}

func TestSize_ChangeOfAPolicy(t *testing.T) {
	growth.Flat(t, growth.N(40, 4000), "other files", func(n int) growth.Costs {
		c, costs, dir := withFiles(t, n), growth.Costs{}, fs.Ino(2+n)
		c.do(&command.EnableQuotas{})
		c.recordsOfQuotaScan()
		c.dir(dir, "d")
		move := func(name string) { c.ok(&fs.Rename{Parent: 1, Name: name, NewParent: dir, NewName: name}) }
		move("0")
		c.do(&command.SetPolicy{Path: "/d", Policy: fs.Policy{Replicas: 2}})
		costs["records read for a new policy of one file"] = c.scanTrees(false)
		c.wants(c.extents(2)[0].Blob, 2)

		move("1")
		costs["records read after a move to another policy"] = c.scanTrees(false)
		c.wants(c.extents(3)[0].Blob, 2)

		c.do(&command.CreateSnapshot{Name: "s"})
		c.ok(&fs.Unlink{Parent: dir, Name: "1"})
		c.do(&command.SetPolicy{Path: "/d", Remove: true})
		costs["records read to remove a policy, with a snapshot and an orphan"] = c.scanTrees(false)
		c.wants(c.extents(3)[0].Blob, 3)
		return costs
	})
}

func TestTreeScan_LowersNoBlobThatOtherFilesShare(t *testing.T) {
	c := withPolicies(t)
	id := c.snapshotOfFile(3)
	c.file(11, "clone")
	c.ok(&fs.Clone{Src: 10, Dst: 11, Len: 1})
	c.do(&command.SetPolicy{Path: "/five", Policy: fs.Policy{Replicas: 1}})
	c.scanTrees(true)
	c.wants(id, 5)
	c.do(&command.SetPolicy{Path: "/one", Policy: fs.Policy{Replicas: 2}})
	c.scanTrees(true)
	c.scanPolicies(1)
	c.wants(id, 3)
}

func TestTreeScan_FindsFilesThatHaveLostTheirName(t *testing.T) {
	unlink := &fs.Unlink{Parent: 5, Name: "f"}
	for name, ops := range map[string][]fs.Op{
		"moved":               {&fs.Rename{Parent: 5, Name: "f", NewParent: 4, NewName: "f"}},
		"its directory moved": {&fs.Rename{Parent: 2, Name: "d", NewParent: 4, NewName: "d"}},
		"linked":              {&fs.Link{Ino: 10, Parent: 4, Name: "f"}, unlink},
		"open":                {unlink},
		"in a removed tree":   {&fs.RemoveTree{Parent: 2, Name: "d"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := withPolicies(t)
			c.make(fs.TypeDir, 2, 5, "d")
			c.make(fs.TypeRegular, 5, 10, "f")
			info := c.info(10)
			c.store(10, 0, info)
			c.do(&command.SetPolicy{Path: "/one", Remove: true})
			c.recordsOfQuotaScan()
			c.ok(ops...)
			c.scanTrees(false)
			c.wants(info.ID, 3)
		})
	}
}

func TestTreeScan_LeavesChangesFromBeforeTheUpgradeToAFullScan(t *testing.T) {
	c := withQuotas(t, state.LevelTrash)
	c.do(&command.SetPolicy{Path: "/top", Policy: fs.Policy{Replicas: 4}})
	for range 2 {
		if _, err := c.view().ScanTreePolicies(c.index, nil, neverStop); !errors.Is(err, state.ErrScanAll) {
			t.Errorf("the scan returns %v", err)
		}
		c.do(&command.RaiseLevel{Level: state.NewestLevel})
	}
}

func TestTreeScan_LeavesMostOfTheClusterToAFullScan(t *testing.T) {
	tier.Slow.Test(t)
	const files = 5000
	c := withFiles(t, files)
	c.do(&command.EnableQuotas{})
	c.dir(2+files, "d")
	c.do(&command.SetPolicy{Path: "/d", Policy: fs.Policy{Replicas: 2}})
	c.scanTrees(false)
	for i := range files {
		c.ok(&fs.Rename{Parent: 1, Name: fmt.Sprint(i), NewParent: 2 + files, NewName: fmt.Sprint(i)})
	}
	for _, want := range []bool{true, false} { // one command cannot empty the list
		c.scanTrees(true)
		if listed, anywhere, err := c.view().PoliciesLowered(); err != nil || listed != want || !anywhere {
			t.Errorf("files are listed: %v, a full scan is due: %v, %v", listed, anywhere, err)
		}
	}
}

// Random commands run before tree scans and before their results. No file, now or in a snapshot, may
// end up with less than it wants.
func TestTreeScan_ReachesEveryBlobWhileFilesChange(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	changed := 0
	for seed := range uint64(100) {
		chance := rand.New(rand.NewPCG(seed, 12)).IntN
		g := statetest.NewGenerator(chance)
		g.EnableQuotas, g.Remaps, g.QuotaScanInodes = true, true, 8
		c := &cluster{t: t, kv: state.NewMemory()}
		var results []*command.SetBlobPolicies
		var linked []fs.Ino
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
			if n <= 8 || chance(3) > 0 {
				continue
			}
			when := fmt.Sprintf("seed %d, command %d", seed, n)
			for _, m := range results {
				if c.send(m).Err == fs.CodeOK && m.Done {
					c.checkSnapshotReplicas(when, linked...)
					must.Succeed(t, state.Check(c.kv))
				}
			}
			results = nil
			if _, due, _ := c.view().PolicyScanDue(); !due {
				continue
			}
			scan, err := c.view().ScanTreePolicies(c.index, nil, neverStop)
			all := c.fullScan()
			results = all
			if !errors.Is(err, state.ErrScanAll) {
				must.Succeed(t, err)
				results = scan.Commands
				changed += c.compareScans(when, results[0], all[0])
			}
		}
	}
	if changed < 100 {
		t.Errorf("tree scans have changed only %d blobs", changed)
	}
}

func linkedFiles(tx *fs.TxResult) (list []fs.Ino) {
	for n := 0; tx != nil && n < len(tx.Results); n++ {
		if a := tx.Results[n].Attr; !a.IsDir() && a.Nlink > 1 {
			list = append(list, a.Ino)
		}
	}
	return list
}

// fullScan returns the results of a PolicyScan, which waits for the removal of snapshots.
func (c *cluster) fullScan() []*command.SetBlobPolicies {
	for scan, steps := state.NewPolicyScan(c.index, 0), 0; ; steps++ {
		if m := must.Get(scan.Next(c.view(), 1000)); m != nil {
			return []*command.SetBlobPolicies{m}
		}
		if steps > 20 {
			c.do(&command.ForgetHistory{Records: 1000})
		}
	}
}

// compareScans checks that a tree scan which leaves no work gives its blobs what a full scan would.
func (c *cluster) compareScans(when string, tree, all *command.SetBlobPolicies) (blobs int) {
	for _, got := range tree.Blobs {
		b := c.blob(got.Blob)
		for _, other := range all.Blobs {
			if other.Blob == got.Blob {
				b.Policy = other.Policy
			}
		}
		if !tree.Again && got.Policy != b.Policy {
			c.t.Errorf("%s: the tree scan finds %+v, and the full scan %+v", when, got, b.Policy)
		}
	}
	return len(tree.Blobs)
}

func TestTreeScan_ReachesMoreBlobsThanOneCommandHolds(t *testing.T) {
	const blobs = 1025
	c := withPolicies(t)
	c.make(fs.TypeRegular, 2, 10, "f")
	for off := range uint64(blobs) {
		c.store(10, off, c.info(1))
	}
	c.do(&command.SetPolicy{Path: "/one", Policy: fs.Policy{Replicas: 4}})
	c.scanTrees(false)
	if got := c.stats().UnderReplicated; got != blobs {
		t.Errorf("%d blobs want another replica, want %d", got, blobs)
	}
}

func TestTreeScan_ThatGivesUpLeavesAnUrgentScanDue(t *testing.T) {
	c := withPolicies(t)
	for _, path := range []string{"/one", "/"} {
		c.do(&command.SetPolicy{Path: path, Policy: fs.Policy{Replicas: 4}})
	}
	c.recordsOfQuotaScan()
	if scan, err := c.view().ScanTreePolicies(c.index, nil, neverStop); !errors.Is(err, state.ErrScanAll) {
		t.Errorf("the scan returns %+v, %v", scan, err)
	}
}

func TestTreeScan_FindsAFileThatMovedDuringTheLastScan(t *testing.T) {
	c := withPolicies(t)
	c.make(fs.TypeRegular, 3, 10, "f")
	info := c.info(10)
	c.store(10, 0, info)
	c.scanPolicies(0, func() { c.ok(&fs.Rename{Parent: 3, Name: "f", NewParent: 2, NewName: "f"}) })
	c.scanTrees(false)
	c.wants(info.ID, 1)
}

func TestTreeScan_GivesNewZonesToEachOpenFileWithoutAName(t *testing.T) {
	c := withPolicies(t)
	for _, ino := range []fs.Ino{10, 11} {
		c.make(fs.TypeRegular, 3, ino, "f")
		c.store(ino, 0, c.info(10))
		c.ok(&fs.Unlink{Parent: 3, Name: "f"})
	}
	c.do(&command.SetPolicy{Path: "/five", Policy: fs.Policy{Placement: "z"}})
	c.scanTrees(false)
	for _, b := range must.Get(c.view().Blobs(fs.BlobID{}, 2)) {
		if b.Policy.Placement != "z" {
			t.Errorf("the blob is %+v", b)
		}
	}
}

func TestTreeScan_GivesUpIfItCannotListAllOrphans(t *testing.T) {
	const orphans = 4096
	c := withPolicies(t)
	first := c.do(&command.AllocInos{Session: c.s.ID, Epoch: c.s.Epoch, N: orphans + 1}).Inos.From
	for n := range fs.Ino(orphans) {
		c.make(fs.TypeRegular, 4, first+n, "f")
		c.ok(&fs.Unlink{Parent: 4, Name: "f"})
	}
	c.make(fs.TypeRegular, 2, first+orphans, "f")
	c.ok(&fs.Unlink{Parent: 2, Name: "f"})
	c.do(&command.SetPolicy{Path: "/one", Policy: fs.Policy{Replicas: 4}})
	if _, err := c.view().ScanTreePolicies(c.index, nil, neverStop); !errors.Is(err, state.ErrScanAll) {
		t.Errorf("got %v", err)
	}
}
