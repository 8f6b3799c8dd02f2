package disks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/test/must"
)

// waitMax is how long a test waits for a condition.
const waitMax = time.Minute

// testDisk is a disk in memory, which keeps its blobs when it fails.
type testDisk struct {
	*memstore.Store
	failed chan error
	hangs  atomic.Bool
	onList atomic.Pointer[func()] // called before each List
	onMiss atomic.Pointer[func()] // called once, after a Get has failed

	closeErr   error
	clusterErr error
	device     uint64
	class      string
}

func (d *testDisk) Class() string { return cmp.Or(d.class, fs.ClassOther) }

func (d *testDisk) List(ctx context.Context, after fs.BlobID, limit int) ([]blob.Entry, error) {
	if f := d.onList.Load(); f != nil {
		(*f)()
	}
	return d.Store.List(ctx, after, limit)
}

func (d *testDisk) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	r, err := d.Store.Get(ctx, info, off, n)
	if err != nil {
		if f := d.onMiss.Swap(nil); f != nil {
			(*f)()
		}
	}
	return r, err
}

func (d *testDisk) Device() uint64          { return d.device }
func (d *testDisk) Failed() <-chan error    { return d.failed }
func (d *testDisk) Hangs() bool             { return d.hangs.Load() }
func (d *testDisk) SetCluster(string) error { return d.clusterErr }
func (d *testDisk) Close() error            { return d.closeErr }
func (d *testDisk) Staged(ctx context.Context) ([]blob.Entry, error) {
	all, err := d.List(ctx, fs.BlobID{}, blob.ListMax)
	return slices.DeleteFunc(all, func(e blob.Entry) bool { return !e.Staged }), err
}

// machine has the disks of a node. A new Set finds them again, like a node that was restarted.
type machine struct {
	t      *testing.T
	record string
	paths  []string
	faults fs.Faults
	fence  func(fs.Epoch, fs.SessionID) bool
	log    *slog.Logger
	lost   atomic.Int64
	opens  atomic.Int64
	bad    chan fs.BlobID
	moved  atomic.Int64
	slow   chan struct{} // if set, a disk is opened only when it is closed

	mu      sync.Mutex
	mounted map[string]*testDisk
}

func newMachine(t *testing.T, disks int, bytes uint64) *machine {
	m := &machine{t: t, record: filepath.Join(t.TempDir(), "DISKS"), mounted: map[string]*testDisk{},
		bad: make(chan fs.BlobID, 100)}
	for i := range disks {
		path := fmt.Sprintf("/mnt/%d", i+1)
		m.paths = append(m.paths, path)
		m.plug(path, bytes)
	}
	return m
}

// plug puts a new disk in a place.
func (m *machine) plug(path string, bytes uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mounted[path] = &testDisk{Store: memstore.New(memstore.Config{Node: "n1", CapacityBytes: bytes}),
		failed: make(chan error, 1)}
}

func (m *machine) disk(path string) *testDisk {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mounted[path]
}

// pull takes a disk out.
func (m *machine) pull(path string) {
	d := m.disk(path)
	m.mu.Lock()
	delete(m.mounted, path)
	m.mu.Unlock()
	d.failed <- errors.New("pulled")
}

func (m *machine) putBack(path string, d *testDisk) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mounted[path] = d
}

func (m *machine) open() *Set {
	s, err := Open(m.t.Context(), Config{Paths: m.paths, Record: m.record, Faults: m.faults, Fence: m.fence, Logger: m.log,
		Lost: func() { m.lost.Add(1) }, Bad: func(id fs.BlobID) { m.bad <- id }, Moved: func() { m.moved.Add(1) },
		Open: func(_ context.Context, path string, _ bool) (Store, error) {
			m.opens.Add(1)
			m.mu.Lock()
			slow := m.slow
			m.mu.Unlock()
			if slow != nil {
				<-slow
			}
			if d := m.disk(path); d != nil {
				return d, nil
			}
			return nil, fs.ErrNotExist
		}})
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { _ = s.Close() })
	if err := s.SetCluster("test"); err != nil {
		m.t.Fatal(err)
	}
	return s
}

