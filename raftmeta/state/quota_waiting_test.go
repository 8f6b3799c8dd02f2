package state_test

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
)

// A directory whose quota waits for the scan is no tree yet. A front end that removes unused
// directories must still learn that it has one.
func TestWaitingQuota_MayChangeThePayersOfItsDirectory(t *testing.T) {
	c := newCluster(t)
	c.do(&command.EnableQuotas{})
	c.do(&command.QuotaScan{Inodes: 1000})
	for n := range fs.Ino(3) {
		c.dir(10+n, string(rune('a'+n)))
		c.make(fs.TypeRegular, 10+n, 20+n, "f")
	}
	for _, path := range []string{"/a", "/b"} {
		c.do(&command.SetQuota{Of: fs.QuotaOf{Path: path}, Change: fs.LimitChange{SetInodes: true, Limits: fs.Limits{Inodes: 5}}})
	}
	for dir, want := range map[fs.Ino]bool{10: true, 11: true, 12: false} {
		if got, err := c.view().PayersMayChange(dir); err != nil || got != want {
			t.Errorf("directory %d: %v, %v", dir, got, err)
		}
	}
}
