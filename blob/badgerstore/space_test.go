package badgerstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/fs"
	diskspace "dfs/raftmeta/space"
	"dfs/test/loopdisk"
	"dfs/test/must"
	"dfs/test/tier"
)

// smallDisk mounts a tmpfs of the given size.
func smallDisk(t *testing.T, bytes uint64) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("mounting a small disk needs root")
	}
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%d", bytes)); err != nil {
		t.Skipf("mount a small disk: %v", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Errorf("unmount: %v", err)
		}
	})
	return dir
}

// stageUntilFull stages blobs of 1 MiB until the store refuses one, and returns the staged ones.
func stageUntilFull(t *testing.T, s *Store, session uint64) []*blob.Blob {
	t.Helper()
	var kept []*blob.Blob
	for i := uint64(1); i < 2000; i++ {
		b := seeded(session, i, mib)
		_, err := s.Stage(t.Context(), blobtest.Tx(session, 1), b)
		if errors.Is(err, fs.ErrNoSpace) {
			return kept
		}
		if err != nil {
			t.Fatalf("stage: %v", err)
		}
		kept = append(kept, &blob.Blob{ID: b.ID, Sums: b.Sums})
	}
	t.Fatal("the store never became full")
	return nil
}

func TestFullDisk_ReadsAndDeletesGoOnAndSpaceComesBack(t *testing.T) {
	tier.Slow.Test(t)
	loopdisk.OnEach(t, 200*mib, fillAndEmpty)
}

func fillAndEmpty(t *testing.T, dir string) {
	cfg := Config{Dir: dir, NodeID: "n1", ReserveBytes: 100 * mib, ReclaimEvery: 20 * time.Millisecond,
		Logger: testConfig(t, "").Logger}
	s := openStore(t, cfg)
	for round := uint64(1); round <= 4; round++ {
		kept := stageUntilFull(t, s, round)
		if len(kept) < 30 {
			t.Fatalf("round %d: the store is full with only %d of 200 MiB", round, len(kept))
		}
		u, err := s.Usage(t.Context())
		if err != nil || !u.ReadOnly {
			t.Fatalf("the usage of a full store is %+v, %v", u, err)
		}
		checkAll(t, s, kept, mib, all)
		deleteSome(t, s, kept, all)
		within(t, 30*time.Second, func() bool {
			u, err := s.Usage(t.Context())
			return err == nil && !u.ReadOnly && u.FreeBytes > 40*mib
		})
	}
	select {
	case err := <-s.Failed():
		t.Fatal(err)
	default:
	}
}

// Other files take all space but the store's reserve.
func TestDiskFilledByOthers_RefusesStagesAndDeletes(t *testing.T) {
	refuseStagesAndDelete(t, smallDisk(t, 300*mib))
}

func TestReclaimedSpace_TakesBlobsAtOnceOnEachFilesystem(t *testing.T) {
	tier.Slow.Test(t)
	loopdisk.OnEach(t, 300*mib, refuseStagesAndDelete)
}

func refuseStagesAndDelete(t *testing.T, dir string) {
	cfg := Config{Dir: filepath.Join(dir, "store"), NodeID: "n1", ReserveBytes: 64 * mib, ReclaimEvery: time.Hour,
		Logger: testConfig(t, "").Logger}
	s := openStore(t, cfg)
	kept := fill(t, s, 1, 60, mib)
	loopdisk.Fill(t, filepath.Join(dir, "other"), 40*mib)
	if _, err := s.Stage(t.Context(), blobtest.Tx(1, 1), seeded(1, 1000, mib)); !errors.Is(err, fs.ErrNoSpace) {
		t.Fatalf("stage on a full disk: %v", err)
	}
	u, err := s.Usage(t.Context())
	if err != nil || !u.ReadOnly || u.FreeBytes != 0 {
		t.Fatalf("usage is %+v, %v; want read-only with no free bytes", u, err)
	}
	checkAll(t, s, kept, mib, all)
	deleteSome(t, s, kept, func(i int) bool { return i < 55 })
	if err := s.Reclaim(t.Context()); err != nil {
		t.Fatal(err)
	}
	checkAll(t, s, kept, mib, func(i int) bool { return i >= 55 })
	if _, err := s.Stage(t.Context(), blobtest.Tx(1, 1), seeded(1, 1001, mib)); err != nil {
		t.Fatalf("stage after space was freed: %v", err)
	}
}