func TestSet_IsABlobStore(t *testing.T) {
	for _, disks := range []int{1, 2, 5} {
		t.Run(fmt.Sprint(disks), func(t *testing.T) {
			blobtest.Run(t, func(t *testing.T) blob.Store { return newMachine(t, disks, 0).open() },
				blobtest.WithCapacity(func(t *testing.T, bytes uint64) blob.Store {
					return newMachine(t, disks, bytes/uint64(disks)).open()
				}),
				blobtest.WithFence(func(t *testing.T, fence func(fs.Epoch, fs.SessionID) bool) blob.Store {
					m := newMachine(t, disks, 0)
					m.fence = fence
					return m.open()
				}),
				blobtest.WithReopen(func(t *testing.T) (blob.Store, func(t *testing.T) blob.Store) {
					m := newMachine(t, disks, 0)
					s := m.open()
					return s, func(*testing.T) blob.Store {
						_ = s.Close() // only the disks matter
						s = m.open()
						return s
					}
				}))
		})
	}
}

// fill stores n live blobs and returns them.
func fill(t *testing.T, s blob.Store, n int) (list []*blob.Blob) {
	t.Helper()
	var ids []fs.BlobID
	for i := range uint64(n) {
		b := blob.New(blobtest.ID(1, i+1), blobtest.Bytes(1000, i))
		if _, err := s.Stage(t.Context(), blobtest.Tx(1, 1), b); err != nil {
			t.Fatal(err)
		}
		list, ids = append(list, b), append(ids, b.ID)
	}
	if err := s.Commit(t.Context(), ids); err != nil {
		t.Fatal(err)
	}
	return list
}

// missing returns how many of the blobs the store does not return.
func missing(t *testing.T, s blob.Store, blobs []*blob.Blob) (n int) {
	t.Helper()
	for _, b := range blobs {
		info := b.Info(nil)
		switch _, err := s.Get(t.Context(), &info, 0, info.Length); {
		case errors.Is(err, fs.ErrNotExist):
			n++
		case err != nil:
			t.Fatal(err)
		}
	}
	return n
}

func stateOf(t *testing.T, s *Set, path string) fs.DiskStatus {
	for _, d := range s.Disks(t.Context()) {
		if d.Path == path {
			return d
		}
	}
	t.Fatalf("no disk %s", path)
	return fs.DiskStatus{}
}

func awaitFailed(t *testing.T, s *Set, path string) {
	t.Helper()
	must.Happen(t, waitMax, "the disk has failed", func() bool { return stateOf(t, s, path).State == fs.DiskFailed })
}

func TestNewBlobs_AreSpreadByTheSizeOfTheDisks(t *testing.T) {
	m := newMachine(t, 1, 1<<30)
	m.paths = append(m.paths, "/mnt/large")
	m.plug("/mnt/large", 3<<30)
	s := m.open()
	fill(t, s, 1000)
	if n := stateOf(t, s, "/mnt/large").Blobs; n < 700 || n > 800 {
		t.Errorf("a disk with three quarters of the space got %d of 1000 blobs", n)
	}
}

func TestPulledDisk_CostsOnlyItsBlobs(t *testing.T) {
	m := newMachine(t, 3, 0)
	s := m.open()
	blobs := fill(t, s, 300)
	on := int(stateOf(t, s, m.paths[1]).Blobs)
	m.pull(m.paths[1])
	awaitFailed(t, s, m.paths[1])
	if d := stateOf(t, s, m.paths[1]); d.Failures != 1 || !strings.Contains(d.Error, "pulled") {
		t.Errorf("the disk is %+v", d)
	}
	if n := missing(t, s, blobs); n != on || on == 0 {
		t.Errorf("%d blobs are missing, and the disk had %d", n, on)
	}
	list, err := s.List(t.Context(), fs.BlobID{}, blob.ListMax)
	if err != nil || len(list) != len(blobs)-on {
		t.Errorf("the list has %d blobs (%v), want %d", len(list), err, len(blobs)-on)
	}
	fill(t, s, 300) // as the keeper does
	if n := missing(t, s, blobs); n != 0 {
		t.Errorf("%d blobs are missing after they were replaced", n)
	}
	m.plug(m.paths[1], 0)
	if err := s.Change(m.paths[1], fs.DiskNew); err != nil {
		t.Fatal(err)
	}
	must.Happen(t, waitMax, "the new disk works", func() bool { return stateOf(t, s, m.paths[1]).State == fs.DiskWorks })
	for i := range uint64(100) {
		if _, err := s.Stage(t.Context(), blobtest.Tx(2, 1), blob.New(blobtest.ID(2, i+1), []byte("new"))); err != nil {
			t.Fatal(err)
		}
	}
	if stateOf(t, s, m.paths[1]).Blobs == 0 {
		t.Error("the new disk gets no blobs")
	}
}

