package coherence

import (
	"encoding/binary"
	"fmt"
	"os"
	"runtime/debug"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

// storer is a program that shares a file with others. It writes through a mapping, protected by
// locks.
type storer struct {
	file *os.File
	page []byte
}

func openStorer(t *testing.T, path string) *storer {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() }) // fails if the mount was killed
	if err := f.Truncate(sharedSize); err != nil {
		t.Fatal(err)
	}
	m, err := unix.Mmap(int(f.Fd()), 0, sharedSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Munmap(m) }) // fails, too, then
	return &storer{f, m}
}

// The first page of the shared file contains a common counter, then one counter for each storer,
// and then counters that are written with pwrite. The second page contains a copy of the common
// counter.
const (
	sharedSize = 2 * 4096
	ownAt      = 8
	writtenAt  = 1024
)

// locked runs fn with a write lock on the byte at an offset.
func (s *storer) locked(at int64, fn func() error) error {
	if err := ofd(s.file, unix.F_OFD_SETLKW, unix.F_WRLCK, at); err != nil {
		return fmt.Errorf("lock: %w", err)
	}
	err := fn()
	if err := ofd(s.file, unix.F_OFD_SETLK, unix.F_UNLCK, at); err != nil {
		return fmt.Errorf("unlock: %w", err)
	}
	return err
}

func (s *storer) count(at int) { s.set(at, s.get(at)+1) }

func (s *storer) get(at int) uint64 { return binary.NativeEndian.Uint64(s.page[at:]) }

func (s *storer) set(at int, n uint64) { binary.NativeEndian.PutUint64(s.page[at:], n) }

// run increments three counters, rounds times: the common counter and its copy under the common
// lock; the storer's own counter, in the same page, under its own lock; and a third one with
// pwrite.
func (s *storer) run(id, rounds int) error {
	own, written := ownAt+8*id, int64(writtenAt+8*id)
	for n := 1; n <= rounds; n++ {
		err := s.locked(0, func() error {
			if a, b := s.get(0), s.get(4096); a != b {
				return fmt.Errorf("storer %d reads the common counter %d, but the copy is %d", id, a, b)
			}
			s.count(0)
			s.count(4096)
			return nil
		})
		if err != nil {
			return err
		}
		err = s.locked(int64(own), func() error {
			if got := s.get(own); got != uint64(n-1) {
				return fmt.Errorf("storer %d has written %d, but reads %d", id, n-1, got)
			}
			s.count(own)
			return nil
		})
		if err != nil {
			return err
		}
		if _, err := s.file.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(n)), written); err != nil {
			return err
		}
	}
	return nil
}

// Programs on two mounts change neighbouring bytes of the same page at the same time: through
// mappings, under locks, and with pwrite.
func TestMapping_StoresUnderLocksAreNeverLost(t *testing.T) {
	harness.Parallel(t)
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	c := harness.StartCluster(t, 3)
	mounts := []*harness.Mount{c.Mount(), c.Mount()}
	const storers, rounds = 4, 60
	var all []*storer
	for i := range storers {
		all = append(all, openStorer(t, mounts[i%2].Path("f")))
	}
	var running sync.WaitGroup
	for i, s := range all {
		running.Go(func() {
			if err := s.run(i, rounds); err != nil {
				t.Error(err)
			}
		})
	}
	running.Wait()
	for i, s := range all {
		err := s.locked(0, func() error {
			if got := s.get(0); got != storers*rounds {
				t.Errorf("storer %d reads the common counter %d, want %d", i, got, storers*rounds)
			}
			for k := range storers {
				if a, b := s.get(ownAt+8*k), s.get(writtenAt+8*k); a != rounds || b != rounds {
					t.Errorf("storer %d reads %d stored and %[4]d written by storer %[3]d, want %[5]d each", i, a, k, b, rounds)
				}
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	}
}

// A program writes through a mapping and unlocks, and then its mount dies. A program on another
// mount, which has had the file open all the time, must see the data. Otherwise SQLite would
// overwrite committed rows.
func TestMapping_StoresUnderALockSurviveTheirMount(t *testing.T) {
	harness.Parallel(t)
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	c := harness.StartCluster(t, 3, "--session-timeout", rig.ShortSession.String())
	dies, stays := c.Mount(), c.Mount()
	a, b := openStorer(t, dies.Path("f")), openStorer(t, stays.Path("f"))
	const rounds = 20
	for n := range uint64(rounds) {
		if err := a.locked(0, func() error { a.set(0, n+1); return nil }); err != nil {
			t.Fatal(err)
		}
	}
	dies.Kill()
	seen := rig.InBackground(func() error {
		return b.locked(0, func() error {
			if got := b.get(0); got != rounds {
				return fmt.Errorf("the counter is %d, want %d", got, rounds)
			}
			return nil
		})
	})
	rig.MustEnd(t, "the lock after the mount died", seen, (fs.LockTimeouts-1)*rig.ShortSession+30*time.Second)
}
