package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/harness"
	"dfs/test/torture"
)

// The kinds of locks of a guardedWrite.
const (
	guardFlock = iota
	guardFcntl
	guardOFD
	guardKinds
)

// guardedThinking is the time between a guardedWrite's look at the file and its write. It is long,
// so that most faults begin there.
const guardedThinking = 50 * time.Millisecond

// guardedWrite locks the file To, writes Data at the end of the file Path, and returns the offset.
// It finds the end with fstat(2), so only the lock keeps writers apart. Closing releases the lock.
func guardedWrite(_ *world, r *request) ([]byte, error) {
	var open fileSet
	defer open.close()
	data, err := open.add(r.Path)
	if err != nil {
		return nil, err
	}
	guard, err := open.add(r.To)
	if err != nil {
		return nil, err
	}
	switch whole := (&unix.Flock_t{Type: unix.F_WRLCK}); r.Flags {
	case guardFlock:
		err = unix.Flock(guard, unix.LOCK_EX)
	case guardFcntl:
		err = unix.FcntlFlock(uintptr(guard), unix.F_SETLKW, whole)
	case guardOFD:
		err = unix.FcntlFlock(uintptr(guard), unix.F_OFD_SETLKW, whole)
	}
	if err != nil {
		return nil, err
	}
	var st unix.Stat_t
	if err := unix.Fstat(data, &st); err != nil {
		return nil, err
	}
	time.Sleep(guardedThinking)
	if _, err := unix.Pwrite(data, r.Data, st.Size); err != nil {
		return nil, err
	}
	return fmt.Append(nil, st.Size), unix.Fsync(data)
}

type fileSet []int

func (s *fileSet) add(path string) (int, error) {
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err == nil {
		*s = append(*s, fd)
	}
	return fd, err
}

func (s *fileSet) close() {
	for _, fd := range *s {
		_ = unix.Close(fd) // fsync has told what is durable
	}
}

// Processes on two mounts write to a file under a lock, while the faults of the torture happen. No
// write whose fsync has succeeded may be overwritten, not even by a process whose mount has lost
// the lock.
func TestTorture_LocksKeepWritersApart(t *testing.T) {
	s := newTorment(t)
	s.cluster, s.fabric = harness.StartNetnsCluster(t, 3, "--session-timeout", tortureSession.String())
	for m := range s.mounts {
		s.mounts[m] = s.cluster.MountAt(mountHost(m))
	}
	var workers []*agent
	for range torture.Workers {
		workers = append(workers, newAgent(t))
	}
	faults := slices.DeleteFunc(everyFault(), func(f fault) bool {
		return f.begin == nil || strings.Contains(f.name, "disk") || !strings.Contains(f.name, *tortureFault)
	})
	total := 0
	for i := 0; len(faults) > 0 && (i < len(faults) || total < *tortureOps/10); i++ {
		total += s.lockRound(faults[i%len(faults)], workers)
		if t.Failed() {
			return
		}
	}
	t.Logf("%d writes under locks in %d rounds", total, s.rounds)
}

// lockRound runs one round with a fault, and returns the number of writes that have succeeded.
func (s *torment) lockRound(f fault, workers []*agent) int {
	s.rounds++
	file := fmt.Sprint("data", s.rounds)
	guard := []string{file, file + ".lock"}[s.chance.IntN(2)]
	kind, faulty := s.chance.IntN(guardKinds), s.chance.IntN(torture.Mounts)
	s.mounts[0].Sh(patience, fmt.Sprintf("touch %[1]s %[2]s && sync %[1]s %[2]s", file, guard))

	var stop atomic.Bool
	var running sync.WaitGroup
	var writes [torture.Workers]atomic.Int64
	var synced sync.Map // the offset of each record
	for w, worker := range workers {
		m := s.mounts[w%torture.Mounts]
		running.Go(func() {
			for n := 0; !stop.Load(); n++ {
				record := fmt.Sprintf("%d:%013d\n", w, n)
				got, ok := worker.begin(request{Do: "guarded", Path: m.Path(file), To: m.Path(guard), Flags: kind,
					Data: []byte(record)}).within(2 * patience)
				switch {
				case ok && got.Err == "":
					synced.Store(record, string(got.Data))
					writes[w].Add(1)
				case !ok || !f.ends || w%torture.Mounts != faulty:
					s.t.Errorf("round %d (%s): worker %d: answered %v, error %q", s.rounds, f.name, w, ok, got.Err)
					return
				}
			}
		})
	}
	finish := func() { stop.Store(true); running.Wait() }
	defer finish()
	s.awaitWrites(&writes)
	mend := f.begin(s, faulty)
	time.Sleep(f.lasts) // the duration of the fault; the test does not wait for anything here
	mend()
	s.awaitWrites(&writes)
	finish()
	s.cluster.WaitFormed(len(s.cluster.Nodes))
	return s.checkRecords(f, workers[0].do(request{Do: "read", Path: s.mounts[0].Path(file)}), &synced)
}

// awaitWrites waits until each worker has made three more writes.
func (s *torment) awaitWrites(writes *[torture.Workers]atomic.Int64) {
	for w := range writes {
		want := writes[w].Load() + 3
		harness.Eventually(s.t, patience, func() error {
			if writes[w].Load() < want && !s.t.Failed() {
				return errors.New("a worker does not get the lock")
			}
			return nil
		})
	}
}

// checkRecords checks that a file has all synced records, and returns their number.
func (s *torment) checkRecords(f fault, content string, synced *sync.Map) (count int) {
	for record, offset := range synced.Range {
		at, err := strconv.Atoi(offset.(string))
		if err != nil || !strings.HasPrefix(content[min(at, len(content)):], record.(string)) {
			s.t.Errorf("round %d (%s): the synced record %q at %s is gone", s.rounds, f.name, record, offset)
		}
		count++
	}
	return count
}
