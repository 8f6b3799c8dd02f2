package fs

import (
	"cmp"
	"strings"
	"time"
)

// BackupPlacesMax bounds Status.Backups.
const BackupPlacesMax = 16

// BackupPeriodDefault is how often a place with an unknown period is expected to get a backup.
const BackupPeriodDefault = 24 * time.Hour

// BackupStatus is what "dfs backup" has told the cluster about one place.
type BackupStatus struct {
	Place    string        // a path or a URL, after "HOST:" if the host is known
	Every    time.Duration // the period of its schedule, or the one that its backups show; 0: unknown
	Complete bool          // a complete backup was made
	// Time is when the last complete backup ended, or else when the schedule began, by the leader's clock.
	Time Time
	// CheckBackups is how many backups it takes until all stored data has been checked once, at the rate
	// of the last one. 0: unknown, or that backup has checked nothing.
	CheckBackups uint32 `json:",omitempty"`
}

// KnownPiecesBytesMax bounds PiecesRequest.Known.
const KnownPiecesBytesMax = 64 << 20

// PiecesRequest asks a node for the metadata of a backup, cut into pieces; see cmd/internal/pieces.
type PiecesRequest struct {
	Snapshot string // whose files are wanted; empty: the present ones
	Key      []byte // for the ids and the boundaries of the pieces
	Known    []byte // the sorted ids of the pieces whose content is not wanted
}

// IsAt reports whether the place has a path or URL, on any host.
func (b *BackupStatus) IsAt(location string) bool {
	return b.Place == location || strings.HasSuffix(b.Place, ":"+location)
}

// Period returns how often a backup is expected.
func (b *BackupStatus) Period() time.Duration { return cmp.Or(b.Every, BackupPeriodDefault) }

// IsOverdue reports whether the next backup is late by half a period and ten minutes. A Time that is
// so far in the future also counts, because it would hide a delay.
func (b *BackupStatus) IsOverdue(now Time) bool {
	return time.Duration(now-b.Time).Abs()-b.Period() > b.Period()/2+10*time.Minute
}
