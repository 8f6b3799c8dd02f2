package backup

import (
	"context"
	"errors"
	"io"
	"iter"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

// memory stores the names of objects, and knows when they were written.
type memory struct {
	objects
	mu     sync.Mutex
	files  map[string]time.Time
	broken bool // writing fails
}

func (m *memory) String() string { return "memory" }

func (m *memory) put(_ context.Context, name string, _ io.Reader) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.broken {
		return errInjected
	}
	m.files[name] = time.Now()
	return nil
}

func (m *memory) list(_ context.Context, dir string) iter.Seq2[object, error] {
	m.mu.Lock()
	defer m.mu.Unlock()
	files := maps.Clone(m.files)
	return func(yield func(object, error) bool) {
		for _, name := range slices.Sorted(maps.Keys(files)) {
			if strings.HasPrefix(name, dir+"/") && !yield(object{name: name, modified: files[name]}, nil) {
				return
			}
		}
	}
}

func (m *memory) remove(_ context.Context, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.files, name)
	return nil
}

func TestLock_ExcludesOthersWhileItIsRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &memory{files: map[string]time.Time{}}
		locked, unlock, err := lockWithObject(t.Context(), m)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(24 * time.Hour)
		if _, _, err := lockWithObject(t.Context(), m); !errors.Is(err, fs.ErrBusy) || locked.Err() != nil {
			t.Errorf("after a day, a second lock: %v, want %v; the first: %v", err, fs.ErrBusy, locked.Err())
		}
		if err := unlock(); err != nil || len(m.files) > 0 {
			t.Errorf("after the lock was released, there are %v, %v", m.files, err)
		}
	})
}

func TestLock_OfADeadProcessIsIgnoredOnlyAfterALivingOneWouldHaveStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &memory{files: map[string]time.Time{}}
		locked, unlock, err := lockWithObject(t.Context(), m)
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		m.mu.Lock()
		m.broken = true // for this process
		m.mu.Unlock()
		<-locked.Done()
		if cause := context.Cause(locked); !errors.Is(cause, errInjected) || time.Since(began) > lockDeadAfter/2 {
			t.Errorf("the owner stops after %v: %v", time.Since(began), cause)
		}
		m.broken = false // for the others
		if _, _, err := lockWithObject(t.Context(), m); !errors.Is(err, fs.ErrBusy) {
			t.Errorf("a second lock: %v, want %v", err, fs.ErrBusy)
		}
		time.Sleep(lockDeadAfter)
		_, other, err := lockWithObject(t.Context(), m)
		if err != nil || len(m.files) != 1 {
			t.Fatalf("after %v: %v; there are %v", time.Since(began), err, m.files)
		}
		if err := errors.Join(other(), unlock()); err != nil {
			t.Error(err)
		}
	})
}

func TestLock_IsNeverHeldByTwo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &memory{files: map[string]time.Time{}}
		var mu sync.Mutex
		owners, successes := 0, 0
		var all sync.WaitGroup
		for range 5 {
			all.Go(func() {
				for range 20 {
					_, unlock, err := lockWithObject(t.Context(), m)
					if errors.Is(err, fs.ErrBusy) {
						continue
					}
					if err != nil {
						t.Error(err)
						return
					}
					mu.Lock()
					successes++
					if owners++; owners > 1 {
						t.Error("two have the lock")
					}
					mu.Unlock()
					time.Sleep(time.Millisecond)
					mu.Lock()
					owners--
					mu.Unlock()
					if err := unlock(); err != nil {
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
		if successes == 0 {
			t.Error("nobody ever had the lock")
		}
	})
}

// slowPuts takes two seconds for a write. Like a real server, it completes a write that the client
// has cancelled.
type slowPuts struct{ *memory }

func (s slowPuts) put(ctx context.Context, name string, content io.Reader) error {
	done := make(chan error, 1)
	time.AfterFunc(2*time.Second, func() { done <- s.memory.put(ctx, name, content) })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// The process stops in each second of its first write and of its first renewals.
func TestLock_IsGoneWheneverItsOwnerStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for after := time.Second / 2; after < 3*lockRenewEvery; after += time.Second {
			m := &memory{files: map[string]time.Time{}}
			ctx, cancel := context.WithTimeout(t.Context(), after)
			locked, unlock, err := lockWithObject(ctx, slowPuts{m})
			if err == nil {
				<-locked.Done()
				err = unlock()
			}
			cancel()
			if err != nil && !errors.Is(err, context.DeadlineExceeded) {
				t.Fatal(err)
			}
			time.Sleep(time.Minute) // for writes that are still on their way
			for l := range m.list(t.Context(), locksDir) {
				t.Errorf("a process that stopped after %v has left %s", after, l.name)
			}
		}
	})
}

func TestLockFromTheFuture_StaysAndIsNamed(t *testing.T) {
	own, other := locksDir+"/own", locksDir+"/other"
	m := &memory{files: map[string]time.Time{own: time.Now(), other: time.Now().AddDate(3, 0, 0)}}
	err := findOtherLock(t.Context(), m, own)
	if !errors.Is(err, fs.ErrBusy) || !strings.Contains(err.Error(), "delete "+other) || len(m.files) != 2 {
		t.Errorf("%v, %v", err, m.files)
	}
}

func TestLock_IsTakenAtOnceOnlyFromAProcessThatHasCertainlyEnded(t *testing.T) {
	const none = 1 << 23 // above the greatest pid of Linux
	self := lockOwner{1, 2, 3, os.Getpid()}
	for name, c := range map[string]struct {
		owner string
		age   time.Duration
		ended bool
	}{
		"running":           {self.String(), time.Hour, false},
		"killed":            {lockOwner{1, 2, 3, none}.String(), 0, true},
		"another container": {lockOwner{1, 2, 4, none}.String(), time.Hour, false},
		"before the boot":   {lockOwner{1, 5, 3, 1}.String(), 2 * time.Minute, true},
		"cloned machine":    {lockOwner{1, 5, 3, none}.String(), lockRenewEvery, false},
		"another machine":   {lockOwner{6, 5, 3, none}.String(), time.Hour, false},
		"earlier version":   {"", time.Hour, false},
	} {
		if got := self.outlives(locksDir+"/"+c.owner+"ABC234", c.age, time.Minute); got != c.ended {
			t.Errorf("%s: %v", name, got)
		}
	}
}
