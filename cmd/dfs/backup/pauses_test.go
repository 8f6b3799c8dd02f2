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
				nights := func(n int) {
					for range n {
						time.Sleep(oneDay)
						h.backUp(time.Now())
					}
				}
				nights(820)
				before := slices.Clone(h.left)
				time.Sleep(jump)
				if nights(1); !slices.Equal(h.left[:len(before)-1], before[:len(before)-1]) { // the newest may be replaced
					t.Errorf("%v, a jump of %v: %v are left of %v", keep, jump, h.left, before)
				}
				if nights(1200); len(h.left) != len(before) || len(h.BeforePause) > 0 {
					t.Errorf("%v, a jump of %v: %v are left in the end, with %+v", keep, jump, h.left, h.pauses)
				}
			})
		}
	}
}

func TestRegularBackups_HaveNoPauses(t *testing.T) {
	for name, days := range map[string][]time.Duration{"weekdays": {1, 1, 1, 1, 3}, "weekly": {7}, "monthly": {31, 28, 31, 30}} {
		synctest.Test(t, func(t *testing.T) {
			h := history{rules: rules{Keep: Retention{Daily: 3}}}
			for _, d := range slices.Repeat(days, 10) {
				time.Sleep(d * oneDay)
				h.backUp(time.Now())
			}
			if len(h.left) != 3 {
				t.Errorf("%s: %v are left", name, h.left)
			}
		})
	}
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
