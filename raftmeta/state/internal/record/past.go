package record

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"slices"

	"dfs/fs"
)

// past is the tree as it was in a snapshot. Records that do not belong to the tree are the present ones.
//
// The state machine counts the records that it scans in a snapshot, and refuses a command with too
// many. So the order and the ranges of the reads must not change for states without an indexed
// snapshot.
type past struct {
	now      Reader
	snapshot fs.SnapshotID
	later    []fs.SnapshotID // this snapshot and all later ones, oldest first, as far as they are not indexed
	indexed  bool            // further ones are
}

// seen returns a value if the snapshot has it, and nil if it was written later.
func (p *past) seen(value []byte) []byte {
	if era, _ := SplitEra(value); era >= p.snapshot {
		return nil
	}
	return value
}

// Get implements [Reader]. The first value that was replaced after the snapshot is the one that the
// snapshot has, unless it was written after the snapshot, too: then the key did not exist.
func (p *past) Get(key []byte) (value []byte, err error) {
	if !InHistory(key) {
		return p.now.Get(key)
	}
	if p.indexed {
		if value, err := (presentOf{p}).Get(key); err != nil || value != nil {
			return value, err
		}
	}
	for _, id := range p.later {
		if value, err := p.now.Get(HistoryKey(id, key)); err != nil || value != nil {
			return p.seen(value), err
		}
	}
	if !p.indexed {
		return presentOf{p}.Get(key)
	}
	from, to := HolderKey(key, p.snapshot), PrefixEnd(HoldersKey(InodePrefix(key)))
	_, err = scanHolders(p.now, from, to, p.snapshot, math.MaxInt, func(holder fs.SnapshotID) (more bool, err error) {
		value, err = p.now.Get(HistoryKey(holder, key))
		return value == nil, err
	})
	return p.seen(value), err
}

// Scan implements [Reader]. It goes through the keys in windows, and overlays the present values of each
// window with those in the history.
func (p *past) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	if !InHistory(from) {
		return p.now.Scan(from, to, fn)
	}
	limit := windowMax
	if p.indexed {
		limit = windowMin
	}
	for more := true; more && bytes.Compare(from, to) < 0; limit = min(windowGrowth*limit, windowMax) {
		holders, end, err := p.holders(from, to)
		if err != nil {
			return err
		}
		window := NewOverlay(presentOf{p})
		for _, id := range holders {
			left := limit
			err := p.now.Scan(HistoryKey(id, from), HistoryKey(id, end), func(history, value []byte) bool {
				key := bytes.Clone(history[9:])
				if left--; left < 0 {
					end = key
					return false
				}
				if _, ok := window.tree.Get(Item{Key: key}); !ok {
					window.tree.ReplaceOrInsert(Item{Key: key, Value: bytes.Clone(p.seen(value)), Gone: p.seen(value) == nil})
				}
				return true
			})
			if err != nil {
				return err
			}
		}
		err = window.Scan(from, end, func(key, value []byte) bool {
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

// A window has a bounded number of records of the history of each snapshot. The first windows of a
// Scan are small, because most callers want only a few records of a long range.
const (
	windowMin    = 4
	windowGrowth = 4
	windowMax    = 1024
)

// holders returns the snapshots, oldest first, whose histories may have values of this one in
// [from, end). end is to, or an earlier key if many inodes have changed.
func (p *past) holders(from, to []byte) (ids []fs.SnapshotID, end []byte, err error) {
	if !p.indexed {
		return p.later, to, nil
	}
	first, last := HoldersKey(from), HoldersKey(to)
	if len(from) >= inodePrefixLen {
		first = HolderKey(from, p.snapshot)
	}
	if len(to) > inodePrefixLen {
		last = PrefixEnd(HoldersKey(InodePrefix(to)))
	}
	found := map[fs.SnapshotID]bool{}
	end, err = scanHolders(p.now, first, last, p.snapshot, windowMax, func(holder fs.SnapshotID) (bool, error) {
		found[holder] = true
		return true, nil
	})
	if end == nil {
		end = to
	}
	return slices.Concat(p.later, slices.Sorted(maps.Keys(found))), end, err
}

// PastOf reads the tree of the first snapshot in a list. The later snapshots must follow it. The
// list may end with the first indexed snapshot, unless the first snapshot is removed.
func PastOf(now Reader, list []NumberedSnapshot) Reader {
	p := &past{now: now, snapshot: list[0].ID}
	for _, s := range list {
		// Values that were written after the removal have a lower era, so the present must come
		// last then.
		p.indexed = s.Indexed && !list[0].Removed
		if p.indexed {
			break
		}
		p.later = append(p.later, s.ID)
	}
	return p
}

// OpenSnapshot reads the tree of the snapshot in a slot. ErrNotExist: there is no such snapshot.
func OpenSnapshot(now Reader, s fs.SnapshotID) (Reader, error) {
	if s == fs.Trash {
		return openTrash(now)
	}
	for from := s; ; {
		list, err := snapshotsUntil(now, from, func(list []NumberedSnapshot) bool {
			return list[0].ID.Slot() != s.Slot() || list[len(list)-1].Indexed
		})
		if err != nil {
			return nil, err
		}
		if len(list) == 0 || list[0].ID.Slot() == s.Slot() {
			return openInList(now, s, list)
		}
		// The next number with this slot.
		if from = list[0].ID + (s - list[0].ID).Slot(); from < list[0].ID {
			return openInList(now, s, nil)
		}
	}
}

// OpenSnapshotAfterAll is OpenSnapshot for the state machine below LevelHistoryIndex. It scans all
// snapshots from the slot's number on; see past.
func OpenSnapshotAfterAll(now Reader, s fs.SnapshotID) (Reader, error) {
	if s == fs.Trash {
		return openTrash(now)
	}
	list, err := Snapshots(now, s)
	if err != nil {
		return nil, err
	}
	return openInList(now, s, list)
}

func openInList(now Reader, s fs.SnapshotID, list []NumberedSnapshot) (Reader, error) {
	n := slices.IndexFunc(list, func(one NumberedSnapshot) bool { return one.ID.Slot() == s.Slot() })
	if n < 0 || list[n].Removed {
		return nil, fmt.Errorf("snapshot %d: %w", s, fs.ErrNotExist)
	}
	return PastOf(now, list[n:]), nil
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

// IsTemporary reports whether the snapshot in a slot comes from fs.HoldSnapshot.
func IsTemporary(now Reader, slot fs.SnapshotID) (bool, error) {
	list, err := Snapshots(now, 0)
	return slices.ContainsFunc(list, func(s NumberedSnapshot) bool {
		return s.ID.Slot() == slot && !s.Removed && s.Origin == fs.OriginTemporary
	}), err
}
