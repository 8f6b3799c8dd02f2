package state_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/tier"
)

func TestQuota_BindsHardLinksThatAreOlder(t *testing.T) {
	const a, b, file = 2, 3, 4
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelExtraCharges})
	c.dir(a, "a")
	c.dir(b, "b")
	c.make(fs.TypeRegular, a, file, "f")
	c.ok(put(file, 0, 10), &fs.Link{Ino: file, Parent: b, Name: "f"})
	c.limit(fs.QuotaOf{Path: "/a"}, 20, 0)
	c.limit(fs.QuotaOf{Path: "/b"}, 30, 0)
	c.refused(fs.CodeQuota, put(file, 10, 11))
	c.ok(&fs.Unlink{Parent: a, Name: "f"}, put(file, 10, 20))
	c.uses(treeID(a), 0, 1)
	c.ok(&fs.Unlink{Parent: b, Name: "f"})
	c.refused(fs.CodeQuota, put(file, 30, 1)) // it is still open
	c.do(&command.Reap{Inos: []fs.Ino{file}, Extents: 10})
	c.uses(treeID(b), 0, 1)
}

func TestQuota_CountsAFileWithLinksInVeryManyDirectories(t *testing.T) {
	const top, file, dirs = 2, 3, 70
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelExtraCharges})
	c.dir(top, "top")
	c.make(fs.TypeRegular, top, file, "f")
	ops := []fs.Op{put(file, 0, 10)}
	for dir := fs.Ino(file + 1); dir <= file+dirs; dir++ {
		ops = append(ops, &fs.Create{Parent: top, Name: fmt.Sprint(dir), Ino: dir, Type: fs.TypeDir},
			&fs.Link{Ino: file, Parent: dir, Name: "f"})
	}
	c.ok(ops...)
	c.limit(fs.QuotaOf{Path: "/top"}, 10, 0)
	c.uses(treeID(top), 10, dirs+2)
}

func TestQuota_PaysForThePartsOfAnUploadElsewhere(t *testing.T) {
	const target, upload, first, second = 2, 3, 4, 5
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelExtraCharges})
	c.dir(target, "target")
	c.dir(upload, "upload")
	c.ok(&fs.Setxattr{Ino: upload, Name: fs.XattrUploadParts})
	c.limit(fs.QuotaOf{Path: "/target"}, 20, 0)
	for _, part := range []fs.Ino{first, second} {
		c.ok(&fs.Create{Near: target, Ino: part, Type: fs.TypeRegular}, put(part, 0, 10),
			&fs.Link{Ino: part, Parent: upload, Name: fmt.Sprint(part)})
	}
	c.refused(fs.CodeQuota, put(second, 10, 1))
	c.ok(&fs.Rename{Parent: upload, Name: fmt.Sprint(first), NewParent: target, NewName: "f"})
	c.uses(treeID(target), 20, 3)
	c.ok(&fs.Rename{Parent: target, Name: "f", NewParent: fs.RootIno, NewName: "f"},
		&fs.Rmdir{Parent: fs.RootIno, Name: "target"})
	c.uses(treeID(target), 10, 2)
	c.do(&command.Reap{Inos: []fs.Ino{target}})
	c.ok(put(second, 10, 100))
}

