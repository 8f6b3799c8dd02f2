package backup

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/test/must"
)

// history is a place without data.
type history struct {
	rules
	left []Backup
}

func (h *history) backUp(now time.Time) {
	next := nextBackup(h.left, now, 0)
	h.rules = h.after(h.left, next)
	h.left, _ = h.Keep.split(append(h.left, next), h.pauses)
}

func TestOnlyClockJumpsAheadAndStays_DeletesNoBackupEarlier(t *testing.T) {
	for _, keep := range []Retention{{Daily: 3}, {Weekly: 3}, {Monthly: 3}, {Yearly: 2}} {
		for _, jump := range []time.Duration{5 * oneDay, 20 * oneDay, 300 * oneDay, tenYears} {
			synctest.Test(t, func(t *testing.T) {
				h := history{rules: rules{Keep: keep}}
				for range 820 {
					time.Sleep(oneDay)
					h.backUp(time.Now())
				}
				// With a right clock, the oldest backup goes when the next period begins.
				oldest, kept, nights := h.left[0], len(h.left), time.Duration(1)
				rule := slices.MaxFunc(keep.calendarRules(), func(a, b keepRule) int { return a.count - b.count })
				for now := time.Now().UTC(); rule.period(now.Add(nights*oneDay)) == rule.period(now); {
					nights++
				}
				time.Sleep(jump)
				for night := range time.Duration(1200) {
					time.Sleep(oneDay)
					if h.backUp(time.Now()); night+1 < max(nights, 2) && h.left[0] != oldest {
						t.Fatalf("%v, a jump of %v: %v is deleted in night %d of %d", keep, jump, oldest, night+1, nights)
					}
				}
				if len(h.left) != kept {
					t.Errorf("%v, a jump of %v: %v are left in the end", keep, jump, h.left)
				}
			})
		}
	}
}

func TestRegularBackups_KeepAtMostOneMore(t *testing.T) {
	for name, c := range map[string]struct {
		days []time.Duration
		want int
	}{"weekdays": {[]time.Duration{1, 1, 1, 1, 3}, 3}, "weekly": {[]time.Duration{7}, 3},
		"monthly": {[]time.Duration{31, 28, 31, 30}, 3}, "weekends": {[]time.Duration{1, 6}, 4}} {
		synctest.Test(t, func(t *testing.T) {
			h := history{rules: rules{Keep: Retention{Weekly: 3}}}
			for _, d := range slices.Repeat(c.days, 10) {
				time.Sleep(d * oneDay)
				h.backUp(time.Now())
			}
			if len(h.left) != c.want {
				t.Errorf("%s: %v are left", name, h.left)
			}
		})
	}
}

func TestPauseOfYears_CountsWithoutStoredRules(t *testing.T) {
	all := append(backupsAt("01-31T01 02-28T01 03-02T01"), Backup{Name: "2036-03-03T00-00-00.000Z"})
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(4 * tenYears)
		if _, old := (Retention{Monthly: 3}).split(all, pauses{}); len(old) > 0 {
			t.Errorf("deletes %v", old)
		}
	})
}

func TestPause_IsRememberedByLaterBackupsAndByPrune(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, keep := newWorld(t), Retention{Daily: 3}
		d := w.oldPlace(15, oneDay)
		for _, name := range backups(t, d)[5:] {
			must.Succeed(t, os.Remove(filepath.Join(d.path, dumpsDir, name)))
		}
		for range 3 {
			w.backUp(d, CreateConfig{Retention: keep})
		}
		pruned := must.Get(d.Prune(t.Context(), keep))
		if left := backups(t, d); len(left) != 4 || len(pruned.Deleted) > 0 {
			t.Errorf("%v are left, and Prune has deleted %v", left, pruned.Deleted)
		}
	})
}
