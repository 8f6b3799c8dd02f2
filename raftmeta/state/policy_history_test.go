package state_test

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/statetest"
	"dfs/test/must"
	"dfs/test/tier"
)

// snapshotOfFile makes the file f (inode 10) in a directory, and then a snapshot. It returns the
// file's blob.
func (c *cluster) snapshotOfFile(dir fs.Ino) fs.BlobID {
	info := c.info(10)
	c.make(fs.TypeRegular, dir, 10, "f")
	c.store(10, 0, info)
	c.do(&command.CreateSnapshot{Name: "monday"})
	return info.ID
}

func (c *cluster) removeFile(dir, ino fs.Ino, name string) {
	c.ok(&fs.Unlink{Parent: dir, Name: name, Time: c.tick()})
	c.do(&command.Reap{Inos: []fs.Ino{ino}, Extents: 10})
}

func TestPolicy_OfAFileInASnapshotCounts(t *testing.T) {
	for name, toScratch := range map[string]func(c *cluster){
		"copied and deleted": func(c *cluster) {
			c.make(fs.TypeRegular, 2, 11, "copy")
			c.ok(&fs.Clone{Src: 10, Dst: 11, Len: 10, Time: c.tick()})
			c.removeFile(5, 10, "f")
		},
		"moved": func(c *cluster) { c.ok(&fs.Rename{Parent: 5, Name: "f", NewParent: 2, NewName: "f", Time: c.tick()}) },
		"its directory moved, and got a policy": func(c *cluster) {
			c.dir(6, "later")
			c.ok(&fs.Rename{Parent: 4, Name: "d", NewParent: 6, NewName: "d", Time: c.tick()})
			c.do(&command.SetPolicy{Path: "/later", Policy: fs.Policy{Replicas: 1}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := withPolicies(t)
			c.make(fs.TypeDir, 4, 5, "d")
			id := c.snapshotOfFile(5)
			toScratch(c)
			c.do(&command.CreateSnapshot{Name: "tuesday"})
			c.scanPolicies(0)
			c.wants(id, 3)
			c.do(&command.RemoveSnapshot{Name: "monday"})
			c.do(&command.ForgetHistory{Records: 1000})
			c.scanPolicies(1)
			c.wants(id, 1)
		})
	}
}

func TestPolicy_ReachesDataThatOnlyASnapshotHas(t *testing.T) {
	c := withPolicies(t)
	id := c.snapshotOfFile(4)
	c.removeFile(4, 10, "f")
	for _, replicas := range []int{4, 2} {
		c.do(&command.SetPolicy{Path: "/plain", Policy: fs.Policy{Replicas: replicas}})
		c.scanPolicies(1)
		c.wants(id, replicas)
	}
}

func TestPolicy_OfARemovedDirectoryStaysWithItsSnapshotsOnly(t *testing.T) {
	for dir, replicas := range map[fs.Ino]int{2: 1, 3: 5} {
		c := withPolicies(t)
		id := c.snapshotOfFile(dir)
		c.removeFile(dir, 10, "f")
		c.ok(&fs.Rmdir{Parent: 1, Name: "one", Time: c.tick()}, &fs.Rmdir{Parent: 1, Name: "five", Time: c.tick()})
		c.do(&command.Reap{Inos: []fs.Ino{2, 3}, Extents: 10})
		c.scanPolicies(0)
		c.wants(id, replicas)
		c.make(fs.TypeRegular, 4, 11, "undeleted")
		c.ok(&fs.Clone{Src: fs.Ino(10).In(1), Dst: 11, Len: 10, Time: c.tick()})
		c.wants(id, max(replicas, 3))
	}
}

func TestUpgrade_MakesAPolicyScanOfTheSnapshotsDue(t *testing.T) {
	c := newCluster(t)
	c.do(&command.EnableQuotas{})
	c.do(&command.RaiseLevel{Level: state.LevelPolicies})
	c.do(&command.SetPolicy{Policy: fs.Policy{Replicas: 2}})
	c.snapshotOfFile(1)
	c.scanPolicies(0)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	if raised, _, err := c.view().PolicyScanDue(); err != nil || !raised {
		t.Errorf("a scan is due: %v, %v", raised, err)
	}
}

// Scans run in small steps while random commands change files, policies and snapshots. Whenever no
// scan is due, a walk through each snapshot must find no file with fewer replicas than it wants.
func TestPolicies_ReachEveryBlobOfEverySnapshot(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	runs, checked := 60, 0
	if testing.Short() {
		runs = 10
	}
	for seed := range uint64(runs) {
		chance := rand.New(rand.NewPCG(seed, 11)).IntN
		g := statetest.NewGenerator(chance)
		g.EnableQuotas, g.Remaps, g.QuotaScanInodes = true, true, 8
		c := &cluster{t: t, kv: state.NewMemory()}
		var scan *state.PolicyScan
		var linked []fs.Ino
		for n := range 600 {
			cmd := g.Next()
			switch k := chance(48); {
			case n <= 8:
				if n == 8 {
					cmd = &command.RaiseLevel{Level: state.NewestLevel}
				}
			case k < 2:
				cmd = g.Policy()
			case k < 6:
				cmd = &command.CreateSnapshot{Name: fmt.Sprint(chance(6))}
			case k < 8:
				cmd = &command.RemoveSnapshot{Name: fmt.Sprint(chance(6))}
			case k < 14:
				cmd = &command.ForgetHistory{Records: 1 + chance(40)}
			case k < 22:
				cmd = &command.QuotaScan{Inodes: 1 + chance(20)}
			}
			reply := c.send(cmd)
			g.Observe(cmd, reply)
			linked = append(linked, linkedFiles(reply.Tx)...)
			for range chance(12) {
				if scan == nil {
					if busy, err := c.view().QuotaScanning(); err != nil || busy || n <= 8 {
						break
					}
					scan = state.NewPolicyScan(c.index, 1+chance(40))
				}
				results, err := scan.Next(c.view(), 1+chance(30))
				if err != nil {
					t.Fatalf("seed %d, command %d: %v", seed, n, err)
				}
				if results == nil {
					continue
				}
				if err := c.send(results).Err; err != fs.CodeOK || results.Done {
					if scan = nil; err == fs.CodeOK {
						checked += c.checkSnapshotReplicas(fmt.Sprintf("seed %d, command %d", seed, n), linked...)
					}
				}
			}
		}
	}
	if checked < 1000 {
		t.Errorf("only %d blobs were checked", checked)
	}
}

// checkSnapshotReplicas walks through all snapshots, and returns how many blobs it has looked at.
// It leaves out removed directories, whose policies are unknown, and files with hard links. linked
// are files that have had some: these stay in the tree around all their former names.
func (c *cluster) checkSnapshotReplicas(when string, linked ...fs.Ino) (checked int) {
	check := func(err error) {
		if err != nil {
			c.t.Fatalf("%s: %v", when, err)
		}
	}
	config, _, err := c.view().Config()
	check(err)
	trees, err := c.view().Quotas(fs.QuotaID{}, fs.QuotasMax, true)
	check(err)
	var walk func(dir fs.Ino, replicas int)
	walk = func(dir fs.Ino, replicas int) {
		_, now := dir.Snapshot()
		then, err := c.view().Whole().Getattr(dir)
		check(err)
		if a, err := c.view().Getattr(now); err != nil || a.Btime != then.Btime { // the generator uses numbers again
			return
		}
		if i := slices.IndexFunc(trees, func(q fs.Quota) bool { return q.ID == fs.QuotaID{Number: uint64(now)} }); i >= 0 {
			replicas = cmp.Or(trees[i].Policy.Replicas, replicas)
		}
		list, err := c.view().Whole().Readdir(dir, 0, fs.ReaddirMax)
		check(err)
		for _, e := range list.Entries {
			if e.Attr.IsDir() {
				walk(e.Attr.Ino, replicas)
			}
			_, ino := e.Attr.Ino.Snapshot()
			if e.Attr.Type != fs.TypeRegular || e.Attr.Nlink > 1 || slices.Contains(linked, ino) {
				continue
			}
			layout, err := c.view().Whole().Layout(e.Attr.Ino, 0, math.MaxUint64)
			check(err)
			for _, info := range layout.Blobs {
				if p := c.blob(info.ID).Policy; cmp.Or(p.Replicas, config.Replicas) < replicas {
					c.t.Fatalf("%s: blob %v of inode %x has the policy %+v, but needs %d replicas", when, info.ID,
						e.Attr.Ino, p, replicas)
				}
				checked++
			}
		}
	}
	list, err := c.view().Snapshots(false)
	check(err)
	for _, s := range list {
		walk(fs.RootIno.In(s.ID), config.Replicas)
	}
	return checked
}

// A snapshot has the file in /five/d. Today, its bytes are only in a directory that wants one replica.
func TestPolicyScans_KeepAllBlobsOfAFileInASnapshot(t *testing.T) {
	move := func(c *cluster) { c.ok(&fs.Rename{Parent: 5, Name: "f", NewParent: 2, NewName: "f"}) }
	replace := func(c *cluster) {
		c.ok(&fs.Clone{Src: 10, Dst: 11, Len: 30})
		c.removeFile(5, 10, "f")
	}
	removeDirs := func(c *cluster) {
		c.ok(&fs.Rmdir{Parent: 3, Name: "d"}, &fs.Rmdir{Parent: 1, Name: "five"})
		c.reapAll(5, 3)
	}
	for name, changes := range map[string][]func(*cluster){
		"moved": {move}, "replaced": {replace},
		"moved from a removed tree": {move, removeDirs}, "replaced in a removed tree": {replace, removeDirs},
	} {
		t.Run(name, func(t *testing.T) {
			c := withPolicies(t)
			c.make(fs.TypeDir, 3, 5, "d")
			c.make(fs.TypeRegular, 5, 10, "f")
			c.make(fs.TypeRegular, 2, 11, "copy")
			blobs := []fs.BlobInfo{c.info(10), c.info(10), c.info(10)}
			for n, info := range blobs {
				c.store(10, 10*uint64(n), info)
			}
			c.do(&command.CreateSnapshot{Name: "monday"})
			for _, change := range changes {
				change(c)
			}
			for _, files := range [][]fs.Ino{{10, 11}, {11, 10}} {
				for _, m := range must.Get(c.view().ScanTreePolicies(c.index, files, neverStop)).Commands {
					c.do(m)
				}
			}
			c.finishInSteps(state.NewPolicyScan(c.index, 0))
			for _, info := range blobs {
				c.wants(info.ID, 5)
			}
		})
	}
}

func TestPolicy_OfEachNameOfAFileInASnapshotCounts(t *testing.T) {
	for _, path := range []string{"/plain/a", "/plain/b"} {
		c := withPolicies(t)
		c.make(fs.TypeDir, 4, 5, "a")
		c.make(fs.TypeDir, 4, 6, "b")
		c.make(fs.TypeRegular, 5, 10, "f")
		info := c.info(10)
		c.store(10, 0, info)
		c.ok(&fs.Link{Ino: 10, Parent: 6, Name: "f"})
		c.do(&command.CreateSnapshot{Name: "monday"})
		c.ok(&fs.Unlink{Parent: 6, Name: "f"})
		c.removeFile(5, 10, "f")
		c.do(&command.SetPolicy{Path: path, Policy: fs.Policy{Replicas: 4}})
		c.scanPolicies(1)
		c.wants(info.ID, 4)
	}
}

// The newer snapshot has the records of the deleted file. They move to the older one during the scan.
func TestPolicyScan_ReachesDataWhileANewerSnapshotIsRemoved(t *testing.T) {
	c := withPolicies(t)
	id := c.snapshotOfFile(3)
	c.do(&command.CreateSnapshot{Name: "tuesday"})
	c.removeFile(3, 10, "f")
	c.do(&command.RemoveSnapshot{Name: "tuesday"})
	c.do(&command.SetPolicy{Path: "/five", Policy: fs.Policy{Replicas: 4}})
	scan := state.NewPolicyScan(c.index, 0)
	for range 20 {
		if c.advance(scan, c.view(), 100) {
			t.Fatal("the scan has not waited for the removal")
		}
	}
	c.do(&command.ForgetHistory{Records: 1000})
	c.finishInSteps(scan)
	c.wants(id, 4)
}

func TestPolicyScans_JoinWhatASnapshotWantsWithThePresent(t *testing.T) {
	for name, x := range map[string]struct{ then, now, want fs.Policy }{
		"the cluster's replicas": {fs.Policy{Code: fs.PolicyOff}, fs.Policy{Replicas: 1}, fs.Policy{Code: fs.PolicyOff}},
		"zones":                  {fs.Policy{Placement: "a"}, fs.Policy{Placement: "b"}, fs.Policy{Placement: "a,b"}},
		"an inner policy":        {fs.Policy{Replicas: 5}, fs.Policy{Replicas: 1}, fs.Policy{Replicas: 5}},
	} {
		t.Run(name, func(t *testing.T) {
			c := withPolicies(t)
			if x.then.Replicas > 0 {
				c.do(&command.SetPolicy{Path: "/plain", Policy: x.now})
			}
			c.make(fs.TypeDir, 4, 5, "then")
			c.make(fs.TypeDir, 4, 6, "now")
			c.do(&command.SetPolicy{Path: "/plain/then", Policy: x.then})
			c.do(&command.SetPolicy{Path: "/plain/now", Policy: x.now})
			c.scanPolicies(0)
			id := c.snapshotOfFile(5)
			c.ok(&fs.Rename{Parent: 5, Name: "f", NewParent: 6, NewName: "f"})
			c.do(&command.CreateSnapshot{Name: "tuesday"})
			c.scanTrees(false)
			byTree := c.blob(id).Policy
			c.finishInSteps(state.NewPolicyScan(c.index, 0))
			if got := c.blob(id).Policy; byTree != x.want || got != x.want {
				t.Errorf("after a tree scan %+v, after a full scan %+v, want %+v", byTree, got, x.want)
			}
		})
	}
}

func TestPolicyScan_KeepsWhatSnapshotsWantForFilesThatHaveMoved(t *testing.T) {
	for _, records := range []int{1, 100} {
		c := withPolicies(t)
		c.make(fs.TypeRegular, 3, 11, "g")
		c.store(11, 0, c.info(10))
		c.snapshotOfFile(3)
		for _, name := range []string{"f", "g"} {
			c.ok(&fs.Rename{Parent: 3, Name: name, NewParent: 2, NewName: name})
		}
		for scan := state.NewPolicyScan(c.index, 0); !c.advance(scan, c.view(), records); {
		}
		c.wants(c.extents(10)[0].Blob, 5)
		c.wants(c.extents(11)[0].Blob, 5)
	}
}

func TestPolicy_OfOneReplicaForOneNameInASnapshotIsWeakerThanNone(t *testing.T) {
	c := withPolicies(t)
	c.make(fs.TypeDir, 4, 5, "scratch")
	c.make(fs.TypeRegular, 4, 10, "f")
	info := c.info(10)
	c.store(10, 0, info)
	c.ok(&fs.Link{Ino: 10, Parent: 5, Name: "f"})
	c.do(&command.CreateSnapshot{Name: "monday"})
	c.ok(&fs.Unlink{Parent: 5, Name: "f"})
	c.removeFile(4, 10, "f")
	c.do(&command.SetPolicy{Path: "/plain/scratch", Policy: fs.Policy{Replicas: 1}})
	c.scanPolicies(0)
	c.wants(info.ID, 3)
}

// Only the newer snapshot's history has the extent, and the file is back where the older one has it.
func TestPolicyScan_ComparesASnapshotWithTheNextOne(t *testing.T) {
	c := withPolicies(t)
	id := c.snapshotOfFile(3)
	c.ok(&fs.Rename{Parent: 3, Name: "f", NewParent: 2, NewName: "f"})
	c.do(&command.CreateSnapshot{Name: "tuesday"})
	c.ok(&fs.Setattr{Ino: 10, Set: fs.SetSize}, &fs.Rename{Parent: 2, Name: "f", NewParent: 3, NewName: "f"})
	c.scanPolicies(0)
	c.wants(id, 5)
}
