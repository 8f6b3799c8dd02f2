package state_test

import (
	"fmt"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

func groupID(gid uint64) fs.QuotaID { return fs.QuotaID{Group: true, Number: gid} }

func giveToGroup(ino fs.Ino, gid uint32) fs.Op {
	return &fs.Setattr{Ino: ino, Set: fs.SetGID, GID: gid, Time: 9}
}

func TestGroupQuota_FollowsTheGroup(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelGroupQuotas})
	c.file(2, "a")
	c.dir(3, "d")
	c.ok(put(2, 0, 50), giveToGroup(3, 7), &fs.Setattr{Ino: 3, Set: fs.SetMode, Mode: 0o2775})
	c.limit(fs.QuotaOf{Group: true, GID: 7}, 60, 3)
	c.ok(giveToGroup(2, 7))
	c.uses(groupID(1), 0, 0)
	c.uses(groupID(7), 50, 2)
	c.uses(userID(7), 0, 0)
	c.make(fs.TypeRegular, 3, 4, "inherits")
	c.refused(fs.CodeQuota, put(4, 0, 11))
	c.refused(fs.CodeQuota, &fs.Create{Parent: 3, Name: "more", Ino: 5, Type: fs.TypeRegular})
	c.file(5, "b")
	c.refused(fs.CodeQuota, giveToGroup(5, 7))
	c.ok(put(4, 0, 10), &fs.Unlink{Parent: 1, Name: "a"})
	c.do(&command.Reap{Inos: []fs.Ino{2}, Extents: 100})
	c.uses(groupID(7), 10, 2)
	c.do(&command.SetQuota{Of: fs.QuotaOf{Group: true, GID: 7}, Remove: true})
	c.ok(put(4, 0, 100))
	c.uses(groupID(7), 100, 2)
}

// The cluster has counted its users long before. Files change on both sides of the scan.
func TestGroupQuota_CountsExistingFilesWhileTheyChange(t *testing.T) {
	c := newCluster(t)
	c.limit(fs.QuotaOf{User: true, UID: 1}, 1000, 0)
	for ino := fs.Ino(10); ino < 16; ino++ {
		c.file(ino, fmt.Sprint(ino))
		c.ok(put(ino, 0, 10))
	}
	c.do(&command.RaiseLevel{Level: state.LevelGroupQuotas})
	c.do(&command.SetQuota{Of: fs.QuotaOf{Group: true, GID: 1}, Change: fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 900}}})
	c.do(&command.QuotaScan{Inodes: 4}) // the root, and 10 to 12
	if list, err := c.view().Quotas(userID(1), 9, false); err != nil || len(list) != 1 || list[0].State != fs.QuotaCounting {
		t.Errorf("during the scan: %+v, %v", list, err)
	}
	c.file(2, "before")
	c.file(20, "behind")
	c.ok(put(10, 10, 1), put(15, 10, 2), giveToGroup(11, 2), giveToGroup(14, 2),
		&fs.Unlink{Parent: 1, Name: "12"}, &fs.Unlink{Parent: 1, Name: "13"})
	c.do(&command.Reap{Inos: []fs.Ino{12, 13}, Extents: 100})
	if err := state.Check(c.kv); err != nil {
		t.Error(err)
	}
	c.finishScan()
	c.uses(groupID(1), 23, 4)
	c.uses(groupID(2), 20, 2)
	c.uses(userID(1), 43, 6)

	var ids []fs.QuotaID
	for after := (fs.QuotaID{}); len(ids) < 9; after = ids[len(ids)-1] {
		page, err := c.view().Quotas(after, 1, true)
		if err != nil || len(page) == 0 {
			break
		}
		ids = append(ids, page[0].ID)
	}
	if want := []fs.QuotaID{userID(0), userID(1), groupID(0), groupID(1), groupID(2)}; !slices.Equal(ids, want) {
		t.Errorf("the pages have %+v, want %+v", ids, want)
	}
}
