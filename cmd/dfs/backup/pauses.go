package backup

import (
	"cmp"
	"time"
)

// weekendMax is the longest time between two backups that is never unusual.
const weekendMax = 4 * 24 * time.Hour

// pauses remembers the last unusually long time between the backups of a place. If one machine runs the
// cluster and the backups, nothing tells such a pause from a jump of its clock. A jump ends a period of
// the calendar early, so a rule whose periods have a pause keeps one more backup.
type pauses struct {
	// Interval is the time between the two newest backups. Their list does not show it after pruning.
	Interval time.Duration `json:",omitempty"`
	// BeforePause names the backup that the last pause has followed. It may have been deleted.
	BeforePause string `json:",omitempty"`
}

// after returns the pauses of a place with the earlier backups and the next one.
func (p pauses) after(earlier []Backup, next Backup) pauses {
	if len(earlier) == 0 {
		return pauses{}
	}
	last := earlier[len(earlier)-1]
	usual := cmp.Or(p.Interval, last.Date().Sub(newestOf(earlier, 2)[0].Date()))
	if p.Interval = next.Date().Sub(last.Date()); p.Interval > weekendMax && p.Interval/2 > usual {
		p.BeforePause = last.Name
	}
	return p
}

// follow takes the last backups of several periods, and reports whether a pause began after the first of
// these periods. The dates show a very long pause, also if the stored rules are lost.
func (p pauses) follow(backups []Backup) bool {
	for i := 2; i < len(backups); i++ {
		if backups[i].Date().Sub(backups[i-1].Date()) > pauseMax {
			return true
		}
	}
	return p.BeforePause > backups[0].Name
}
