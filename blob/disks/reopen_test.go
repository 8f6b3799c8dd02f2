package disks

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/test/must"
)

// lineCounter counts the messages of a log.
type lineCounter struct{ atomic.Int64 }

func (c *lineCounter) Write(p []byte) (int, error) {
	c.Add(1)
	return len(p), nil
}

func expectState(t *testing.T, s *Set, path string, want fs.DiskState) {
	t.Helper()
	synctest.Wait()
	if d := stateOf(t, s, path); d.State != want {
		t.Fatalf("the disk is %+v, want the state %q", d, want)
	}
}

func TestMissingDisk_IsTriedForEverAndReturnsWithItsBlobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, lines := newMachine(t, 2, 0), &lineCounter{}
		m.log = slog.New(slog.NewTextHandler(lines, nil))
		s, path := m.open(), m.paths[0]
		blobs, d, pulledAt := fill(t, s, 50), m.disk(path), time.Now()
		m.pull(path)
		time.Sleep(24 * time.Hour)
		expectState(t, s, path, fs.DiskFailed)
		if failures, tries := stateOf(t, s, path).Failures, m.opens.Load(); failures != 1 || tries > 24*60*4+20 || lines.Load() > 30 {
			t.Errorf("a day has brought %d failures, %d attempts and %d lines in the log", failures, tries, lines.Load())
		}
		info := must.Get(d.List(t.Context(), fs.BlobID{}, 1))[0]
		_, err := s.Get(t.Context(), &fs.BlobInfo{ID: info.ID, Length: info.Length, Sum: info.Sum}, 0, 1)
		if away, ok := errors.AsType[*blob.DiskFailedError](err); !ok || !away.Since.Equal(pulledAt) {
			t.Errorf("a blob on the failed disk: %v", err)
		}

		m.mu.Lock()
		m.slow = make(chan struct{})
		m.mu.Unlock()
		told := m.lost.Load()
		m.putBack(path, d)
		time.Sleep(openPauseMax)
		expectState(t, s, path, fs.DiskFailed) // while it is being opened, the keeper can go on
		must.Get(s.List(t.Context(), fs.BlobID{}, 1))
		close(m.slow)
		expectState(t, s, path, fs.DiskWorks)
		if n := missing(t, s, blobs); n > 0 || m.lost.Load() != told+1 {
			t.Errorf("%d blobs are missing, and the return was reported %d times", n, m.lost.Load()-told)
		}
		must.Succeed(t, s.Change(path, fs.DiskOpen)) // the operator comes too late
	})
}

func TestDiskThatFailsAgainAndAgain_IsOpenedAboutOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 1, 0)
		s, path := m.open(), m.paths[0]
		for end := time.Now().Add(time.Hour); time.Now().Before(end); time.Sleep(time.Second) {
			if stateOf(t, s, path).State == fs.DiskWorks {
				m.disk(path).failed <- errors.New("sync failed")
			}
		}
		if n := m.opens.Load(); n < 60 || n > 100 {
			t.Errorf("the disk was opened %d times in an hour", n)
		}
		time.Sleep(time.Minute + time.Second)
		if d := stateOf(t, s, path); d.State != fs.DiskWorks || d.WorkedFor == 0 || time.Since(d.Opened.Std()) > 2*time.Minute {
			t.Errorf("a minute after its last failure, the disk is %+v", d)
		}
		time.Sleep(stableAfter + time.Second)
		expectState(t, s, path, fs.DiskWorks)
		m.disk(path).failed <- errors.New("killed")
		expectState(t, s, path, fs.DiskWorks) // the old failures do not count any more
	})
}

// stuckProcess is the error of a store whose process cannot be killed.
type stuckProcess chan struct{}

func (stuckProcess) Error() string            { return "stuck" }
func (p stuckProcess) Ended() <-chan struct{} { return p }

