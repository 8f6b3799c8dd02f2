package record

import (
	"bytes"
	"fmt"
	"slices"

	"dfs/fs"
)

// past is the tree as it was in a snapshot. Records that do not belong to the tree are the present ones.
type past struct {
	now      Reader
	snapshot fs.SnapshotID
	later    []fs.SnapshotID // this snapshot and all later ones, oldest first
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
func (p *past) Get(key []byte) ([]byte, error) {
	if !InHistory(key) {
		return p.now.Get(key)
	}
	for _, id := range p.later {
		if value, err := p.now.Get(HistoryKey(id, key)); err != nil || value != nil {
			return p.seen(value), err
		}
	}
	value, err := p.now.Get(key)
	return p.seen(value), err
}

// Scan implements [Reader]. It goes through the keys in windows, and overlays the present values of each
// window with those in the history.
func (p *past) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	if !InHistory(from) {
		return p.now.Scan(from, to, fn)
	}
	for more := true; more && bytes.Compare(from, to) < 0; {
		end := to
		window := NewOverlay(presentOf{p})
		for _, id := range p.later {
			left := windowMax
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

// windowMax bounds how many records of the history of one snapshot a Scan holds in memory at once.
const windowMax = 1024

// PastOf reads the tree of the oldest one of these snapshots. The list must contain all later ones.
func PastOf(now Reader, list []NumberedSnapshot) Reader {
	p := &past{now: now, snapshot: list[0].ID}
	for _, s := range list {
		p.later = append(p.later, s.ID)
	}
	return p
}

// OpenSnapshot reads the tree of the snapshot in a slot. ErrNotExist: there is no such snapshot.
func OpenSnapshot(now Reader, s fs.SnapshotID) (Reader, error) {
	if s == fs.Trash {
		return openTrash(now)
	}
	list, err := Snapshots(now, s)
	if err != nil {
		return nil, err
	}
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
