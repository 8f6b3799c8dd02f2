package backup

import (
	"cmp"
	"slices"
	"time"
)

// weekendMax is the longest time between two backups that is never unusual.
const weekendMax = 4 * 24 * time.Hour

// pauses remembers the unusually long times between the backups of a place. If one machine runs the
// cluster and the backups, nothing tells such a pause from a jump of its clock. A jump cuts a period
// of the calendar in two, so the rules do not count the backup before a pause.
type pauses struct {
	// Interval is the time between the two newest backups. Their list does not show it after pruning.
	Interval time.Duration `json:",omitempty"`
	// BeforePause names the backups that a pause follows, in their order.
	BeforePause []string `json:",omitempty"`
}

// after returns the pauses of a place with the earlier backups and the next one.
func (p pauses) after(earlier []Backup, next Backup) pauses {
	if len(earlier) == 0 {
		return pauses{}
	}
	last := earlier[len(earlier)-1]
	usual := cmp.Or(p.Interval, last.Date().Sub(newestOf(earlier, 2)[0].Date()))
	now := pauses{Interval: next.Date().Sub(last.Date())}
	isPause := now.Interval > weekendMax && now.Interval/2 > min(usual, pauseMax/2)
	for _, b := range earlier {
		if p.follow(b) || b == last && isPause {
			now.BeforePause = append(now.BeforePause, b.Name)
		}
	}
	return now
}

// follow reports whether a pause follows a backup.
func (p pauses) follow(b Backup) bool {
	_, found := slices.BinarySearch(p.BeforePause, b.Name)
	return found
}