// A disk is drained and then replaced. The new disk is to be used, also after a restart.
func TestReplacementOfADrainedDisk_IsNotDrained(t *testing.T) {
	m := newMachine(t, 2, 0)
	s := m.open()
	if err := s.Change(m.paths[1], fs.DiskDrain); err != nil {
		t.Fatal(err)
	}
	m.pull(m.paths[1])
	awaitFailed(t, s, m.paths[1])
	if err := s.Change(m.paths[1], fs.DiskNew); err != nil { // too early
		t.Fatal(err)
	}
	awaitFailed(t, s, m.paths[1])
	m.plug(m.paths[1], 0)
	if err := s.Change(m.paths[1], fs.DiskNew); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		must.Happen(t, waitMax, "the new disk works", func() bool { return stateOf(t, s, m.paths[1]).State == fs.DiskWorks })
		if d := stateOf(t, s, m.paths[1]); d.Draining || d.Failures > 0 {
			t.Errorf("the new disk is %+v", d)
		}
		_ = s.Close() // only the record matters
		s = m.open()
	}
}

// While a disk is being opened, nobody may conclude that its blobs are missing.
func TestStoreThatIsOpenedAgain_ReportsNothingAsMissing(t *testing.T) {
	m := newMachine(t, 2, 0)
	s := m.open()
	blobs := fill(t, s, 100)
	m.disk(m.paths[0]).failed <- fs.ErrUnavailable // its process has ended, and the disk is right
	must.Happen(t, waitMax, "the disk is used again", func() bool {
		d := stateOf(t, s, m.paths[0])
		return d.Failures == 1 && d.State == fs.DiskWorks
	})
	if n := missing(t, s, blobs); n != 0 {
		t.Errorf("%d blobs are missing", n)
	}
	m.disk(m.paths[0]).failed <- fs.ErrUnavailable
	awaitFailed(t, s, m.paths[0]) // the second failure counts
	if d := stateOf(t, s, m.paths[0]); d.State != fs.DiskFailed || d.Error == "" {
		t.Errorf("after two failures the disk is %+v", d)
	}
}

func TestDiskThatIsOpened_FailsTheList(t *testing.T) {
	m := newMachine(t, 2, 0)
	s := m.open()
	blobs := fill(t, s, 20)
	m.slow = make(chan struct{})
	m.disk(m.paths[0]).failed <- fs.ErrUnavailable
	must.Happen(t, waitMax, "the disk is being opened", func() bool { return stateOf(t, s, m.paths[0]).State == fs.DiskOpening })
	if list, err := s.List(t.Context(), fs.BlobID{}, 100); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("the list has %d of %d blobs, and the error is %v", len(list), len(blobs), err)
	}
	for _, b := range blobs {
		info := b.Info(nil)
		if _, err := s.Get(t.Context(), &info, 0, 1); errors.Is(err, fs.ErrNotExist) {
			t.Errorf("blob %s is said not to exist", b.ID)
		}
	}
	close(m.slow)
	must.Happen(t, waitMax, "all blobs are there", func() bool {
		list, err := s.List(t.Context(), fs.BlobID{}, 100)
		return err == nil && len(list) == len(blobs)
	})
}