// Quotas come and go in any order, while files grow and lose names during the scans.
func TestQuotas_CountEachFileOnceThatHasANameBelowThem(t *testing.T) {
	tier.Slow.Test(t)
	paths := []string{1: "/", 2: "/a/", 3: "/b/", 4: "/a/a/", 5: "/a/b/", 6: "/b/a/", 7: "/b/b/", 8: "/a/a/a/"} // by inode
	const firstFile, files = 10, 6
	for seed := range uint64(100) {
		chance := rand.New(rand.NewPCG(seed, 0)).IntN
		anyDir := func() fs.Ino { return fs.Ino(1 + chance(len(paths)-1)) }
		c := newCluster(t)
		c.do(&command.RaiseLevel{Level: state.LevelExtraCharges})
		c.do(&command.EnableQuotas{})
		for dir := fs.Ino(2); int(dir) < len(paths); dir++ {
			c.make(fs.TypeDir, dir/2, dir, string(rune('a'+dir%2)))
		}
		links, sizes, limited := map[fs.Ino][]*fs.Link{}, map[fs.Ino]uint64{}, map[fs.Ino]bool{}
		for f := fs.Ino(firstFile); f < firstFile+files; f++ {
			c.ok(&fs.Create{Ino: f, Type: fs.TypeRegular})
			for n := range 2 + chance(3) {
				links[f] = append(links[f], &fs.Link{Ino: f, Parent: anyDir(), Name: fmt.Sprint(f, "-", n)})
				c.ok(links[f][n])
			}
		}
		for range 16 {
			dir := anyDir()
			c.do(&command.SetQuota{Of: fs.QuotaOf{Path: strings.TrimSuffix(paths[dir], "/")}, Remove: limited[dir]})
			limited[dir] = !limited[dir]
			for range 4 {
				c.do(&command.QuotaScan{Inodes: 1 + chance(6)})
				f := fs.Ino(firstFile + chance(files))
				c.ok(put(f, sizes[f], 1))
				sizes[f]++
				if l := links[f]; len(l) > 1 && chance(6) == 0 {
					c.ok(&fs.Unlink{Parent: l[0].Parent, Name: l[0].Name})
					links[f] = l[1:]
				}
			}
			c.finishScan()
			for _, q := range must.Get(c.view().Quotas(fs.QuotaID{}, fs.QuotasMax, false)) {
				var want uint64
				for f, list := range links {
					isBelow := func(l *fs.Link) bool { return strings.HasPrefix(paths[l.Parent], paths[q.ID.Number]) }
					if slices.ContainsFunc(list, isBelow) {
						want += sizes[f]
					}
				}
				if q.Used.Bytes != want {
					t.Fatalf("seed %d: the quota is %+v, want %d bytes", seed, q, want)
				}
			}
		}
	}
}

func TestQuota_RefundsAnEmptyFileThatHadHardLinksInTwoTrees(t *testing.T) {
	const a, b, file = 2, 3, 4
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelExtraCharges})
	c.dir(a, "a")
	c.dir(b, "b")
	c.make(fs.TypeRegular, a, file, "f")
	c.ok(&fs.Link{Ino: file, Parent: b, Name: "f"})
	c.limit(fs.QuotaOf{Path: "/a"}, 0, 9)
	c.limit(fs.QuotaOf{Path: "/b"}, 0, 9)
	c.ok(&fs.Unlink{Parent: a, Name: "f"}, &fs.Unlink{Parent: b, Name: "f"})
	c.reapAll(file)
	c.uses(treeID(b), 0, 1)
}

func TestQuota_DoesNotEncloseAFileWhoseLastOfManyDirectoriesIsOutside(t *testing.T) {
	const top, file, outside = 2, 3, 80
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelExtraCharges})
	c.dir(top, "top")
	c.dir(outside, "outside")
	c.make(fs.TypeRegular, outside, file, "f")
	for dir := fs.Ino(file + 1); dir < outside; dir++ {
		c.ok(&fs.Create{Parent: top, Name: fmt.Sprint(dir), Ino: dir, Type: fs.TypeDir},
			&fs.Link{Ino: file, Parent: dir, Name: "f"})
	}
	c.limit(fs.QuotaOf{Path: "/top"}, 10, 0)
	c.refused(fs.CodeCrossDevice, &fs.Link{Ino: file, Parent: top, Name: "f"})
}

func TestUploadPart_CountsAsHavingANameInTheTreeThatPaysForIt(t *testing.T) {
	c := withQuotas(t, state.NewestLevel)
	c.dir(3, "parts")
	c.ok(&fs.Setxattr{Ino: 3, Name: fs.XattrUploadParts})
	c.ok(&fs.Create{Near: 2, Ino: 4, Type: fs.TypeRegular}, &fs.Link{Ino: 4, Parent: 3, Name: "1"})
	if !must.Get(c.view().HasNameElsewhere(4)) {
		t.Error("the part counts as being only in its own tree")
	}
}
