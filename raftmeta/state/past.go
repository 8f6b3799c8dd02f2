package state

import (
	"bytes"
	"errors"
	"fmt"

	"dfs/fs"
)

// past is the tree as it was in a snapshot. Records that do not belong to the tree are the present ones.
type past struct {
	now      Reader
	snapshot fs.SnapshotID
	later    []fs.SnapshotID // this snapshot and all later ones, oldest first
}

// windowMax bounds how many records of the history of one snapshot a Scan holds in memory at once.
const windowMax = 1024

// inPast returns a View of the oldest one of these snapshots. The list must contain all later ones.
func inPast(now Reader, list []numberedSnapshot) View {
	p := &past{now: now, snapshot: list[0].id}
	for _, s := range list {
		p.later = append(p.later, s.id)
	}
	return View{r: p, snapshot: list[0].id}
}

func inHistory(key []byte) bool { return bytes.IndexByte([]byte(historyKinds), key[0]) >= 0 }

// seen returns a value if the snapshot has it, and nil if it was written later.
func (p *past) seen(value []byte) []byte {
	if era, _ := splitEra(value); era >= p.snapshot {
		return nil
	}
	return value
}

// Get implements [Reader]. The first value that was replaced after the snapshot is the one that the
// snapshot has, unless it was written after the snapshot, too: then the key did not exist.
func (p *past) Get(key []byte) ([]byte, error) {
	if !inHistory(key) {
		return p.now.Get(key)
	}
	for _, id := range p.later {
		if value, err := p.now.Get(historyKey(id, key)); err != nil || value != nil {
			return p.seen(value), err
		}
	}
	value, err := p.now.Get(key)
	return p.seen(value), err
}

// Scan implements [Reader]. It goes through the keys in windows, and overlays the present values of each
// window with those in the history.
func (p *past) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	if !inHistory(from) {
		return p.now.Scan(from, to, fn)
	}
	for more := true; more && bytes.Compare(from, to) < 0; {
		end := to
		window := NewOverlay(presentOf{p})
		for _, id := range p.later {
			left := windowMax
			err := p.now.Scan(historyKey(id, from), historyKey(id, end), func(history, value []byte) bool {
				key := bytes.Clone(history[9:])
				if left--; left < 0 {
					end = key
					return false
				}
				if _, ok := window.tree.Get(item{key: key}); !ok {
					window.tree.ReplaceOrInsert(item{key: key, value: bytes.Clone(p.seen(value)), gone: p.seen(value) == nil})
				}
				return true
			})
			if err != nil {
				return err
			}
		}
		err := window.Scan(from, end, func(key, value []byte) bool {
			more = fn(key, value)
			return more
		})
		if err != nil {
			return err
		}
		from = end
	}
	return nil
}

// presentOf has the present values that are as old as the snapshot.
type presentOf struct{ *past }

func (p presentOf) Get(key []byte) ([]byte, error) {
	value, err := p.now.Get(key)
	return p.seen(value), err
}

func (p presentOf) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	return p.now.Scan(from, to, func(key, value []byte) bool { return p.seen(value) == nil || fn(key, value) })
}

// at returns the View in which an inode number can be read, and the inode's number there.
func (v View) at(ino fs.Ino) (View, fs.Ino, error) {
	s, ino := ino.Snapshot()
	if s == 0 {
		return v, ino, nil
	}
	list, err := snapshots(v.r, s)
	if err != nil {
		return v, 0, err
	}
	if len(list) == 0 || list[0].id != s || list[0].removed {
		return v, 0, fmt.Errorf("snapshot %d: %w", s, fs.ErrNotExist)
	}
	return inPast(v.r, list), ino, nil
}

