package backup

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/test/must"
)

const tenYears = 3653 * oneDay

func TestWrongDate_NeitherCostsHistoryNorEndsPruning(t *testing.T) {
	for _, wrongBy := range []time.Duration{tenYears, -tenYears, 90 * oneDay} {
		synctest.Test(t, func(t *testing.T) {
			keep := Retention{Daily: 3, Monthly: 6}
			var right, left []Backup
			for day := range 500 {
				time.Sleep(oneDay)
				if day == 200 {
					left = append(left, nextBackup(left, time.Now().Add(wrongBy), 0))
				}
				right, _ = keep.split(append(right, nextBackup(right, time.Now(), 0)), pauses{})
				left, _ = keep.split(append(left, nextBackup(left, time.Now(), 0)), pauses{})
				for _, want := range right {
					if !slices.ContainsFunc(left, func(b Backup) bool { return b.Date().Sub(want.Date()).Abs() < time.Second }) {
						t.Fatalf("wrong by %v, day %d: %v lacks %v", wrongBy, day, left, want)
					}
				}
			}
			if len(left) > len(right)+1 {
				t.Errorf("wrong by %v: %v are left", wrongBy, left)
			}
		})
	}
}

func TestBackupAfterOneFromTheFuture_StoresItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := w.oldPlace(1, -tenYears)
		for round := range 3 {
			w.replaceFile()
			r := w.backUp(d, CreateConfig{Retention: Retention{Daily: 1}})
			if r.Made != NameAt(time.Now()) || (r.DateInDoubt != nil) != (round == 0) {
				t.Errorf("round %d: %+v", round, r)
			}
		}
		if files := must.Get(os.ReadDir(path.Join(d.path, dumpsDir))); len(files) != 3 {
			t.Errorf("%v, want two dumps and a mark", files)
		}
		w.requireRestored(d)
	})
}

func TestClocksThatDisagree_DeleteNothingByTheCalendar(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for ahead, dated := range map[time.Duration]time.Duration{tenYears: 0, -tenYears: 0, -5 * oneDay: -5 * oneDay} {
			r := w.backUp(w.oldPlace(3, 10*oneDay), CreateConfig{Retention: Retention{Daily: 3}, ClusterAhead: ahead})
			if r.Deleted != nil || !errors.Is(r.Postponed, errDateInDoubt) || r.Name != NameAt(time.Now().Add(dated)) {
				t.Errorf("the cluster is %v ahead: %+v", ahead, r)
			}
		}
	})
}

func TestSchedule_KeepsItsPeriodWhileThisClockIsAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 60*time.Hour)
		defer cancel()
		d := openDir(t)
		d.Schedule(ctx, oneDay, func(ctx context.Context) error {
			time.Sleep(time.Hour)
			return putText(ctx, d, path.Join(dumpsDir, NameAt(time.Now().Add(-tenYears))), "a dump")
		}, slog.New(slog.DiscardHandler))
		if made := backups(t, d); len(made) != 3 {
			t.Errorf("made %v", made)
		}
	})
}

func TestPin_IsDeadOnlyIfTheStorageSaysSoToo(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		d := m.open(t)
		must.Succeed(t, putText(t.Context(), d, pinsDir+"/other_backup", ""))
		m.age(time.Hour)
		for _, behind := range []time.Duration{time.Hour, 0} {
			m.rule = func(_ *http.Request, _ string, reply http.Header) string {
				reply.Set("Date", time.Now().Add(-behind).UTC().Format(http.TimeFormat))
				return ""
			}
			if pinned := must.Get(d.isPinned(t.Context(), "backup")); pinned != (behind > 0) {
				t.Errorf("the storage is %v behind: pinned %v", behind, pinned)
			}
		}
	})
}

func TestMarksOfAnInterruptedBackup_DoNotPassToTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := w.oldPlace(1, -tenYears)
		want := nextBackup(must.Get(d.Backups(t.Context())), time.Now(), 0)
		for _, mark := range []string{incompleteSuffix, madeInfix + NameAt(time.Now().Add(oneDay))} {
			must.Succeed(t, putText(t.Context(), d, path.Join(dumpsDir, want.Name+mark), ""))
		}
		_, err := tryCreate(t.Context(), d.Repository, w, 1)
		if all := must.Get(d.Backups(t.Context())); err != nil || !slices.Equal(all, []Backup{want}) {
			t.Errorf("%v, want %v: %v", all, want, err)
		}
	})
}
