package badgerstore

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/tier"
)

// Without rescueDamaged, Badger would lose all blobs behind a flipped bit in the file that it
// rewrites.
func TestReclaimOfADamagedFile_LosesOnlyTheDamagedBlob(t *testing.T) {
	tier.Slow.Test(t)
	inEachFormat(t, testReclaimOfADamagedFile)
}

func testReclaimOfADamagedFile(t *testing.T, config configFunc) {
	cfg := config(t, "")
	c, err := newCodec(&cfg)
	if err != nil {
		t.Fatal(err)
	}
	header := headerLen(c.valueVersion(), 16)
	for name, off := range map[string]int{
		"in the bytes":  70_000,
		"in our header": 12 - header,
		"in the key":    -header - versionLen - 5,
		// The victim is the second blob in the file.
		"in Badger's checksum": len(c.appendValue(nil, seeded(1, 2, mib))) - header + 1,
		// This byte is the expiry time.
		"in the header of Badger's record": -header - versionLen - keyLen - 1,
	} {
		t.Run(name, func(t *testing.T) {
			cfg := config(t, t.TempDir())
			cfg.ValueLogFileBytes = 8 * mib
			s := openStore(t, cfg)
			blobs := fillBy(t, s, 1, 28, mib, 1) // three full files and a part of a fourth
			victim := oldest(t, cfg.Dir)
			damageAt(t, cfg.Dir, victim, off)
			kept := func(i int) bool { return i%5 == 0 || blobs[i].ID == victim }
			deleteSome(t, s, blobs, func(i int) bool { return !kept(i) })
			// Badger notices a little later that a transaction has ended. Until then it keeps what that
			// could read, and with it the file.
			for try := 1; !missing(files(t, cfg.Dir, ".vlog"), "000001.vlog"); try++ {
				if try > 10 {
					t.Fatal("the damaged file still exists")
				}
				if err := s.Reclaim(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			checkAll(t, s, blobs, mib, func(i int) bool { return kept(i) && blobs[i].ID != victim })
			b := seeded(1, victim.Counter, mib)
			rightOrCorrupt(t, s, b)
			if _, err := s.Stage(t.Context(), blobtest.Tx(1, 2), b); err != nil {
				t.Fatal(err)
			}
			checkAll(t, s, blobs, mib, kept)
		})
	}
}

func rightOrCorrupt(t *testing.T, s *Store, b *blob.Blob) {
	t.Helper()
	info := b.Info(nil)
	r, err := s.Get(t.Context(), &info, 0, info.Length)
	if err == nil {
		_, err := r.Verify(&info, 0, info.Length)
		if err != nil {
			t.Fatal(err)
		}
	} else if !errors.Is(err, fs.ErrCorrupt) {
		t.Fatalf("get the damaged blob: %v", err)
	}
}

func missing(list []string, name string) bool {
	return !slices.ContainsFunc(list, func(path string) bool { return filepath.Base(path) == name })
}

// Badger trusts the lengths in a record. If they are wrong, it does not unlock the file.
func TestDamagedLengths_StopTheStore(t *testing.T) {
	for name, back := range map[string]int{"key length": 6, "value length": 5, "end of the value length": 2} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t, t.TempDir())
			s, err := Open(t.Context(), cfg)
			if err != nil {
				t.Fatal(err)
			}
			fill(t, s, 1, 4, mib)
			b := seeded(1, 1, mib)
			damageAt(t, cfg.Dir, b.ID, -headerLen(plainValue, 16)-versionLen-keyLen-back)
			rightOrCorrupt(t, s, b)
			if _, err := s.Stage(t.Context(), blobtest.Tx(2, 1), seeded(2, 1, 10)); s.leaked.Load() && err == nil {
				t.Error("a failed store accepts a blob")
			}
			if err := s.Close(); s.leaked.Load() != errors.Is(err, fs.ErrCorrupt) {
				t.Errorf("close: %v", err)
			}
			if s.leaked.Load() {
				if _, err := Open(t.Context(), cfg); !errors.Is(err, fs.ErrBusy) {
					t.Errorf("open while Badger still runs: %v", err)
				}
			}
		})
	}
}

