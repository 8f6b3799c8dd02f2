package record

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// historyKinds are the kinds of records that a snapshot keeps: those of the tree.
const historyKinds = string(KeyXattr) + string(KeyCookie) + string(KeyInode) + string(KeyName) +
	string(KeyParent) + string(KeyExtent)

func InHistory(key []byte) bool { return bytes.IndexByte([]byte(historyKinds), key[0]) >= 0 }

// eraMark begins a value with an era. The era of a value is the newest snapshot that existed when the
// value was written. It follows the mark, and then comes the value itself. A value without a mark has
// era 0: there was no snapshot. No record has a format version that looks like the mark.
const eraMark = 0xff

func SplitEra(value []byte) (era fs.SnapshotID, plain []byte) {
	if len(value) == 0 || value[0] != eraMark {
		return 0, value
	}
	n, length := binary.Uvarint(value[1:])
	if length <= 0 || n > math.MaxUint32 {
		return 0, value // decode refuses the mark as an unknown format version
	}
	return fs.SnapshotID(n), value[1+length:]
}

func WithEra(era fs.SnapshotID, plain []byte) []byte {
	if era == 0 {
		return plain
	}
	value := binary.AppendUvarint(append(make([]byte, 0, len(plain)+4), eraMark), uint64(era))
	return append(value, plain...)
}

// PlainValue returns a copy of a value without its era.
func PlainValue(value []byte) []byte {
	_, plain := SplitEra(value)
	return bytes.Clone(plain)
}

// Snapshot is a snapshot. After its removal the record stays until its history is deleted.
type Snapshot struct {
	Name    string
	Time    fs.Time
	Removed bool
	Origin  fs.SnapshotOrigin // empty: it was not recorded
	By      string
}

func (r *Snapshot) wire(c *wire.Coder) {
	c.String(&r.Name)
	wire.Int(c, &r.Time)
	c.Bool(&r.Removed)
	wire.Required(c, 1, (*string)(&r.Origin), (*wire.Coder).String)
	wire.Required(c, 2, &r.By, (*wire.Coder).String)
}

// MadeBy returns the origin of the snapshot, whether it was recorded or not.
func (r *Snapshot) MadeBy() fs.SnapshotOrigin {
	if r.Origin == "" {
		return fs.OriginByName(r.Name, r.Time)
	}
	return r.Origin
}

func (r *Snapshot) IsAutomatic() bool { return r.MadeBy().Automatic() }

type NumberedSnapshot struct {
	ID fs.SnapshotID
	Snapshot
}

// Snapshots returns the snapshots from a number on, oldest first, with those that are being removed.
func Snapshots(r Reader, from fs.SnapshotID) (list []NumberedSnapshot, err error) {
	err = Scan(r, SnapshotKey(from), PrefixEnd([]byte{KeySnapshot}), func(key, value []byte) (bool, error) {
		number, err := KeyNumber(key, 1)
		if err != nil {
			return false, err
		}
		s := NumberedSnapshot{ID: fs.SnapshotID(number)}
		err = Decode(value, &s.Snapshot)
		list = append(list, s)
		return true, err
	})
	return list, err
}

// Schedule says how many automatic snapshots are kept. Without this record, it is
// fs.DefaultSnapshotSchedule.
type Schedule struct{ fs.SnapshotSchedule }

func (r *Schedule) wire(c *wire.Coder) { command.WireSnapshotSchedule(c, &r.SnapshotSchedule) }

// Expiries lists the last automatic snapshots that the cluster has removed, in that order.
type Expiries struct{ List []fs.ExpiredSnapshot }

func (r *Expiries) wire(c *wire.Coder) { wire.Slice(c, &r.List, command.WireExpiredSnapshot) }

// Add appends an entry. Early and regular removals are bounded separately, so that the regular ones
// of every hour do not hide an early one.
func (r *Expiries) Add(e fs.ExpiredSnapshot) {
	r.List = append(r.List, e)
	alike := 0
	for i := len(r.List) - 1; i >= 0; i-- {
		if r.List[i].Early != e.Early {
			continue
		}
		if alike++; alike > fs.ExpiredMax {
			r.List = slices.Delete(r.List, i, i+1)
		}
	}
}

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
