package backup

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/test/must"
)

// schedule runs Schedule with a period of a day for a while, and returns after how many hours it has
// called create. Each call makes a backup, unless fail returns an error.
func schedule(t *testing.T, d repository, duration time.Duration, fail func() error) (hours []int) {
	t.Helper()
	began := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), duration)
	defer cancel()
	d.Schedule(ctx, 24*time.Hour, func(ctx context.Context) error {
		hours = append(hours, int(time.Since(began).Round(time.Minute).Hours()))
		if err := fail(); err != nil {
			return err
		}
		return putText(ctx, d, path.Join(dumpsDir, nextBackup(must.Get(d.Backups(ctx)), time.Now(), 0).Name), "a dump")
	}, slog.New(slog.DiscardHandler))
	return hours
}

func succeed() error { return nil }

func TestSchedule_MakesABackupADayEvenIfItIsRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openDir(t)
		if got, want := schedule(t, d, 60*time.Hour, succeed), []int{0, 24, 48}; !slices.Equal(got, want) {
			t.Errorf("backups after %v hours, want %v", got, want)
		}
		if got, want := schedule(t, d, 24*time.Hour, succeed), []int{12}; !slices.Equal(got, want) {
			t.Errorf("after a restart, backups after %v hours, want %v", got, want)
		}
	})
}

func TestSchedule_TriesAgainAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		got := schedule(t, openDir(t), 47*time.Hour, func() error {
			if calls++; calls < 20 {
				return errors.New("the cluster is down")
			}
			return nil
		})
		if len(got) != 21 || got[19] < 5 || got[19] > 20 || got[20] != got[19]+24 {
			t.Errorf("attempts after %v hours; want 19 that fail, at most an hour apart, and then one a day", got)
		}
	})
}

func TestSchedule_WorksAfterTheClockWasWrong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openDir(t)
		if err := putText(t.Context(), d, dumpsDir+"/2999-01-01T00-00-00.000Z", "from the future"); err != nil {
			t.Fatal(err)
		}
		if got, want := schedule(t, d, 60*time.Hour, succeed), []int{24, 48}; !slices.Equal(got, want) {
			t.Errorf("backups after %v hours, want %v", got, want)
		}
	})
}

func TestSchedule_IsNotPutOffByARestartAfterTheClockWasWrong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, name, stored := openDir(t), dumpsDir+"/2999-01-01T00-00-00.000Z", time.Now().Add(-20*time.Hour)
		err := errors.Join(putText(t.Context(), d, name, "from the future"), os.Chtimes(path.Join(d.path, name), stored, stored))
		if err != nil {
			t.Fatal(err)
		}
		if got, want := schedule(t, d, 12*time.Hour, succeed), []int{4}; !slices.Equal(got, want) {
			t.Errorf("backups after %v hours, want %v", got, want)
		}
	})
}
