package badgerstore

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"
	"golang.org/x/sys/unix"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/size"
	"dfs/test/tier"
)

// withTinyBlobs returns a store with the index of n large blobs, which have only 16 bytes each.
func withTinyBlobs(t *testing.T, n int) *Store {
	cfg := testConfig(t, t.TempDir())
	s := openStore(t, cfg)
	closeStore(t, s)
	db := must.Get(badger.Open(s.options().WithValueThreshold(48).WithSyncWrites(false).WithLogger(nil)))
	w := db.NewWriteBatch()
	for i := range uint64(n) {
		b := blob.New(blobtest.ID(1, i+1), make([]byte, 16))
		value, r := s.codec.encode(nil, b)
		must.Do(w.Set(keyOf(valuePrefix, b.ID), value))
		must.Do(w.Set(keyOf(indexPrefix, b.ID), s.codec.encodeRecord(b.ID, r)))
	}
	must.Succeed(t, w.Flush(), db.Close())
	s = openStore(t, cfg)
	must.Do(s.flush())
	return s
}

func TestSize_Deletions(t *testing.T) {
	tier.Slow.Test(t)
	size.Flat(t, size.N(30_000, 100_000), "blobs", func(n int) size.Costs {
		s := withTinyBlobs(t, n)
		defer closeStore(t, s)
		var ids []fs.BlobID
		for i := range 128 {
			ids = append(ids, blobtest.ID(1, uint64(1+i*n/128)))
		}
		must.Do(s.Delete(t.Context(), ids))
		newest, written := uint64(0), 0.0
		for _, table := range s.db.Tables() {
			newest = max(newest, table.ID)
		}
		must.Do(s.submit(t.Context(), &job{exclusive: s.flushMemtable}))
		for _, table := range s.db.Tables() {
			if table.ID > newest {
				written += float64(table.OnDiskSize)
			}
		}
		return size.Costs{"bytes of the index written while the writer waits, after 128 deletions": written}
	})
}

// A full table arrives during each compaction, so that Flatten would never end.
func TestSize_MergeOfABusyStore(t *testing.T) {
	tier.Slow.Test(t)
	size.Flat(t, size.N(3000, 30_000), "blobs", func(n int) size.Costs {
		s := withTinyBlobs(t, n)
		defer closeStore(t, s)
		addTable := func() {
			for round := byte(0); s.db.Levels()[0].NumTables == 0; round++ {
				must.Do(s.db.Update(func(txn *badger.Txn) error {
					for i := range byte(250) {
						must.Do(txn.Set([]byte{lowPrefix, round % 16, i}, make([]byte, valueThreshold-1)))
						must.Do(txn.Set([]byte{highPrefix, round % 16, i}, make([]byte, valueThreshold-1)))
					}
					return nil
				}))
			}
		}
		const stepsMax = 200
		steps := 0
		s.cfg.Faults = func(step string) error {
			if strings.HasPrefix(step, "merge.") && steps < stepsMax {
				steps++
				addTable()
			}
			return nil
		}
		must.Do(s.merge(func() error { return nil }))
		if !s.mergeWasCut.Load() {
			t.Errorf("the merge has gone on until the writes ended, after %d compactions", steps)
		}
		costs := size.Costs{"compactions beside a busy writer, for 10,000 blobs": 1e4 * float64(steps) / float64(n)}
		steps = stepsMax
		must.Do(s.flush())
		if unmerged, _ := s.indexBytes(); unmerged > 0 || s.mergeWasCut.Load() {
			t.Errorf("the next merge leaves %d bytes", unmerged)
		}
		return costs
	})
}

func TestSize_Merges(t *testing.T) {
	size.Flat(t, 400_000, "blobs", func(n int) size.Costs {
		p := reclaimPace{indexBytes: 185 * int64(n)}
		var freed, written int64
		for minute := range 24 * 60 {
			now := time.Time{}.Add(time.Duration(minute) * time.Minute)
			freed += 128 * fs.BlobMax
			if p.next(now, freed, valueLogFileMax, func() bool { return false }) > 0 {
				p.last, freed, written = now, 0, written+p.indexBytes
			}
		}
		return size.Costs{"GB of the index merged in a day with 128 deletions a minute": float64(written) / 1e9}
	})
}

func TestSize_MeasuringTheFiles(t *testing.T) {
	size.Flat(t, size.N(30, 3000), "value-log files", func(n int) size.Costs {
		dir := t.TempDir()
		for i := range uint64(n) {
			must.Do(os.WriteFile(filepath.Join(dir, logName(i+1)), []byte{1}, 0o600))
		}
		must.Do(os.Chtimes(dir, time.Time{}, time.Now().Add(-time.Minute)))
		var v inventory
		before := must.Get(v.measure(dir))
		must.Do(os.Remove(filepath.Join(dir, logName(1))))
		if after := must.Get(v.measure(dir)); after.files != uint64(n-1) || after.vlog != before.vlog-1 {
			t.Errorf("a removal has changed %+v to %+v", before, after)
		}
		return size.Costs{"files examined each second": float64(len(v.changing))}
	})
}

func TestStore_DoesNotKeepMappedWhatItHasWrittenOrRead(t *testing.T) {
	tier.Slow.Test(t)
	mappedMiB := func() float64 {
		return (size.OfProcess(t, os.Getpid(), "status", "RssFile") + size.OfProcess(t, os.Getpid(), "status", "RssShmem")) / 1024
	}
	s := openStore(t, testConfig(t, t.TempDir()))
	before := mappedMiB()
	blobs := fill(t, s, 1, 288, 4*mib)
	written := mappedMiB() - before
	checkAll(t, s, blobs, 4*mib, all)
	if read := mappedMiB() - before; written > 100 || read > 1024 {
		t.Errorf("%.0f MiB are mapped after writing, and %.0f after reading", written, read)
	}
}

