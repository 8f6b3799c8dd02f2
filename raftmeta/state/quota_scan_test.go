package state_test

import (
	"fmt"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// One QuotaScan command may count or remove several trees.
func TestQuotaScan_CountsAllWaitingTrees(t *testing.T) {
	c := newCluster(t)
	for n := range fs.Ino(4) {
		c.dir(10+n, string(rune('a'+n)))
		c.make(fs.TypeRegular, 10+n, 20+n, "f")
	}
	c.do(&command.EnableQuotas{})
	c.do(&command.QuotaScan{Inodes: 1000})
	change := fs.LimitChange{SetInodes: true, Limits: fs.Limits{Inodes: 5}}
	for _, path := range []string{"/a", "/b", "/c", "/d"} {
		c.do(&command.SetQuota{Of: fs.QuotaOf{Path: path}, Change: change})
	}
	c.do(&command.QuotaScan{Inodes: 1000})
	for n := range uint64(4) {
		c.uses(treeID(10+n), 0, 2)
	}
	for _, path := range []string{"/a", "/b", "/c", "/d"} {
		c.do(&command.SetQuota{Of: fs.QuotaOf{Path: path}, Remove: true})
	}
	c.do(&command.QuotaScan{Inodes: 1000})
	if list, err := c.view().Quotas(fs.QuotaID{}, 100, false); err != nil || len(list) > 0 {
		t.Errorf("quotas are left after their removal: %+v, %v", list, err)
	}
}

// While a tree is being counted, mounts must not decide themselves who pays there. That is no reason
// to stop them elsewhere.
func TestQuotaScan_ChangesPayersOnlyInItsTree(t *testing.T) {
	c := newCluster(t)
	c.do(&command.EnableQuotas{})
	c.do(&command.QuotaScan{Inodes: 1000})
	c.dir(10, "a")
	c.dir(11, "b")
	for n := range fs.Ino(9) {
		c.make(fs.TypeRegular, 10, 20+n, string(rune('a'+n)))
	}
	mayChange := func(want map[fs.Ino]bool) {
		t.Helper()
		for ino, want := range want {
			if got, err := c.view().PayersMayChange(ino); err != nil || got != want {
				t.Errorf("inode %d: %v, %v", ino, got, err)
			}
		}
	}
	mayChange(map[fs.Ino]bool{fs.RootIno: false, 10: false, 20: false, 11: false})
	c.do(&command.SetQuota{Of: fs.QuotaOf{Path: "/a"}, Change: fs.LimitChange{SetInodes: true, Limits: fs.Limits{Inodes: 50}}})
	c.do(&command.QuotaScan{Inodes: 2})
	mayChange(map[fs.Ino]bool{fs.RootIno: false, 10: true, 20: true, 11: false})
	c.do(&command.QuotaScan{Inodes: 1000})
	mayChange(map[fs.Ino]bool{10: false, 20: false})
}

func TestQuotaScan_MayChangeThePayersOfFilesThatItHasNotVisited(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.dir(2, "d")
	c.make(fs.TypeRegular, 2, 3, "f")
	c.file(4, "linked")
	for dir := fs.Ino(10); dir < 30; dir++ {
		c.dir(dir, fmt.Sprint(dir))
		c.ok(&fs.Link{Ino: 4, Parent: dir, Name: "link"})
	}
	c.do(&command.EnableQuotas{})
	if !must.Get(c.view().PayersMayChange(3)) {
		t.Error("the payers are final before the users are counted")
	}
	c.finishScan()
	c.do(&command.SetQuota{Of: fs.QuotaOf{Path: "/d"}})
	c.do(&command.SetQuota{Of: fs.QuotaOf{Path: "/29"}})
	for _, ino := range []fs.Ino{3, 4} {
		if !must.Get(c.view().HasNameElsewhere(ino)) {
			t.Errorf("inode %d counts as having all its names in its tree", ino)
		}
	}
}
