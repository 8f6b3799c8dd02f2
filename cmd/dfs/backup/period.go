package backup

import (
	"slices"
	"time"
)

const (
	dayLength = 24 * time.Hour
	// periodDays is how many days with a backup show the period. They include a weekend.
	periodDays = 8
)

// usualPeriod returns the time between the newest backups in whole days, or 0 if all were made on
// one day. That is the lower median, so that an outage does not count, but at least a pause as short
// as a weekend, which may come again. all is the list before the last backup has deleted any.
func (k Retention) usualPeriod(all []Backup) time.Duration {
	// Between older backups, the rules have deleted others.
	days := daysOf(newestOf(all, min(max(k.Last, 1), len(all))+1))
	if len(days) < k.Daily {
		days = daysOf(all)
		days = days[max(0, len(days)-k.Daily):]
	}
	var gaps []time.Duration
	for i := max(1, len(days)-periodDays+1); i < len(days); i++ {
		gaps = append(gaps, days[i].Sub(days[i-1]))
	}
	slices.Sort(gaps)
	period := time.Duration(0)
	for i, gap := range gaps {
		if i <= (len(gaps)-1)/2 || gap <= weekendMax {
			period = gap
		}
	}
	return period
}

// daysOf returns the days that have a backup, in order.
func daysOf(all []Backup) (days []time.Time) {
	for _, b := range all {
		days = append(days, b.Date().Truncate(dayLength))
	}
	slices.SortFunc(days, time.Time.Compare)
	return slices.CompactFunc(days, time.Time.Equal)
}
