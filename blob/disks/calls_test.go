package disks

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/test/must"
)

// newFaultyMachine returns a machine with two disks, which call faults at their failpoints.
func newFaultyMachine(t *testing.T, faults func(path, step string) error) *machine {
	m := newMachine(t, 2, 0)
	for _, path := range m.paths {
		at := func(step string) error { return faults(path, step) }
		m.disk(path).Store = memstore.New(memstore.Config{Node: "n1", Faults: at})
	}
	return m
}

// orderOf returns the working disks in the order in which they are asked for a blob.
func orderOf(s *Set, id fs.BlobID) []member {
	open, _ := s.working()
	order(open, id)
	return open
}

func oneBlob() *blob.Blob { return blob.New(blobtest.ID(1, 1), []byte("data")) }

func TestStage_TriesTheNextDiskOnlyAfterAFaultOfTheDisk(t *testing.T) {
	for _, c := range []struct{ first, second, want error }{
		{fs.ErrUnavailable, nil, nil},
		{fs.ErrNoSpace, nil, nil},
		{fs.ErrCorrupt, nil, nil},
		{fs.ErrClosed, nil, nil},
		{errors.New("input/output error"), nil, nil},
		{fs.ErrInvalid, nil, fs.ErrInvalid},
		{fs.ErrNoSpace, fs.ErrNoSpace, fs.ErrNoSpace},
		// A mount drops its data after ErrNoSpace.
		{fs.ErrNoSpace, fs.ErrUnavailable, fs.ErrUnavailable},
		{fs.ErrUnavailable, fs.ErrNoSpace, fs.ErrUnavailable},
	} {
		results := []error{c.first, c.second}
		s := newFaultyMachine(t, func(_, step string) (err error) {
			if step == "stage.before" {
				err, results = results[0], results[1:]
			}
			return err
		}).open()
		if _, err := s.Stage(t.Context(), blobtest.Tx(1, 1), oneBlob()); !errors.Is(err, c.want) {
			t.Errorf("the disks say %v and %v: got %v, want %v", c.first, c.second, err, c.want)
		}
	}
}

func TestStage_IsNoYesVoteIfTheSessionEndsMeanwhile(t *testing.T) {
	ended := false
	m := newFaultyMachine(t, func(_, step string) error {
		if step == "stage.after" {
			ended = true
		}
		return nil
	})
	m.fence = func(epoch fs.Epoch, session fs.SessionID) bool { return ended && epoch == 7 && session == 2 }
	tx := blob.Tx{ID: fs.TxID{Session: 2, Seq: 3}, Epoch: 7}
	if _, err := m.open().Stage(t.Context(), tx, oneBlob()); !errors.Is(err, fs.ErrFenced) {
		t.Errorf("got %v", err)
	}
}

func TestStage_ReplacesADamagedCopyOnItsDisk(t *testing.T) {
	m, b := newMachine(t, 2, 0), oneBlob()
	s := m.open()
	last := m.disk(orderOf(s, b.ID)[1].path)
	must.Get(last.Stage(t.Context(), blobtest.Tx(1, 1), b))
	last.Damage(b.ID, 0)
	must.Get(s.Stage(t.Context(), blobtest.Tx(1, 1), b))
	if _, err := last.Get(t.Context(), new(b.Info(nil)), 0, 1); err != nil {
		t.Error(err)
	}
}

func TestChangesOfABlob_ExcludeItsMove(t *testing.T) {
	var s *Set
	b := oneBlob()
	lock := func() *sync.RWMutex { return &s.locks.use(b.ID).RWMutex }
	var probing sync.Mutex // the disks are called at the same time
	m := newFaultyMachine(t, func(_, step string) error {
		probing.Lock()
		defer probing.Unlock()
		if strings.HasSuffix(step, ".after") && lock().TryLock() {
			lock().Unlock()
			t.Errorf("a move can begin at %s", step)
		}
		return nil
	})
	m.faults = func(step string) error {
		if lock().TryRLock() {
			lock().RUnlock()
			t.Errorf("a change can begin at %s", step)
		}
		return nil
	}
	s = m.open()
	ctx, ids := t.Context(), []fs.BlobID{b.ID}
	must.Get(s.Stage(ctx, blobtest.Tx(1, 1), b))
	must.Succeed(t, s.Commit(ctx, ids), s.move(ctx, orderOf(s, b.ID)[0], b.ID), s.Drop(ctx, []blob.Staged{{ID: b.ID}}),
		s.Delete(ctx, ids))
}

func TestErrorOfOneWorkingDisk_IsNotHidden(t *testing.T) {
	var broken atomic.Value // the path of the disk
	m := newFaultyMachine(t, func(path, _ string) error {
		if broken.Load() == path {
			return fs.ErrUnavailable
		}
		return nil
	})
	s, b := m.open(), oneBlob()
	ctx, ids, asked := t.Context(), []fs.BlobID{b.ID}, orderOf(s, b.ID)
	broken.Store(asked[0].path)
	_, get := s.Get(ctx, new(b.Info(nil)), 0, 1)
	_, list := s.List(ctx, fs.BlobID{}, 10)
	_, staged := s.Staged(ctx)
	for name, err := range map[string]error{"get": get, "list": list, "staged": staged, "commit": s.Commit(ctx, ids),
		"drop": s.Drop(ctx, []blob.Staged{{ID: b.ID}}), "delete": s.Delete(ctx, ids), "compress": s.Compress(ctx, ids, true)} {
		if !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("%s: %v", name, err)
		}
	}
	must.Get(asked[1].store.Stage(ctx, blobtest.Tx(1, 1), b))
	if _, err := s.Get(ctx, new(b.Info(nil)), 0, 1); err != nil {
		t.Errorf("get a blob that the other disk has: %v", err)
	}
}

