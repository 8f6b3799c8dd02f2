package backup

import (
	"slices"
	"testing"
	"time"
)

func TestUsualPeriod_IsThatOfTheJobWhateverTheRulesHaveDeleted(t *testing.T) {
	const hour = time.Hour
	for name, job := range map[string]struct {
		gaps []time.Duration // between its runs, again and again
		keep Retention
		want time.Duration
	}{
		"hourly":               {[]time.Duration{hour}, keepDefault, oneDay},
		"nightly":              {[]time.Duration{oneDay}, keepDefault, oneDay},
		"nightly, few kept":    {[]time.Duration{oneDay}, Retention{Monthly: 12}, oneDay},
		"nightly, all kept":    {[]time.Duration{oneDay}, Retention{Last: Unlimited}, oneDay},
		"nightly with outages": {[]time.Duration{oneDay, oneDay, oneDay, oneDay, oneDay, 20 * oneDay}, keepDefault, oneDay},
		"on working days":      {[]time.Duration{oneDay, oneDay, oneDay, oneDay, 3 * oneDay}, keepDefault, 3 * oneDay},
		"twice on working days": {append(slices.Repeat([]time.Duration{hour, 23 * hour}, 4), hour, 71*hour),
			keepDefault, 3 * oneDay},
		"weekly":           {[]time.Duration{7 * oneDay}, keepDefault, 7 * oneDay},
		"weekly, one kept": {[]time.Duration{7 * oneDay}, Retention{Last: 1}, 7 * oneDay},
	} {
		var all []Backup
		at := time.Date(2001, 1, 1, 3, 0, 0, 0, time.UTC)
		for run := range 300 {
			all, at = append(all, Backup{Name: NameAt(at)}), at.Add(job.gaps[run%len(job.gaps)])
			if got := job.keep.usualPeriod(all); run == 0 && got != 0 || run > 50 && got != job.want {
				t.Fatalf("%s: %v at run %d", name, got, run)
			}
			all, _ = job.keep.split(all, pauses{})
		}
	}
}

func TestUsualPeriod_IgnoresAnOutageAfterTheSecondBackup(t *testing.T) {
	var all []Backup
	for _, day := range []int{1, 2, 32} {
		all = append(all, Backup{Name: NameAt(time.Date(2001, 1, day, 3, 0, 0, 0, time.UTC))})
	}
	if got := keepDefault.usualPeriod(all); got != oneDay {
		t.Errorf("the period is %v", got)
	}
}