func TestHungDisk_IsOpenedWhenItsProcessHasEndedOrTheOperatorAsks(t *testing.T) {
	for _, byOperator := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			m, process := newMachine(t, 1, 0), make(stuckProcess)
			s, path := m.open(), m.paths[0]
			m.disk(path).closeErr = process
			m.disk(path).failed <- errors.New("no answer")
			time.Sleep(time.Hour)
			expectState(t, s, path, fs.DiskFailed)
			if d := stateOf(t, s, path); m.opens.Load() != 1 || !strings.Contains(d.Error, "no answer; stuck") {
				t.Errorf("the disk was opened %d times, and is %+v", m.opens.Load(), d)
			}
			if byOperator {
				must.Succeed(t, s.Change(path, fs.DiskOpen))
			} else {
				close(process)
			}
			expectState(t, s, path, fs.DiskWorks)
		})
	}
}

// An empty disk in the place of a failed one may be the wrong one.
func TestLaterAttempts_CreateAStoreOnlyOnADiskThatWasNeverUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 1, 0)
		must.Succeed(t, m.open().Close())
		var onUsed, onNew atomic.Int64
		s := must.Get(Open(t.Context(), Config{Paths: []string{m.paths[0], "/mnt/new"}, Record: m.record,
			Open: func(_ context.Context, path string, create bool) (Store, error) {
				if create {
					map[bool]*atomic.Int64{true: &onUsed, false: &onNew}[path == m.paths[0]].Add(1)
				}
				return nil, fs.ErrNotExist
			}}))
		defer func() { must.Succeed(t, s.Close()) }()
		must.Succeed(t, s.Change(m.paths[0], fs.DiskDrain), s.Change(m.paths[0], fs.DiskOpen))
		synctest.Wait()
		if d := stateOf(t, s, m.paths[0]); onUsed.Load() > 0 || !d.Draining {
			t.Errorf("a request to open the old disk has taken it for a new one: %+v", d)
		}
		must.Succeed(t, s.Change(m.paths[0], fs.DiskNew))
		time.Sleep(time.Hour)
		if onUsed.Load() != 1 || onNew.Load() < 2 {
			t.Errorf("%d attempts to create a store on the used disk, and %d on the new one", onUsed.Load(), onNew.Load())
		}
	})
}

// The disk may have lost writes, so the node must have its votes voided before the disk is back.
func TestEachFailureOfADisk_IsReportedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 1, 0)
		s, path := m.open(), m.paths[0]
		for _, state := range []fs.DiskState{fs.DiskOpening, fs.DiskFailed} {
			slow, told := make(chan struct{}), m.lost.Load()
			m.mu.Lock()
			m.slow = slow
			m.mu.Unlock()
			m.disk(path).failed <- errors.New("sync failed")
			expectState(t, s, path, state)
			if n := m.lost.Load() - told; n != 1 {
				t.Errorf("the change to %q was reported %d times", state, n)
			}
			close(slow)
			synctest.Wait()
		}
	})
}

func TestDiskThatReturns_IsListedAnewAndCheckedForItsCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 1, 0)
		s, path := m.open(), m.paths[0]
		d := m.disk(path)
		mustList(t, s)
		fill(t, d, 1)
		d.failed <- errors.New("exchanged")
		expectState(t, s, path, fs.DiskWorks)
		if list := mustList(t, s); len(list) != 1 {
			t.Errorf("the list is %+v", list)
		}
		d.clusterErr = fs.ErrWrongCluster
		d.failed <- errors.New("exchanged")
		time.Sleep(time.Hour)
		expectState(t, s, path, fs.DiskFailed)
	})
}

func TestTwoFailedDisks_ReportTheTimeOfTheLaterFailure(t *testing.T) {
	for first := range 2 {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t, 2, 0)
			s := m.open()
			m.pull(m.paths[first])
			time.Sleep(time.Minute)
			m.pull(m.paths[1-first])
			synctest.Wait()
			_, err := s.Get(t.Context(), new(oneBlob().Info(nil)), 0, 1)
			if away, ok := errors.AsType[*blob.DiskFailedError](err); !ok || !away.Since.Equal(time.Now()) {
				t.Errorf("got %v", err)
			}
		})
	}
}

