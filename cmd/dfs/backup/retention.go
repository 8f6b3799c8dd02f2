package backup

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// Retention says which backups are kept, like the options --keep-… of restic-forget(1). Last counts
// the newest backups. Daily keeps the newest complete backup of each of so many days that have one,
// and so on. A rule that finds too few periods also keeps the oldest complete backup. Periods are
// those of the calendar in UTC, and weeks begin on Monday.
//
// A backup stays if any rule keeps it. The newest one and the newest complete one always stay.
type Retention struct{ Last, Hourly, Daily, Weekly, Monthly, Yearly int }

// Unlimited is a count of a Retention that is never reached.
const Unlimited = math.MaxInt

// keepRule keeps one backup in each of count periods.
type keepRule struct {
	flag   string
	count  int
	period func(time.Time) string
}

func (k Retention) calendarRules() []keepRule {
	by := func(layout string) func(time.Time) string {
		return func(t time.Time) string { return t.Format(layout) }
	}
	return []keepRule{
		{"--keep-hourly", k.Hourly, by("2006-01-02 15")},
		{"--keep-daily", k.Daily, by("2006-01-02")},
		{"--keep-weekly", k.Weekly, func(t time.Time) string { return fmt.Sprint(t.ISOWeek()) }},
		{"--keep-monthly", k.Monthly, by("2006-01")},
		{"--keep-yearly", k.Yearly, by("2006")},
	}
}

func (k Retention) usesCalendar() bool { return k != Retention{Last: k.Last} }

// lowers reports whether k has a lower count than before, and so may delete more in the long run.
func (k Retention) lowers(before Retention) bool {
	atLeast := func(a, b keepRule) bool { return a.count >= b.count }
	return k.Last != Unlimited &&
		(max(k.Last, 1) < before.Last || !slices.EqualFunc(k.calendarRules(), before.calendarRules(), atLeast))
}

// String returns the flags of "dfs backup" that ask for k.
func (k Retention) String() string {
	var flags []string
	for _, r := range slices.Insert(k.calendarRules(), 0, keepRule{flag: "--keep", count: k.Last}) {
		if r.count == Unlimited {
			flags = append(flags, r.flag+" unlimited")
		} else if r.count > 0 {
			flags = append(flags, fmt.Sprint(r.flag, " ", r.count))
		}
	}
	return strings.Join(flags, " ")
}

// split divides backups into those that stay and those to delete. All lists begin with the oldest.
func (k Retention) split(all []Backup, p pauses) (kept, old []Backup) {
	complete := slices.DeleteFunc(slices.Clone(all), func(b Backup) bool { return b.Incomplete })
	inOrder, ahead := splitByDates(complete)
	chosen := slices.Concat(newestOf(all, max(1, k.Last)), newestOf(complete, 1))
	for _, r := range k.calendarRules() {
		// Neither group displaces the other. Earlier versions did not store Made, so many backups may be
		// dated in one hour of the future. Their periods are unknown, so they also count one by one.
		chosen = slices.Concat(chosen, r.choose(inOrder, p), r.choose(ahead, p), newestOf(ahead, r.count))
	}
	stays := map[Backup]bool{}
	for _, b := range chosen {
		stays[b] = true
	}
	for _, b := range all {
		if stays[b] {
			kept = append(kept, b)
		} else {
			old = append(old, b)
		}
	}
	return kept, old
}

func (r keepRule) choose(all []Backup, p pauses) []Backup {
	var candidates []Backup
	for i, b := range all {
		if i == 0 || i == len(all)-1 || r.period(b.Date()) != r.period(all[i+1].Date()) {
			candidates = append(candidates, b)
		}
	}
	if r.count > 0 && r.count < len(candidates) && p.follow(newestOf(candidates, r.count+1)) {
		return newestOf(candidates, r.count+1)
	}
	return newestOf(candidates, r.count)
}

func newestOf(all []Backup, n int) []Backup { return all[len(all)-min(max(n, 0), len(all)):] }
