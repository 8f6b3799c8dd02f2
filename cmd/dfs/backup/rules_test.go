package backup

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/test/must"
)

func (w *world) backUp(d repository, cfg CreateConfig) *Result {
	w.t.Helper()
	cfg.Cluster, cfg.From, cfg.Progress = "c1", w, func(_, _ uint64) {}
	return must.Get(d.Create(w.t.Context(), cfg))
}

// oldPlace returns a place without rules, whose n backups are a step apart, and end a step ago.
func (w *world) oldPlace(n int, step time.Duration) repository {
	d := openDir(w.t)
	dump := filepath.Join(d.path, dumpsDir, create(w.t, d, w, 1).Name)
	for i := range time.Duration(n) {
		must.Succeed(w.t, os.Link(dump, filepath.Join(d.path, dumpsDir, NameAt(time.Now().Add(-(i+1)*step)))))
	}
	must.Succeed(w.t, errors.Join(os.Remove(dump), os.RemoveAll(filepath.Join(d.path, rulesDir))))
	return d
}

func TestBackupWithoutRules_FollowsTheStoredOnes(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		w, d := newWorld(t), m.open(t).encrypted(t, "one")
		create(t, d, w, 9)
		must.Get(d.Prune(t.Context(), Retention{Last: 1})) // applies only once
		for range 10 {
			create(t, d, w, 0)
		}
		if left := backups(t, d); len(left) != 9 {
			t.Errorf("left: %v", left)
		}
	})
}

func TestPlaceWithUnknownRules_KeepsItsHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for _, c := range []struct{ n, days, stay int }{{30, 1, 30}, {4, 31, 4}, {12, 31, 12}} {
			d := w.oldPlace(c.n, time.Duration(c.days)*oneDay)
			history := backups(t, d)[:c.stay]
			for range keepLastDefault + 2 {
				if r := create(t, d, w, 0); r.Unruled != c.stay {
					t.Errorf("%+v: %+v", c, r)
				}
			}
			// Of the new ones, the first stays as the oldest that the rules apply to.
			if left := backups(t, d); len(left) != c.stay+1+keepLastDefault || !slices.Equal(left[:c.stay], history) {
				t.Errorf("%+v leaves %v", c, left)
			}
		}
	})
}

func TestPlaceWithoutFlags_StoresRulesThatKeepYears(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		nightly, byDefault := w.oldPlace(keepLastDefault, oneDay), w.oldPlace(keepLastDefault, 7*oneDay)
		must.Succeed(t, byDefault.writeRules(t.Context(), rules{ByDefault: backups(t, byDefault)})) // as 0.5.0 does
		for name, d := range map[string]repository{"new": openDir(t), "0.3.0": nightly, "0.5.0": byDefault} {
			create(t, d, w, 0)
			oldest := backups(t, d)[0]
			for range keepLastDefault + 1 {
				create(t, d, w, 0)
			}
			stored := must.Get(d.readRules(t.Context()))
			if left := backups(t, d); stored.Keep != keepDefault || stored.ByDefault != nil || left[0] != oldest {
				t.Errorf("the place %s has the rules %+v, and the backups %v", name, stored, left)
			}
		}
	})
}

func TestDefaultRules_KeepEachAgeAndStayFew(t *testing.T) {
	var kept []Backup
	now := time.Now()
	for age := 10 * 365 * oneDay; age >= 0; age -= oneDay {
		kept, _ = keepDefault.split(append(kept, Backup{Name: NameAt(now.Add(-age))}), pauses{})
	}
	for _, days := range [][2]time.Duration{{5, 7}, {14, 22}, {180, 212}, {2 * 365, 3*365 + 2}} {
		if !slices.ContainsFunc(kept, func(b Backup) bool {
			return now.Sub(b.Date()) >= days[0]*oneDay && now.Sub(b.Date()) < days[1]*oneDay
		}) {
			t.Errorf("no backup is %d to %d days old", days[0], days[1])
		}
	}
	if len(kept) > 29 {
		t.Errorf("%d backups stay", len(kept))
	}
}

func TestDamagedRules_DeleteNothingUntilTheyAreSetAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), openDir(t)
		create(t, d, w, 1)
		for copies, deleted := range []int{1, 1, 0} {
			for _, file := range must.Get(filepath.Glob(filepath.Join(d.path, rulesDir, "*")))[:copies] {
				must.Succeed(t, os.WriteFile(file, []byte("{}\n"), 0o600))
			}
			if r := create(t, d, w, 0); len(r.Deleted) != deleted {
				t.Errorf("with %d damaged copies: %+v", copies, r)
			}
		}
		for range keepLastDefault {
			if r := create(t, d, w, 0); r.Deleted != nil || !errors.Is(r.Postponed, errRulesUnreadable) {
				t.Errorf("%+v", r)
			}
		}
		create(t, d, w, 2)
		if r := create(t, d, w, 0); len(r.Deleted) != 1 || r.Postponed != nil {
			t.Errorf("with new rules: %+v", r)
		}
	})
}

func TestPreview_NamesWhatTheBackupDeletes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := w.oldPlace(9, oneDay)
		for _, c := range []struct {
			days    int
			tighter bool
		}{{9, false}, {20, false}, {3, true}, {3, false}} {
			p := must.Get(d.Preview(t.Context(), Retention{Daily: c.days}, true))
			if r := w.backUp(d, CreateConfig{Retention: Retention{Daily: c.days}}); p.Tighter != c.tighter || !slices.Equal(p.Old, r.Deleted) {
				t.Errorf("%+v: %+v, but deleted %v", c, p, r.Deleted)
			}
		}
	})
}

func TestHistoryWithUnknownRules_StaysIfIncompleteOrNamedInTheFuture(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		incomplete, future := w.oldPlace(12, 31*oneDay), w.oldPlace(keepLastDefault, -oneDay)
		for _, name := range backups(t, incomplete)[1:] {
			must.Succeed(t, putText(t.Context(), incomplete, dumpsDir+"/"+name+incompleteSuffix, ""))
		}
		for _, d := range []repository{incomplete, future} {
			if r := create(t, d, w, 0); r.Deleted != nil {
				t.Errorf("deleted %v", r.Deleted)
			}
		}
	})
}

func TestPreview_WarnsOfRulesThatDeleteOnlyLater(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	w.backUp(d, CreateConfig{Retention: Retention{Last: 5, Monthly: 12}})
	for keep, want := range map[Retention]bool{{Last: 30}: true, {Last: 4, Monthly: 12}: true,
		{Last: 5, Monthly: 13}: false, {Last: Unlimited}: false, {}: false} {
		if p := must.Get(d.Preview(t.Context(), keep, true)); p.Tighter != want || p.Old != nil {
			t.Errorf("%v: %+v", keep, p)
		}
	}
}
