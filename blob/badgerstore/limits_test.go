package badgerstore

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"dfs/blob"
	"dfs/fs"
)

func TestOpen_WithoutDescriptorsCallsNothingDamaged(t *testing.T) {
	const vlogs, size = 20, 4096
	cfg := testConfig(t, t.TempDir())
	var blobs []*blob.Blob
	for session := range uint64(vlogs) { // each start adds a value-log file
		s := openStore(t, cfg)
		blobs = append(blobs, fill(t, s, session+1, 1, size)...)
		closeStore(t, s)
	}
	var old syscall.Rlimit
	open, err := os.ReadDir("/proc/self/fd")
	if err = errors.Join(err, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old)); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: uint64(len(open) + vlogs),
		Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	_, err = Open(t.Context(), cfg)
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old); err != nil {
		t.Fatal(err)
	}
	if !errors.Is(err, syscall.EMFILE) || errors.Is(err, fs.ErrCorrupt) || strings.Contains(err.Error(), "move the directory") {
		t.Errorf("got %v", err)
	}
	s := openStore(t, cfg)
	checkAll(t, s, blobs, size, all)
}

func TestDefaultLimits_AreEnoughForADiskOf24TiB(t *testing.T) {
	for _, disk := range []uint64{1 << 40, 12<<40 - 1, 16 << 40, 24 << 40} {
		if files := disk / uint64(defaultValueLogFileBytes(disk)); files > filesWithin(mapCountDefault) {
			t.Errorf("a disk of %d GiB has %d files", disk>>30, files)
		}
	}
}

func TestSpace_IsFullBeforeTheStoreHasTooManyFiles(t *testing.T) {
	s := &space{dir: t.TempDir(), shared: unsharedDisk{}, filesMax: 3, fileBytes: 16 << 20}
	for files := range 3 {
		if err := s.admit(fs.BlobMax); err != nil {
			t.Fatalf("with %d files: %v", files, err)
		}
		s.release(fs.BlobMax, true)
		f, err := os.CreateTemp(s.dir, "*.vlog")
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		s.expire()
	}
	if err := s.admit(fs.BlobMax); !errors.Is(err, fs.ErrNoSpace) {
		t.Errorf("got %v, want %v", err, fs.ErrNoSpace)
	}
}

// The leader removes automatic snapshots if only a small share of the total is free.
func TestSpace_EmptyStoreWithFewFilesIsAllFree(t *testing.T) {
	s := &space{dir: t.TempDir(), shared: unsharedDisk{}, filesMax: 2, fileBytes: 16 << 20}
	if got, err := s.state(); err != nil || got.total != 32<<20 || got.free != got.total {
		t.Errorf("got %+v, %v; want 32 MiB, all free", got, err)
	}
}

func TestStage_LeavesTheLastDescriptorsToBadger(t *testing.T) {
	s := openStore(t, testConfig(t, t.TempDir()))
	t.Run("near the limit", func(t *testing.T) {
		var old syscall.Rlimit
		if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old); err != nil {
			t.Fatal(err)
		}
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 1024, Max: old.Max}); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old) }()
		err := error(nil)
		for n := uint64(1); err == nil; n++ { // other parts of the process take one descriptor after the other
			f, failed := os.Open(os.DevNull)
			if failed != nil || f.Fd() > 1000 {
				t.Fatalf("the store still accepts blobs: %v", failed)
			}
			t.Cleanup(func() { _ = f.Close() })
			if f.Fd() > 980 {
				_, err = s.Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: 1, Seq: 1}, Epoch: 1},
					blob.New(fs.BlobID{Session: 1, Counter: n}, []byte{1}))
			}
		}
		if !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("got %v", err)
		}
	})
	fill(t, s, 2, 1, 4096)
}
