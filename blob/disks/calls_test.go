package disks

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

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
	m.fence = func(fs.Epoch, fs.SessionID) bool { return ended }
	if _, err := m.open().Stage(t.Context(), blobtest.Tx(1, 1), oneBlob()); !errors.Is(err, fs.ErrFenced) {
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
	lock := func() *sync.RWMutex { return &s.locks[lockOf(b.ID)] }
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
