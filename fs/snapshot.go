package fs

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// SnapshotsMax bounds how many snapshots there are at a time.
const SnapshotsMax = 1024

// Snapshot is the whole tree as it was at one moment.
type Snapshot struct {
	ID   SnapshotID
	Name string // unique
	Time Time   // when it was made
	// Bytes of files that only this snapshot has. Its removal would free about that much, times the number
	// of replicas.
	Bytes  uint64
	Origin SnapshotOrigin // empty from nodes of older versions
	By     string         // the name in the certificate of the caller that made it; empty: unknown
	// Held says that an operator has put a hold on it. Nothing removes it until the hold is released.
	Held bool `json:",omitempty"`
}

type withoutSnapshotSizes struct{}

// WithoutSnapshotSizes returns a context for calls that need neither Snapshot.Bytes nor
// BlobOrigin.SnapshotBytes. To count these, a node reads all extents that only snapshots have.
func WithoutSnapshotSizes(ctx context.Context) context.Context {
	return context.WithValue(ctx, withoutSnapshotSizes{}, true)
}

// WantsSnapshotSizes returns false for a context from WithoutSnapshotSizes.
func WantsSnapshotSizes(ctx context.Context) bool { return ctx.Value(withoutSnapshotSizes{}) == nil }

// SnapshotOrigin says who has made a snapshot. The cluster removes only those that its schedule has
// made.
type SnapshotOrigin string

// The origins of snapshots.
const (
	OriginManual SnapshotOrigin = "manual" // a person or a program has asked for it
	OriginHourly SnapshotOrigin = "hourly"
	OriginDaily  SnapshotOrigin = "daily"
	// OriginTemporary is that of a HoldSnapshot. Lists of snapshots leave these out.
	OriginTemporary SnapshotOrigin = "temporary"
)

// Automatic reports whether the schedule has made the snapshot.
func (o SnapshotOrigin) Automatic() bool { return o == OriginHourly || o == OriginDaily }

// SnapshotTimeFormat is that of the time in the name of an automatic snapshot.
const SnapshotTimeFormat = "2006-01-02_15.04"

// OriginByName returns the origin of a snapshot from before origins were recorded. It is automatic
// only if it has the name that the schedule would have given it at that time, in some time zone.
func OriginByName(name string, made Time) SnapshotOrigin {
	const zoneMax = 15 * time.Hour
	prefix, rest, _ := strings.Cut(name, "-")
	named, err := time.Parse(SnapshotTimeFormat, rest)
	if o := SnapshotOrigin(prefix); o.Automatic() && err == nil && named.Sub(made.Std()).Abs() < zoneMax {
		return o
	}
	return OriginManual
}

// SnapshotsStatus describes the snapshots in Status.
type SnapshotsStatus struct {
	Manual, Automatic int
	Held              int    `json:",omitempty"` // of both kinds
	Bytes             uint64 // of BlobsStatus.LiveBytes, mapped only by snapshots
	// Expired lists the last automatic snapshots that the cluster has removed, in that order: up to
	// ExpiredMax that were removed early, and as many others.
	Expired []ExpiredSnapshot
}

// ExpiredMax bounds SnapshotsStatus.Expired.
const ExpiredMax = 32

// ExpiredSnapshot is an automatic snapshot that the cluster has removed.
type ExpiredSnapshot struct {
	Name   string
	Time   Time   // when it was removed
	Reason string // a clause that can follow "because"
	Early  bool   // it was removed to free space, although the schedule would have kept it
}

// SnapshotSchedule says how many automatic snapshots are kept. One is made every hour or day, and the
// oldest one is removed. While the cluster is nearly full, they are removed earlier.
type SnapshotSchedule struct{ Hourly, Daily int }

// DefaultSnapshotSchedule applies until another schedule is set.
var DefaultSnapshotSchedule = SnapshotSchedule{Hourly: 24, Daily: 7}

// The names of automatic snapshots begin with these, and end with the time.
const (
	HourlySnapshot = "hourly-"
	DailySnapshot  = "daily-"
)

// SnapshotChange is a difference between two snapshots, or between a snapshot and the present.
type SnapshotChange struct {
	Kind DiffKind
	Type FileType
	Path string // from the root; in the later one, if the directory was renamed
}

// DiffKind says how a name differs. DiffChanged: it has another content, other attributes, or is another file.
type DiffKind byte

// The values are what commands print.
const (
	DiffAdded   DiffKind = '+'
	DiffRemoved DiffKind = '-'
	DiffChanged DiffKind = 'M'
)

// DiffPosition is a position in a list of changes; the zero value is the beginning.
type DiffPosition struct {
	Dir  Ino
	Name string
}

// Snapshots makes, lists and removes snapshots.
type Snapshots interface {
	// CreateSnapshot makes a snapshot of the whole tree. It contains everything that programs on any mount
	// have written before the call. ErrExist: the name is in use. ErrTooLarge: there are SnapshotsMax
	// already. ErrNotSupported: a node still runs an older version of dfs. now is the present time. A
	// call with the same name and time may be repeated.
	CreateSnapshot(ctx context.Context, name string, now Time) error
	// RemoveSnapshot removes a snapshot. The space is freed in the background. ErrNotExist: there is none
	// of this name. ErrBusy: it is held.
	RemoveSnapshot(ctx context.Context, name string) error
	// Snapshots lists the snapshots, oldest first, and returns the schedule.
	Snapshots(ctx context.Context) ([]Snapshot, SnapshotSchedule, error)
	// SnapshotDiff lists what differs between two snapshots, from a position on. It also returns the position
	// at which to go on, which is zero at the end. to is "" for the present. What was added or removed with
	// a directory is not listed. ErrNotExist: there is no such snapshot. ErrInvalid: to is the older one.
	SnapshotDiff(ctx context.Context, from, to string, at DiffPosition) ([]SnapshotChange, DiffPosition, error)
	// ScheduleSnapshots sets the schedule. ErrInvalid: a number is negative, or they are more than
	// SnapshotsMax/2 together.
	ScheduleSnapshots(ctx context.Context, s SnapshotSchedule) error
}

// TemporarySnapshotsMax bounds how many of the snapshots at a time come from HoldSnapshot.
const TemporarySnapshotsMax = 256

// HoldSnapshot is the Op that makes a snapshot for a stage, and returns its Slot in Result.N. A
// stage is a directory without a name: a Create with Near and Pin makes one. It can have entries,
// and when no session has it pinned, the leader deletes it, with its content and this snapshot.
//
// The snapshot has everything that programs on any mount have written before the commit. It must be
// the first operation of its transaction for that. ErrInvalid: Ino is no stage. ErrExist: it has a
// snapshot. ErrBusy: there are TemporarySnapshotsMax. ErrTooLarge: there are SnapshotsMax, or, below
// feature level 15, half of all slots have been used.
type HoldSnapshot struct {
	Ino  Ino
	Time Time
}

func (o *HoldSnapshot) Effects() Effects { return Effects{Reads: []Ino{o.Ino}, Adds: AddsRecords} }
func (o *HoldSnapshot) Describe() string { return fmt.Sprintf("hold a snapshot for %d", o.Ino) }
func (*HoldSnapshot) isOp()              {}