// A child process has copies of the store's descriptors until it executes its program.
func TestClose_ReleasesTheDirectoryWhileChildProcessesStart(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	s := openStore(t, cfg)
	fds, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range fds {
		if path, _ := os.Readlink("/proc/self/fd/" + e.Name()); strings.HasPrefix(path, cfg.Dir) {
			fd, _ := strconv.Atoi(e.Name())
			inherited, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer unix.Close(inherited)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	openStore(t, cfg)
}

// oldest returns the first blob in the first value-log file.
func oldest(t *testing.T, dir string) fs.BlobID {
	t.Helper()
	data, err := os.ReadFile(files(t, dir, ".vlog")[0])
	if err != nil {
		t.Fatal(err)
	}
	return findBlobs(data)[1]
}

func TestFirstDamaged_ReadsWhatBadgerWrote(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	s := openStore(t, cfg)
	blobs := fill(t, s, 1, 40, mib)
	list := files(t, cfg.Dir, ".vlog")
	found := 0
	for _, path := range list[:len(list)-1] { // all but the active file
		at, err := firstDamaged(path)
		if err != nil || at != -1 {
			t.Fatalf("%s is intact, but firstDamaged returned %d, %v", filepath.Base(path), at, err)
		}
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		found += len(findBlobs(data))
	}
	if found == 0 || found > len(blobs) {
		t.Fatalf("found %d of %d blobs in the files that are not active", found, len(blobs))
	}
	data, err := os.ReadFile(list[0])
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range []int64{vlogHeader + 3, 5000, int64(len(data)) / 2, int64(len(data)) - 1} {
		path := filepath.Join(t.TempDir(), "x.vlog")
		writeFile(t, path, string(data))
		flip(t, path, at, data[at])
		if bad, err := firstDamaged(path); err != nil || bad < 0 || bad > at {
			t.Errorf("byte %d is damaged, but firstDamaged returned %d, %v", at, bad, err)
		}
	}
	short := filepath.Join(t.TempDir(), "short.vlog")
	writeFile(t, short, string(data[:len(data)-7]))
	if bad, err := firstDamaged(short); err != nil || bad < 0 {
		t.Errorf("the file is truncated, but firstDamaged returned %d, %v", bad, err)
	}
}

func TestNextGCFile_IsTheFileThatBadgerTakes(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	s := openStore(t, cfg)
	blobs := fill(t, s, 1, 80, mib)
	deleteSome(t, s, blobs, func(i int) bool { return i%3 > 0 })
	if err := s.flush(); err != nil {
		t.Fatal(err)
	}
	if next, err := s.reclaimer.nextGCFile(0.99); err != nil || next.path != "" {
		t.Fatalf("with too little garbage, nextGCFile returned %v, %v", next, err)
	}
	next, err := s.reclaimer.nextGCFile(0.5)
	if err != nil || next.path == "" {
		t.Fatalf("nextGCFile returned %v, %v", next, err)
	}
	if err := s.reclaimer.rewriteNext(t.Context(), 0.5); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Lstat(next.path); err == nil {
		t.Fatalf("Badger has rewritten another file than %s", filepath.Base(next.path))
	}
}

// Badger would never return from Reclaim.
func TestFlippedBitInTheDiscardCounts_IsCorrected(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.ValueLogFileBytes = 8 * mib
	s := openStore(t, cfg)
	blobs := fillBy(t, s, 1, 28, mib, 1)
	deleteSome(t, s, blobs, func(i int) bool { return i%5 > 0 })
	if err := s.flush(); err != nil {
		t.Fatal(err)
	}
	closeStore(t, s)
	path := filepath.Join(cfg.Dir, badgerDir, discardFile)
	counts, err := os.ReadFile(path)
	if err != nil || counts[7] == 0 {
		t.Fatalf("the first value-log file has no garbage: %v", err)
	}
	flip(t, path, 2, counts[2])
	s = openStore(t, cfg)
	if err := s.Reclaim(t.Context()); err != nil {
		t.Fatal(err)
	}
	if !missing(files(t, cfg.Dir, ".vlog"), "000001.vlog") {
		t.Error("the space of deleted blobs is not free")
	}
	checkAll(t, s, blobs, mib, func(i int) bool { return i%5 == 0 })
}

// A flipped bit or a crash can make the count too high.
func TestWrongDiscardCount_LosesNoBlob(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	s := openStore(t, cfg)
	blobs := fillBy(t, s, 1, 4, 2000, 1)
	deleteSome(t, s, blobs, func(i int) bool { return i < 3 })
	must.Do(s.flush())
	closeStore(t, s)
	flip(t, filepath.Join(cfg.Dir, badgerDir, discardFile), 13, 0)
	s = openStore(t, cfg)
	must.Do(s.reclaimer.rewriteNext(t.Context(), 0.99))
	checkAll(t, s, blobs, 2000, func(i int) bool { return i == 3 })
}

func TestUnreadableFile_StaysAndDoesNotBlockTheOthers(t *testing.T) {
	var badSector error = unix.EIO
	cfg := testConfig(t, t.TempDir())
	cfg.ValueLogFileBytes = 8 * mib
	cfg.Faults = func(step string) (err error) {
		if step == "rewrite.read" {
			err, badSector = badSector, nil
		}
		return err
	}
	s := openStore(t, cfg)
	blobs := fillBy(t, s, 1, 16, mib, 1)
	deleted := func(i int) bool { return i > 0 && i < 12 }
	deleteSome(t, s, blobs, deleted)
	before := files(t, cfg.Dir, ".vlog")
	if err := s.Reclaim(t.Context()); !errors.Is(err, unix.EIO) {
		t.Fatalf("the first round: %v", err)
	}
	must.Do(s.Reclaim(t.Context()))
	if after := files(t, cfg.Dir, ".vlog"); !slices.Contains(after, before[0]) || slices.Contains(after, before[1]) {
		t.Errorf("of %v, only the second should be gone: %v", before, after)
	}
	s.reclaimer.unreadable[before[0]] = time.Now().Add(-rereadPause)
	must.Do(s.Reclaim(t.Context()))
	if slices.Contains(files(t, cfg.Dir, ".vlog"), before[0]) {
		t.Error("the first file stays although it can be read again")
	}
	checkAll(t, s, blobs, mib, func(i int) bool { return !deleted(i) })
}

func TestFindBlobsFrom_FindsABlobOnceAtTheEdgeOfAPiece(t *testing.T) {
	id := blobtest.ID(1, 2)
	start := slices.Concat(keyOf(valuePrefix, id), make([]byte, versionLen), []byte(valueMagic))
	for at := searchBytes - len(start) - 1; at <= searchBytes+1; at++ {
		found := must.Get(findBlobsFrom(bytes.NewReader(append(make([]byte, at), start...)), 0))
		if !slices.Equal(found, []fs.BlobID{id}) {
			t.Errorf("at %d: %v", at, found)
		}
	}
}

// withHalfAFileOfGarbage returns a store whose first value-log file is not active. The first four
// of its eight blobs of 2000 bytes are deleted.
func withHalfAFileOfGarbage(t *testing.T, cfg Config) (*Store, []*blob.Blob) {
	s := openStore(t, cfg)
	blobs := fillBy(t, s, 1, 8, 2000, 1)
	deleteSome(t, s, blobs, func(i int) bool { return i < 4 })
	must.Do(s.flush())
	closeStore(t, s)
	return openStore(t, cfg), blobs
}

func TestRewrite_KeepsTheBlobsBehindADamagedRecordOfGarbage(t *testing.T) {
	for name, c := range map[string]struct {
		allCountsAsGarbage bool
		want               error
	}{"right count": {}, "count too high": {allCountsAsGarbage: true}, "no space for the copies": {want: fs.ErrNoSpace}} {
		t.Run(name, func(t *testing.T) {
			cfg, disk := testConfig(t, t.TempDir()), new(crowdedDisk)
			cfg.Shared = disk
			s, blobs := withHalfAFileOfGarbage(t, cfg)
			damageAt(t, cfg.Dir, blobs[3].ID, -headerLen(plainValue, 1)-versionLen-keyLen-4) // the length of the key
			file := must.Get(s.reclaimer.nextGCFile(garbageShare))
			if c.allCountsAsGarbage {
				must.Do(file.setGarbage(file.size))
			}
			disk.full.Store(c.want != nil)
			if err := s.reclaimer.rewriteNext(t.Context(), garbageShare); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
			checkAll(t, s, blobs, 2000, func(i int) bool { return i >= 4 })
		})
	}
}

func TestRewrite_ExcludesMergesAndStopsWhenTheStoreFails(t *testing.T) {
	var s *Store
	cfg := testConfig(t, t.TempDir())
	cfg.Faults = func(step string) error {
		if step != "rewrite.read" {
			return nil
		}
		if s.mergeMu.TryLock() {
			s.mergeMu.Unlock()
			t.Error("a merge could make Badger choose a file that was not checked")
		}
		s.failure.set(unix.EIO)
		return nil
	}
	s, _ = withHalfAFileOfGarbage(t, cfg)
	err := s.reclaimer.rewriteNext(t.Context(), garbageShare)
	if logs := files(t, cfg.Dir, ".vlog"); !errors.Is(err, unix.EIO) || missing(logs, "000001.vlog") {
		t.Errorf("got %v, and the store has %q", err, logs)
	}
}

func TestFindBlobsFrom_DoesNotTakeAReadErrorForTheEnd(t *testing.T) {
	unreadable := must.Get(os.Open(t.TempDir()))
	defer unreadable.Close()
	if _, err := findBlobsFrom(unreadable, 0); !errors.Is(err, unix.EISDIR) {
		t.Errorf("got %v", err)
	}
}

// Otherwise a reader could map the file anew while Badger unmaps it.
func TestRewrite_RetiresTheMappingOfItsFile(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	s, _ := withHalfAFileOfGarbage(t, cfg)
	reading := s.db.NewTransaction(false)
	defer reading.Discard()
	defer reading.NewIterator(keysOnly(indexPrefix)).Close() // Badger keeps a rewritten file mapped until then
	must.Succeed(t, s.reclaimer.rewriteNext(t.Context(), garbageShare))
	_, after, _ := strings.Cut(string(must.Get(os.ReadFile("/proc/self/smaps"))),
		must.Get(filepath.EvalSymlinks(filepath.Join(s.space.dir, logName(1)))))
	_, after, _ = strings.Cut(after, "VmFlags:")
	if flags, _, _ := strings.Cut(after, "\n"); !slices.Contains(strings.Fields(flags), "sr") { // Retire advises sequential reads
		t.Errorf("the mapping has the flags %q", flags)
	}
}