// snapshotDir returns the attributes of the directory that lists the snapshots of dir, and that
// directory in each snapshot that has it.
func (b ScopedView) snapshotDir(dir fs.Ino) (fs.Attr, []fs.Dirent, error) {
	a, err := b.Getattr(dir)
	if err == nil && !a.IsDir() {
		err = fmt.Errorf("inode %d: %w", dir, fs.ErrNotDir)
	}
	if err != nil {
		return fs.Attr{}, nil, err
	}
	list, err := snapshots(b.v.r, 0)
	if err != nil {
		return fs.Attr{}, nil, err
	}
	var entries []fs.Dirent
	for n, s := range list {
		if s.removed {
			continue
		}
		then := ScopedView{inPast(b.v.r, list[n:]), b.s}
		old, err := then.Getattr(dir)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrAccess) {
			continue
		}
		if err != nil {
			return fs.Attr{}, nil, err
		}
		entries = append(entries, fs.Dirent{Name: s.name, Cookie: fs.FirstCookie + fs.Cookie(s.id), Attr: old})
	}
	a.Ino, a.Parent, a.Nlink, a.Mode = dir.In(fs.SnapshotList), dir, 2, a.Mode&^0o222
	return a, entries, nil
}

// mark makes attributes refer to the snapshot that they were read from.
func (v View) mark(a *fs.Attr) {
	if v.snapshot != 0 && a.Ino != 0 {
		a.Ino = a.Ino.In(v.snapshot)
		if a.Parent != 0 {
			a.Parent = a.Parent.In(v.snapshot)
		}
	}
}

// Snapshots returns the snapshots, oldest first. With sizes, it reads the history of all of them.
func (v View) Snapshots(sizes bool) ([]fs.Snapshot, error) {
	all, err := snapshots(v.r, 0)
	if err != nil {
		return nil, err
	}
	var list []fs.Snapshot
	older := fs.SnapshotID(0)
	for _, s := range all {
		if s.removed {
			continue
		}
		one := fs.Snapshot{ID: s.id, Name: s.name, Time: s.time, Origin: s.madeBy(), By: s.by}
		if sizes {
			if one.Bytes, err = v.ownBytes(s.id, older); err != nil {
				return nil, err
			}
		}
		list = append(list, one)
		older = s.id
	}
	return list, nil
}

// ownBytes returns the length of the extents that only one snapshot has. older is the snapshot before it.
func (v View) ownBytes(id, older fs.SnapshotID) (bytes uint64, err error) {
	from := historyKey(id, []byte{keyExtent})
	err = scan(v.r, from, prefixEnd(from), func(history, value []byte) (bool, error) {
		e, err := decodeExtent(history[9:], value)
		if era, _ := splitEra(value); era >= older {
			bytes += e.Len
		}
		return true, err
	})
	return bytes, err
}

// SnapshotSchedule returns how many automatic snapshots are kept.
func (v View) SnapshotSchedule() (fs.SnapshotSchedule, error) {
	s := schedule{fs.DefaultSnapshotSchedule}
	_, err := get(v.r, []byte(keySchedule), &s)
	return s.SnapshotSchedule, err
}

// ForgettingHistory reports whether a removed snapshot still has records.
func (v View) ForgettingHistory() (bool, error) {
	all, err := snapshots(v.r, 0)
	for _, s := range all {
		if s.removed {
			return true, err
		}
	}
	return false, err
}

// cloneFromSnapshot is clone for a source in a snapshot. It brings back a deleted file without a copy of
// its data.
func (c *change) cloneFromSnapshot(o *fs.Clone) (opResult, error) {
	v, ino, err := NewView(c.kv).at(o.Src)
	if errors.Is(err, fs.ErrNotExist) {
		return opResult{}, refuse(fs.ErrNotExist)
	}
	if err != nil {
		return opResult{}, err
	}
	src, err := readInode(v.r, ino)
	if err != nil {
		return opResult{}, err
	}
	if src == nil {
		return opResult{}, refuse(fs.ErrNotExist)
	}
	if err := checkRegular(src); err != nil {
		return opResult{}, err
	}
	return c.cloneFrom(v.r, src, o)
}
