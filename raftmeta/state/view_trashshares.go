package state

import (
	"cmp"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// TrashShare is what one user has in the trash. A file belongs to the user who owned it at its deletion.
type TrashShare struct {
	UID          uint32
	Names, Bytes uint64 // as in Trash
}

// TrashShares returns the shares of all users, by rising uid. Names that were deleted below feature level
// 16 are in no share.
func TrashShares(v View) (list []TrashShare, err error) {
	prefix := record.TrashKey(record.TrashOwner)
	err = record.Scan(v.r, prefix, record.PrefixEnd(prefix), func(key, value []byte) (bool, error) {
		id, s, err := record.DecodeShare(key, value)
		list = append(list, TrashShare{UID: uint32(id - 1), Names: s.Names, Bytes: s.Bytes})
		return true, err
	})
	return list, err
}

// TrashedNamesOf is View.TrashedNames for the share of one user.
func TrashedNamesOf(v View, uid uint32, past TrashedName, limit int) ([]TrashedName, error) {
	return v.namesByExpiry(record.TrashKey(record.TrashOwned, uint64(record.ShareOf(uid))), past, limit)
}

// namesByExpiry reads an index whose keys have an expiry and a cookie after the prefix.
func (v clusterView) namesByExpiry(prefix []byte, past TrashedName, limit int) (list []TrashedName, err error) {
	from := record.After(append(prefix[:len(prefix):len(prefix)], record.DueKey(past.Due, past.Cookie)[2:]...))
	err = record.Scan(v.r, from, record.PrefixEnd(prefix), func(key, value []byte) (bool, error) {
		var in record.TrashDir
		due, err1 := record.KeyNumber(key, len(prefix))
		cookie, err2 := record.KeyNumber(key, len(prefix)+8)
		err := cmp.Or(err1, err2, record.Decode(value, &in))
		list = append(list, TrashedName{command.TrashedName{Dir: in.Dir, Cookie: fs.Cookie(cookie)}, due})
		return len(list) < limit, err
	})
	return list, err
}