// countingDisk mounts a disk with a read-ahead of 4 MiB. moved returns the bytes that it has read and written.
func countingDisk(t *testing.T) (dir string, moved func() float64) {
	d := newDisk(t, 1024*mib)
	must.Do(exec.Command("mkfs.ext4", "-qF", "-E", "lazy_itable_init=0", d.image).Run())
	d.mount(t)
	var st unix.Stat_t
	must.Do(unix.Stat(d.dir, &st))
	device := fmt.Sprintf("/sys/dev/block/%d:%d/", unix.Major(st.Dev), unix.Minor(st.Dev))
	setting := device + "queue/read_ahead_kb"
	old := must.Get(os.ReadFile(setting))
	must.Do(os.WriteFile(setting, []byte("4096"), 0))
	t.Cleanup(func() { must.Do(os.WriteFile(setting, old, 0)) })
	return d.dir, func() float64 {
		var other, read, written float64
		stat := strings.NewReader(string(must.Get(os.ReadFile(device + "stat"))))
		must.Get(fmt.Fscan(stat, &other, &other, &read, &other, &other, &other, &written))
		return (read + written) * 512
	}
}

func TestSize_DiskBytes(t *testing.T) {
	tier.Slow.Test(t)
	dir, moved := countingDisk(t)
	cfg := testConfig(t, filepath.Join(dir, "store"))
	cfg.ValueLogFileBytes, cfg.ReserveBytes = 64*mib, 100*mib
	s := openStore(t, cfg)
	costs := func(what string, bytes int, most float64, work func()) {
		before := moved()
		work()
		size.AtMost(t, "bytes that one disk moves for each byte: "+what, (moved()-before)/float64(bytes), most)
	}
	var large []*blob.Blob
	costs("blobs of 4 MiB", 256*mib, 3.2/3, func() { large = fillBy(t, s, 1, 64, 4*mib, 1) })
	costs("blobs of 128 KiB", 25*mib, 1.4, func() { fillBy(t, s, 2, 200, 128<<10, 1) })
	closeStore(t, s)
	closeStore(t, openStore(t, cfg)) // a start reads all of the newest file
	for _, path := range files(t, cfg.Dir, ".vlog") {
		f := must.Get(os.Open(path))
		must.Succeed(t, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
	}
	costs("a cold start", 281*mib, 0.03, func() { s = openStore(t, cfg) })
	costs("cold reads of 4 KiB", 64*4096, 20, func() {
		for _, b := range large {
			must.Get(s.Get(t.Context(), &fs.BlobInfo{ID: b.ID, Length: 4 * mib, Sum: b.Sums.Root()}, 3*mib, 4096))
		}
	})
	deleteSome(t, s, large, all)
	costs("freeing whole files", 256*mib, 0.3, func() { must.Do(s.Reclaim(t.Context())) })
	if left := diskUse(t, s).vlog; left > 30*mib {
		t.Errorf("%d MiB remain", left/mib)
	}
}

// The value-log files are sparse, and as long as those of a large disk. The page tables of the rest of
// the process change by some ten KiB meanwhile, so the files must take far more than that.
func TestSize_ColdStart(t *testing.T) {
	tier.Slow.Test(t)
	dir, moved := countingDisk(t)
	size.Flat(t, size.N(200, 1000), "files of 512 MiB", func(n int) size.Costs {
		cfg := testConfig(t, filepath.Join(dir, fmt.Sprint(n)))
		closeStore(t, openStore(t, cfg))
		logs := filepath.Join(cfg.Dir, badgerDir)
		must.Do(os.Rename(filepath.Join(logs, logName(1)), filepath.Join(logs, logName(uint64(n+1)))))
		for i := range uint64(n) {
			f := must.Get(os.Create(filepath.Join(logs, logName(i+1))))
			must.Get(f.Write(make([]byte, 32<<10)))
			must.Succeed(t, f.Truncate(valueLogFileMax), f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
		}
		bytes, tables := moved(), size.OfProcess(t, os.Getpid(), "status", "VmPTE")
		defer closeStore(t, openStore(t, cfg))
		tables = (size.OfProcess(t, os.Getpid(), "status", "VmPTE") - tables) / float64(n)
		if tables > 8 {
			t.Errorf("each of %d files takes %.1f KiB of page tables, and DESIGN.md says 8", n, tables)
		}
		return size.Costs{
			"KiB that a cold start moves, for each file":      (moved() - bytes) / 1024 / float64(n),
			"KiB of page tables after a start, for each file": tables,
		}
	})
}

// After a failed sync, the kernel's cache may have bytes that the disk lacks.
func TestOpen_ReadsTheNewestLogFromTheDisk(t *testing.T) {
	dir, moved := countingDisk(t)
	cfg := testConfig(t, filepath.Join(dir, "store"))
	s := openStore(t, cfg)
	fillBy(t, s, 1, 2, 4*mib, 1)
	closeStore(t, s)
	for _, path := range files(t, cfg.Dir, ".vlog") {
		must.Get(os.ReadFile(path))
	}
	before := moved()
	closeStore(t, openStore(t, cfg))
	if n := moved() - before; n < 8*mib {
		t.Errorf("the disk has delivered only %.0f bytes", n)
	}
}