func TestStage_MakesNoSecondCopy(t *testing.T) {
	s, b := newMachine(t, 2, 0).open(), oneBlob()
	disks := orderOf(s, b.ID)
	must.Get(disks[1].store.Stage(t.Context(), blobtest.Tx(1, 1), b))
	must.Get(s.Stage(t.Context(), blobtest.Tx(1, 2), b))
	if first, last := mustList(t, disks[0].store), mustList(t, disks[1].store); len(first) > 0 || last[0].Tx.ID.Seq != 2 {
		t.Errorf("the disks have %+v and %+v", first, last)
	}
}

// A mount drops its data after ErrNoSpace.
func TestStage_DoesNotTakeUnknownSpaceForAFullDisk(t *testing.T) {
	var broken atomic.Bool
	s := newFaultyMachine(t, func(_, step string) error {
		if broken.Load() && step == "usage.before" {
			return fs.ErrUnavailable
		}
		return nil
	}).open()
	broken.Store(true)
	if _, err := s.Stage(t.Context(), blobtest.Tx(1, 1), oneBlob()); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("got %v", err)
	}
}

func TestCalls_ReachDisksThatHangOrAreDrained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, ctx := newMachine(t, 2, 0), t.Context()
		m.faults = func(string) error { return fs.ErrUnavailable } // no blob moves
		s := m.open()
		var blobs []*blob.Blob
		var ids []fs.BlobID
		for i, path := range m.paths {
			b := blob.New(blobtest.ID(1, uint64(i+1)), []byte("data"))
			must.Get(m.disk(path).Stage(ctx, blobtest.Tx(1, 1), b))
			blobs, ids = append(blobs, b), append(ids, b.ID)
		}
		must.Succeed(t, s.Change(m.paths[0], fs.DiskDrain))
		m.disk(m.paths[1]).hangs.Store(true)
		expectState(t, s, m.paths[1], fs.DiskHangs)
		if staged := must.Get(s.Staged(ctx)); len(staged) != 2 || len(mustList(t, s)) != 2 || missing(t, s, blobs) > 0 {
			t.Errorf("a blob is missing; staged are %+v", staged)
		}
		for _, on := range []bool{true, false} {
			must.Succeed(t, s.Compress(ctx, ids, on))
			for i, path := range m.paths {
				if m.disk(path).Compressed(ids[i]) != on {
					t.Errorf("the compression on %s is not %t", path, on)
				}
			}
		}
		must.Succeed(t, s.Commit(ctx, ids))
		if staged := must.Get(s.Staged(ctx)); len(staged) > 0 {
			t.Errorf("still staged: %+v", staged)
		}
	})
}

func TestDrop_IsCountedAndLocksAllItsBlobsBeforeADiskSeesIt(t *testing.T) {
	var s *Set
	staged := []blob.Staged{{ID: blobtest.ID(1, 1)}, {ID: blobtest.ID(1, 2)}, {ID: blobtest.ID(2, 3)}}
	m := newFaultyMachine(t, func(_, step string) error {
		if step != "drop.before" {
			return nil
		}
		for _, d := range staged {
			if lock := &s.locks.use(d.ID).RWMutex; lock.TryLock() {
				lock.Unlock()
				t.Errorf("blob %s can be moved", d.ID)
			}
		}
		if s.Drops() != 1 {
			t.Error("the drop is not counted yet")
		}
		return nil
	})
	s = m.open()
	must.Succeed(t, s.Drop(t.Context(), staged))
}

// DiskFailedError is an ErrNotExist, which says that no other disk has the blob.
func TestGet_BlamesAFailedDiskOnlyIfAllOthersLackTheBlob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, b := newMachine(t, 2, 0), oneBlob()
		s, d := m.open(), m.disk(m.paths[1])
		expect := func(want error) {
			t.Helper()
			synctest.Wait()
			if _, err := s.Get(t.Context(), new(b.Info(nil)), 0, 1); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		}
		m.pull(m.paths[0])
		expect(fs.ErrNotExist)
		must.Get(d.Stage(t.Context(), blobtest.Tx(1, 1), b))
		d.Damage(b.ID, 0)
		expect(fs.ErrCorrupt)
		m.slow = make(chan struct{})
		defer close(m.slow)
		d.failed <- errors.New("killed")
		expect(fs.ErrUnavailable)
	})
}

func TestGet_ReportsDamageOnAnyDisk(t *testing.T) {
	for i := range 2 {
		m, b := newMachine(t, 2, 0), oneBlob()
		must.Get(m.disk(m.paths[i]).Stage(t.Context(), blobtest.Tx(1, 1), b))
		m.disk(m.paths[i]).Damage(b.ID, 0)
		if _, err := m.open().Get(t.Context(), new(b.Info(nil)), 0, 1); !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("disk %d: %v", i, err)
		}
	}
}

func TestStage_NeitherAsksADiskThatHangsNorFillsOneThatIsDrained(t *testing.T) {
	m := newFaultyMachine(t, func(path, step string) error {
		if path == "/mnt/1" && step == "get.before" || step == "stage.before" {
			t.Errorf("%s on %s", step, path)
		}
		return nil
	})
	s := m.open()
	m.disk("/mnt/1").hangs.Store(true)
	must.Succeed(t, s.Change("/mnt/2", fs.DiskDrain))
	if _, err := s.Stage(t.Context(), blobtest.Tx(1, 1), oneBlob()); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("got %v", err)
	}
}
