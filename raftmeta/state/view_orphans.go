package state

import (
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// Orphans returns at most limit orphans with numbers above past.
func (v clusterView) Orphans(past fs.Ino, limit int) ([]fs.Ino, error) {
	var list []fs.Ino
	if limit < 1 {
		return nil, fmt.Errorf("list %d orphans: %w", limit, fs.ErrInvalid)
	}
	err := record.Each(v.r, record.KeyOrphan, record.OrphanKey(past), func(key, _ []byte) (bool, error) {
		ino, err := record.KeyNumber(key, 1)
		list = append(list, fs.Ino(ino))
		return len(list) < limit, err
	})
	return list, err
}

// Reapable reports whether Reap would delete an inode. The inode must be an orphan. A directory must
// also be empty, and no other orphan may still name it as its last parent.
func (v clusterView) Reapable(ino fs.Ino) (bool, error) {
	i, err := record.ReadInode(v.r, ino)
	return i != nil && i.Nlink == 0 && i.OrphanCount == 0 && i.Entries == 0, err
}

// WithOrphansBelow returns some orphans and all orphans that lie below them, sorted. It searches the
// first limit orphans.
func (v clusterView) WithOrphansBelow(some []fs.Ino, limit int) ([]fs.Ino, error) {
	all, err := v.Orphans(0, limit)
	if err != nil {
		return nil, err
	}
	in := map[fs.Ino][]fs.Ino{}
	for _, ino := range all {
		i, err := record.FindInode(v.r, ino)
		if err != nil {
			return nil, err
		}
		in[i.ParentDir] = append(in[i.ParentDir], ino)
	}
	found := slices.Clone(some)
	for k := 0; k < len(found); k++ {
		found = append(found, in[found[k]]...)
		delete(in, found[k])
	}
	slices.Sort(found)
	return slices.Compact(found), nil
}

// FreeingTails reports whether command.FreeTail has work to do.
func (v clusterView) FreeingTails() (bool, error) {
	ino, err := record.FirstTail(v.r)
	return ino != 0, err
}
