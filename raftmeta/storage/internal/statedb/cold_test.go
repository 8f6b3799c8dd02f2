package statedb

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs/tables"
	"dfs/raftmeta/state"
	"dfs/test/loopdisk"
	"dfs/test/must"
	"dfs/test/size"
	"dfs/test/tier"
)

const coldKeys = 200_000

func coldKey(n int) []byte { return fmt.Appendf(nil, "k%06d", n) }

// openCold returns a state of 40 MB on a disk of its own. The function empties the page cache.
func openCold(t *testing.T) (s *StateDB, evict func()) {
	dir := filepath.Join(loopdisk.New(t, "ext4", 1<<30), "state")
	s, _ = openTestDB(t, dir)
	for from := 0; from < coldKeys; from += 1000 {
		o := state.NewOverlay(state.NewMemory())
		for n := from; n < from+1000; n++ {
			must.Succeed(t, o.Set(coldKey(n), []byte(strings.Repeat("v", 200))))
		}
		must.Succeed(t, s.Write(o, Position{Index: s.Applied() + 1, Term: 1}, nil))
	}
	must.Succeed(t, s.Compact(t.Context()), s.Close())
	s, _ = openTestDB(t, dir)
	t.Cleanup(func() { must.Succeed(t, s.Close()) })
	return s, func() {
		for _, path := range tables.Files(s.live.db) {
			f := must.Get(os.Open(path))
			must.Succeed(t, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
		}
	}
}

// fromDisk returns how many bytes a read takes from the disk, and how often it waits for a page.
func fromDisk(t *testing.T, s *StateDB, read func(*txnReader) error) (bytes, faults float64) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	view := must.Get(s.Read())
	defer view.Close()
	var before, after unix.Rusage
	must.Succeed(t, unix.Getrusage(unix.RUSAGE_THREAD, &before), read(view.reader), unix.Getrusage(unix.RUSAGE_THREAD, &after))
	return float64(after.Inblock-before.Inblock) * 512, float64(after.Majflt - before.Majflt)
}

func TestColdState_LookUpsReadFewPagesAndScansLargePieces(t *testing.T) {
	tier.Slow.Test(t)
	s, evict := openCold(t)
	scan := func(r *txnReader, from, to int) error {
		return r.Scan(coldKey(from), coldKey(to), func(_, _ []byte) bool { return true })
	}
	get := func(r *txnReader, n int) error {
		_, err := r.Get(coldKey(n))
		return err
	}
	for n := 0; n < coldKeys; n += 5000 { // opens all tables
		fromDisk(t, s, func(r *txnReader) error { return get(r, n) })
	}
	random := rand.New(rand.NewPCG(1, 2))
	for name, read := range map[string]func(*txnReader, int) error{
		"a look-up":         get,
		"a scan of 60 keys": func(r *txnReader, n int) error { return scan(r, n, n+60) },
	} {
		const reads = 50
		sum := 0.0
		for range reads {
			evict()
			bytes, _ := fromDisk(t, s, func(r *txnReader) error { return read(r, random.IntN(coldKeys)) })
			sum += bytes
		}
		if sum == 0 {
			t.Fatal("the tables have stayed in the page cache")
		}
		size.AtMost(t, "KiB from the disk for "+name, sum/reads/1024, 32)
	}
	evict()
	bytes, faults := fromDisk(t, s, func(r *txnReader) error { return scan(r, 0, coldKeys) })
	size.AtMost(t, "page faults for each MiB of a long scan", faults/(bytes/(1<<20)), 16)
}
