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
}

// IsOverdue reports whether a scheduled backup is late by half a period and ten minutes. A Time that is
// so far in the future also counts, because it would hide a delay.
func (b *BackupStatus) IsOverdue(now Time) bool {
	return b.Every > 0 && time.Duration(now-b.Time).Abs()-b.Every > b.Every/2+10*time.Minute
}
