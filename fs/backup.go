package fs

import "time"

// BackupPlacesMax bounds Status.Backups.
const BackupPlacesMax = 16

// BackupStatus is what "dfs backup" has told the cluster about one place.
type BackupStatus struct {
	Place    string
	Every    time.Duration // the period of its schedule; 0: it has none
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

// IsOverdue reports whether a scheduled backup is late by half a period and ten minutes. A Time that is
// so far in the future also counts, because it would hide a delay.
func (b *BackupStatus) IsOverdue(now Time) bool {
	return b.Every > 0 && time.Duration(now-b.Time).Abs()-b.Every > b.Every/2+10*time.Minute
}