// A later attempt could otherwise create a store on an empty mount point.
func TestRequestForANewDisk_DoesNotOutliveTheReturnOfTheOldOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 1, 0)
		s, path := m.open(), m.paths[0]
		if err := s.Change(path, fs.DiskNew); !errors.Is(err, fs.ErrExist) {
			t.Errorf("replace a working disk: %v", err)
		}
		d := m.disk(path)
		m.pull(path)
		expectState(t, s, path, fs.DiskFailed)
		m.mu.Lock()
		m.slow = make(chan struct{})
		m.mu.Unlock()
		m.putBack(path, d)
		time.Sleep(openPauseMax)
		must.Succeed(t, s.Change(path, fs.DiskNew))
		close(m.slow)
		expectState(t, s, path, fs.DiskWorks)
		if len(s.disk(path).requests) > 0 {
			t.Error("the request still waits")
		}
	})
}

func TestDiskThatFailsAfterALongTimeOfWork_ReportsTheNewTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 1, 0)
		s, path := m.open(), m.paths[0]
		for range 2 {
			d, pulledAt := m.disk(path), time.Now()
			m.pull(path)
			time.Sleep(time.Minute)
			_, err := s.Get(t.Context(), new(oneBlob().Info(nil)), 0, 1)
			if away, ok := errors.AsType[*blob.DiskFailedError](err); !ok || !away.Since.Equal(pulledAt) {
				t.Errorf("got %v, want a failure at %v", err, pulledAt)
			}
			m.putBack(path, d)
			time.Sleep(2 * stableAfter)
		}
	})
}

// checkedDisk notes what the Set does with a store.
type checkedDisk struct {
	*testDisk
	checks, closes atomic.Int64
}

func (d *checkedDisk) SetCluster(string) error { d.checks.Add(1); return fs.ErrWrongCluster }
func (d *checkedDisk) Close() error            { d.closes.Add(1); return nil }

func TestDiskOfAnotherCluster_IsCheckedAndClosedAndDoesNotStopTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 1, 0)
		d := &checkedDisk{testDisk: m.disk(m.paths[0])}
		s := must.Get(Open(t.Context(), Config{Paths: m.paths, Record: m.record,
			Open: func(context.Context, string, bool) (Store, error) { return d, nil }}))
		defer func() { must.Succeed(t, s.Close()) }()
		if err := s.SetCluster("ours"); err != nil || d.checks.Load() != 1 {
			t.Errorf("%d checks, %v", d.checks.Load(), err)
		}
		d.failed <- fs.ErrWrongCluster
		expectState(t, s, m.paths[0], fs.DiskFailed)
		if n := d.closes.Load(); n != 2 {
			t.Errorf("the store was opened twice, and closed %d times", n)
		}
	})
}

func TestRequestOfTheOperator_IsNotAnsweredByAnOlderAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 1, 0)
		s, path := m.open(), m.paths[0]
		m.pull(path)
		expectState(t, s, path, fs.DiskFailed)
		slow := make(chan struct{})
		defer close(slow)
		m.mu.Lock()
		m.slow = slow
		m.mu.Unlock()
		time.Sleep(openPauseMax)
		must.Succeed(t, s.Change(path, fs.DiskOpen))
		slow <- struct{}{} // the older attempt fails
		expectState(t, s, path, fs.DiskOpening)
	})
}

func TestClosedSet_ReportsNothingAsMissing(t *testing.T) {
	s := newMachine(t, 1, 0).open()
	b := fill(t, s, 1)[0]
	must.Succeed(t, s.Close())
	_, get := s.Get(t.Context(), new(b.Info(nil)), 0, 1)
	if _, list := s.List(t.Context(), fs.BlobID{}, 1); !errors.Is(get, fs.ErrUnavailable) || list == nil {
		t.Errorf("get: %v; list: %v", get, list)
	}
}
