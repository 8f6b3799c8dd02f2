package record

import (
	"bytes"
	"encoding/binary"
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
	Held    bool // never together with Removed
	Indexed bool // its history has an index, and so have those of all later snapshots

	// Anchored says that its extents from the era AnchoredFrom on stay in their blobs; see
	// command.AnchorSnapshot.
	Anchored     bool
	AnchoredFrom fs.SnapshotID
}

func (r *Snapshot) wire(c *wire.Coder) {
	c.String(&r.Name)
	wire.Int(c, &r.Time)
	c.Bool(&r.Removed)
	wire.Required(c, 1, (*string)(&r.Origin), (*wire.Coder).String)
	wire.Required(c, 2, &r.By, (*wire.Coder).String)
	wire.Required(c, 3, &r.Held, (*wire.Coder).Bool)
	wire.Required(c, 4, &r.Indexed, (*wire.Coder).Bool)
	wire.Required(c, 5, &r.Anchored, (*wire.Coder).Bool)
	wire.Required(c, 6, &r.AnchoredFrom, wire.Uint)
}

// MadeBy returns the origin of the snapshot, whether it was recorded or not.
func (r *Snapshot) MadeBy() fs.SnapshotOrigin {
	if r.Origin == "" {
		return fs.OriginByName(r.Name, r.Time)
	}
	return r.Origin
}

func (r *Snapshot) IsAutomatic() bool { return r.MadeBy().Automatic() }

// GivesWay reports whether the cluster may remove the snapshot to free space.
func (r *Snapshot) GivesWay() bool { return r.IsAutomatic() && !r.Held }

type NumberedSnapshot struct {
	ID fs.SnapshotID
	Snapshot
}

// Snapshots returns the snapshots from a number on, oldest first, with those that are being removed.
func Snapshots(r Reader, from fs.SnapshotID) ([]NumberedSnapshot, error) {
	return snapshotsUntil(r, from, func([]NumberedSnapshot) bool { return false })
}

func snapshotsUntil(r Reader, from fs.SnapshotID, isEnough func([]NumberedSnapshot) bool) (list []NumberedSnapshot, err error) {
	err = Scan(r, SnapshotKey(from), PrefixEnd([]byte{KeySnapshot}), func(key, value []byte) (bool, error) {
		number, err := KeyNumber(key, 1)
		if err != nil {
			return false, err
		}
		s := NumberedSnapshot{ID: fs.SnapshotID(number)}
		err = Decode(value, &s.Snapshot)
		list = append(list, s)
		return !isEnough(list), err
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