func TestSpace_CountsWhatIsInFlight(t *testing.T) {
	dir := t.TempDir()
	s := &space{dir: dir, shared: unsharedDisk{}, max: 64 * mib}
	n := 0
	for s.admit(4*mib) == nil {
		if n++; n > 16 {
			t.Fatal("admitted more blobs than fit")
		}
	}
	if n < 12 {
		t.Fatalf("admitted only %d blobs of 4 MiB to a store of 64 MiB", n)
	}
	for range n {
		s.release(4*mib, false)
	}
	if err := s.admit(4 * mib); err != nil {
		t.Fatalf("admit after all blobs were released: %v", err)
	}
}

func TestReadOnly_EndsOnlyWhenThereIsSpaceForManyBlobs(t *testing.T) {
	s := &space{dir: t.TempDir(), shared: unsharedDisk{}, max: 256 * mib}
	set := func(used uint64) bool {
		s.used, s.written, s.at = used, 0, time.Now().Add(time.Hour) // prevents a measurement
		r, err := s.state()
		if err != nil {
			t.Fatal(err)
		}
		return r.readOnly
	}
	for _, step := range []struct {
		freeMiB  uint64
		readOnly bool
	}{{128, false}, {9, false}, {7, true}, {9, true}, {20, true}, {25, false}, {9, false}, {0, true}} {
		if got := set(256*mib - step.freeMiB*mib); got != step.readOnly {
			t.Fatalf("with %d MiB free, read-only is %v", step.freeMiB, got)
		}
	}
	for s.max = 32 * mib; s.max < 512*mib; s.max += 16 * mib {
		if free := diskspace.Writes.Bytes(s.max); !set(s.max) || set(s.max-free) {
			t.Errorf("a full store of %d MiB stays read-only with the %d bytes that the leader frees", s.max/mib, free)
		}
	}
}

func TestConfig_DefaultsFollowTheDisk(t *testing.T) {
	for _, c := range []struct {
		disk, reserve uint64
		file          int64
	}{
		{200 * mib, 100 * mib, 16 * mib},
		{10 << 30, 1 << 30, 64 * mib},
		{100 << 30, 5 << 30, 64 * mib},
		{2 << 40, (2 << 40) / 20, 128 * mib},
		{8 << 40, (8 << 40) / 20, 256 * mib},
	} {
		cfg := Config{}.withDefaults(c.disk)
		if cfg.ReserveBytes != c.reserve || cfg.ValueLogFileBytes != c.file {
			t.Errorf("a disk of %d bytes gets a reserve of %d and value-log files of %d", c.disk, cfg.ReserveBytes,
				cfg.ValueLogFileBytes)
		}
		if cfg.ReserveBytes < cfg.reserveMin() {
			t.Errorf("a disk of %d bytes gets a reserve of %d, but Badger needs %d", c.disk, cfg.ReserveBytes, cfg.reserveMin())
		}
	}
}

// crowdedDisk is a disk whose other users leave no space while it is full.
type crowdedDisk struct{ full atomic.Bool }

func (d *crowdedDisk) Reserve() uint64 {
	if d.full.Load() {
		return 1 << 60
	}
	return 0
}

func (d *crowdedDisk) Admit(int) error {
	if d.full.Load() {
		return fs.ErrNoSpace
	}
	return nil
}

// A write through a mapping would end the process.
func TestSharedDiskThatIsFull_RefusesEachWriteAndDoesNotFailTheStore(t *testing.T) {
	cfg, disk := testConfig(t, t.TempDir()), new(crowdedDisk)
	cfg.Shared = disk
	s := openStore(t, cfg)
	ids := []fs.BlobID{blobtest.ID(1, 1)}
	must.Succeed(t, stageCall(t, s, seeded(1, 1, 10))())
	disk.full.Store(true)
	for name, err := range map[string]error{
		"delete": s.Delete(t.Context(), ids), "flush": s.flush(), "rotate": s.reclaimer.rotate(t.Context()),
	} {
		if !errors.Is(err, fs.ErrNoSpace) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if u := must.Get(s.Usage(t.Context())); !u.ReadOnly || u.FreeBytes > 0 || u.Blobs != 1 || u.Staged != 1 {
		t.Errorf("got %+v", u)
	}
	if err := stageCall(t, s, seeded(1, 2, 10))(); !errors.Is(err, fs.ErrNoSpace) || !s.staging.TryAcquire(inFlightBytes) {
		t.Errorf("stage: %v, or it has kept its memory", err)
	}
	disk.full.Store(false)
	must.Succeed(t, s.Delete(t.Context(), ids))
}