func TestDiskThatIsOpened_DoesNotMakeTheNodeSeemFull(t *testing.T) {
	m := newMachine(t, 2, 1<<20)
	s := m.open()
	large := blob.New(fs.BlobID{Session: 9, Counter: 1}, make([]byte, 900<<10))
	if _, err := m.disk(m.paths[1]).Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: 9, Seq: 1}, Epoch: 1}, large); err != nil {
		t.Fatal(err)
	}
	m.slow = make(chan struct{})
	defer close(m.slow)
	m.disk(m.paths[0]).failed <- fs.ErrUnavailable
	must.Happen(t, waitMax, "the disk is being opened", func() bool { return stateOf(t, s, m.paths[0]).State == fs.DiskOpening })
	if u, err := s.Usage(t.Context()); err != nil || u.TotalBytes != 0 || u.ReadOnly {
		t.Errorf("the space is said to be known, or no blobs are taken: %+v, %v", u, err)
	}
	more := blob.New(blobtest.ID(9, 2), large.Data)
	if _, err := s.Stage(t.Context(), blobtest.Tx(9, 1), more); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("stage a blob that fits only on the disk that is being opened: %v, want ErrUnavailable", err)
	}
}

func TestHangingDisk_GetsNoNewBlobs(t *testing.T) {
	m := newMachine(t, 2, 0)
	s := m.open()
	m.disk(m.paths[0]).hangs.Store(true)
	fill(t, s, 100)
	if n := stateOf(t, s, m.paths[0]).Blobs; n != 0 {
		t.Errorf("the disk got %d blobs", n)
	}
}

func TestDiskThatHangsOrHasFailed_IsNotReportedAsFull(t *testing.T) {
	m := newMachine(t, 2, 0)
	m.plug(m.paths[1], 1) // too small for any blob
	s := m.open()
	stage := func(when string, want error) {
		t.Helper()
		b := blob.New(blobtest.ID(1, 1), []byte("data"))
		if _, err := s.Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: 1, Seq: 1}, Epoch: 1}, b); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", when, err, want)
		}
	}
	for _, path := range m.paths {
		m.disk(path).hangs.Store(true)
		stage("the disk with space hangs", fs.ErrUnavailable)
	}
	if must.Get(s.Usage(t.Context())).ReadOnly {
		t.Error("a node whose disks hang says that it is full")
	}
	m.disk(m.paths[1]).hangs.Store(false)
	for i, want := range []error{fs.ErrNoSpace, fs.ErrUnavailable} {
		m.pull(m.paths[i])
		awaitFailed(t, s, m.paths[i])
		stage(fmt.Sprintf("%d of 2 disks have failed", i+1), want)
	}
}

func TestDamagedRecord_IsWrittenAnew(t *testing.T) {
	m := newMachine(t, 2, 0)
	s := m.open()
	if err := s.Change(m.paths[0], fs.DiskDrain); err != nil {
		t.Fatal(err)
	}
	used, err := readRecord(m.record)
	if err != nil || len(used) != 2 || !used[0].Draining {
		t.Fatalf("the record has %v, %v", used, err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	flipByte(t, m.record)
	if _, err := readRecord(m.record); !errors.Is(err, fs.ErrCorrupt) {
		t.Fatalf("read a damaged record: %v", err)
	}
	m.open()
	if used, err = readRecord(m.record); err != nil || len(used) != 2 {
		t.Fatalf("the record has %v, %v", used, err)
	}
}

func TestDrop_IsCounted(t *testing.T) {
	s := newMachine(t, 2, 0).open()
	if err := s.Drop(t.Context(), nil); err != nil || s.Drops() != 1 {
		t.Errorf("%d drops, %v", s.Drops(), err)
	}
}

func TestStoresOnOneFilesystem_CountItsSpaceOnce(t *testing.T) {
	m := newMachine(t, 3, 1<<30)
	for i, device := range []uint64{7, 7, 8} {
		m.disk(m.paths[i]).device = device
	}
	s := m.open()
	expect := func(when string, gib uint64) {
		t.Helper()
		if u := must.Get(s.Usage(t.Context())); u.TotalBytes != gib<<30 || u.FreeBytes != gib<<30 {
			t.Errorf("%s: %+v, want %d GiB", when, u, gib)
		}
	}
	expect("two filesystems", 2)
	s.cfg.MaxBytes = 1 << 30
	expect("three stores with a limit", 3)
	s.cfg.MaxBytes = 0
	must.Succeed(t, s.Change(m.paths[0], fs.DiskDrain))
	expect("one of the two stores is drained", 2)
}
