package check

import (
	"maps"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// shareCount is the recount of the users' shares of the trash.
type shareCount struct {
	stored, counted map[record.ShareID]record.Share
	names, indexed  uint64 // that are in a share; keys of the kind TrashOwned
}

func newShareCount() shareCount {
	return shareCount{stored: map[record.ShareID]record.Share{}, counted: map[record.ShareID]record.Share{}}
}

func (n *shareCount) add(id record.ShareID, names, bytes uint64) {
	if id != 0 {
		n.counted[id] = record.Share{Names: n.counted[id].Names + names, Bytes: n.counted[id].Bytes + bytes}
		n.names += names
	}
}

// ownedName counts a name for its share, and looks it up in the index of that.
func (a *audit) ownedName(n *shareCount, dir fs.Ino, cookie fs.Cookie, d *record.Deleted) error {
	if d.Share == 0 {
		return nil
	}
	n.add(d.Share, 1, 0)
	var in record.TrashDir
	_, err := record.Get(a.r, record.OwnedKey(d.Share, d.Due, cookie), &in)
	if in.Dir != dir {
		a.fault("the name %d in the trash of directory %d is not in the index of its owner: %+v", cookie, dir, d)
	}
	return err
}

func (a *audit) compareShares(n *shareCount) {
	if n.indexed != n.names || !maps.Equal(n.stored, n.counted) {
		a.fault("the owners have %v in the trash, but it says %v, and its index has %d names", n.counted, n.stored, n.indexed)
	}
}
