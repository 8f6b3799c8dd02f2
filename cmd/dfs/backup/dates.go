package backup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	// madeInfix joins a backup's name and its Made, in the name of a file beside the dump.
	madeInfix = ".made-"
	// pauseMax is the longest plausible time between two backups.
	pauseMax = 400 * 24 * time.Hour
)

var errDateInDoubt = errors.New("the rules go by the calendar, and the date is in doubt")

// Date returns when the backup was made, by the clocks of that time.
func (b *Backup) Date() time.Time {
	t, _ := time.Parse(nameFormat, cmp.Or(b.Made, b.Name)) // Backups has checked both
	return t
}

// nextBackup names a backup whose dump begins now. The name is greater than all others, even if the
// clock went back. clusterAhead is that of CreateConfig.
func nextBackup(all []Backup, now time.Time, clusterAhead time.Duration) Backup {
	var newest Backup
	if len(all) > 0 {
		newest = all[len(all)-1]
	}
	if clusterAhead.Abs() > clockSkewMax {
		// The earlier clock does less harm if it is wrong: later names need not continue from it.
		if now = now.Add(min(clusterAhead, 0)); now.Before(newest.Date().Add(-clockSkewMax)) {
			now = now.Add(clusterAhead.Abs())
		}
	}
	switch next := newest.Time().Add(time.Millisecond); {
	case next.Sub(now) > clockSkewMax:
		return Backup{Name: NameAt(next), Made: NameAt(now)}
	case next.After(now):
		return Backup{Name: NameAt(next)}
	}
	return Backup{Name: NameAt(now)}
}

// doubtDate returns why the date of the new backup may be wrong, or nil.
func (c *creation) doubtDate() error {
	if c.ClusterAhead.Abs() > clockSkewMax {
		now := time.Now().UTC()
		return fmt.Errorf("the clock of this machine says %s, and that of the cluster %s (UTC); set the wrong one",
			now.Format(time.DateTime), now.Add(c.ClusterAhead).Format(time.DateTime))
	}
	if len(c.earlier) == 0 {
		return nil
	}
	before := c.earlier[len(c.earlier)-1].Date()
	if pause := c.next.Date().Sub(before); pause < -clockSkewMax || pause > pauseMax {
		return fmt.Errorf("the clock says %s, but the backup before this one is dated %s (UTC); check the clock",
			c.next.Date().Format(time.DateTime), before.Format(time.DateTime))
	}
	return nil
}

// splitByDates sets apart the backups that are dated after a later backup, or after the present. Either
// of the two clocks may have been wrong.
func splitByDates(all []Backup) (inOrder, ahead []Backup) {
	bound := time.Now().Add(clockSkewMax)
	for _, b := range slices.Backward(all) {
		if b.Date().After(bound) {
			ahead = append(ahead, b)
		} else {
			inOrder, bound = append(inOrder, b), b.Date()
		}
	}
	slices.Reverse(inOrder)
	slices.Reverse(ahead)
	return inOrder, ahead
}
