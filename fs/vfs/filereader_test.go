package vfs

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func TestFileReader_ShowsOneVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.mount(t, Config{ReadAhead: -1}), w.mount(t, Config{})
		old := pattern(1, 6<<20)
		f := m.create("f")
		f.mustWrite(t, old, 0) // not flushed yet
		s, err := m.OpenReader(ctxT(t), f.Ino())
		if err != nil {
			t.Fatal(err)
		}
		defer s.Release()
		read := func(size int) ([]byte, error) {
			p := make([]byte, size)
			n, err := s.Read(ctxT(t), p, 0)
			return p[:n], err
		}
		if p, err := read(100); err != nil || !bytes.Equal(p, old[:100]) {
			t.Fatalf("%d bytes, %v", len(p), err)
		}
		h := other.nameless(pattern(2, 7<<20))
		if _, err := h.Replace(ctxT(t), other.now("f")); err != nil {
			t.Fatal(err)
		}
		if p, err := read(8 << 20); err != nil || !bytes.Equal(p, old) {
			t.Fatalf("%d bytes, %v", len(p), err)
		}
		// When the old blobs have been deleted, reads say so.
		s.layout = state.NewPartial()
		if _, err := read(100); !errors.Is(err, fs.ErrConflict) {
			t.Errorf("of a layout that is no more: %v", err)
		}
		d, err := m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "d", 0o755)
		if err != nil {
			t.Fatal(err)
		}
		_, err = m.OpenReader(ctxT(t), d.Ino)
		mustBeErr(t, err, fs.ErrIsDir)
	})
}

func TestFileReader_CopiesOnlyItsVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, size := range []int{100, 2 * cloneMin} {
			w := newWorld(t, memleader.Config{})
			m, other := w.mount(t, Config{}), w.mount(t, Config{})
			f := m.create("f")
			f.mustWrite(t, pattern(1, size), 0)
			s, err := m.OpenReader(ctxT(t), f.Ino())
			if err != nil {
				t.Fatal(err)
			}
			defer s.Release()
			if _, err := other.nameless(pattern(2, size)).Replace(ctxT(t), other.now("f")); err != nil {
				t.Fatal(err)
			}
			_, err = s.CopyTo(ctxT(t), m.create("copy"), fs.Clone{Len: uint64(size)})
			mustBeErr(t, err, fs.ErrConflict)
		}
	})
}

// With ErrNotExist a server would tell its client that the file was deleted.
func TestFileReader_ReportsALostBlobAsDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, ctx := newWorld(t, memleader.Config{}), ctxT(t)
		h := w.mount(t, Config{InlineMax: -1}).stored("f", []byte("content"))
		must.Succeed(t, w.store.Delete(ctx, []fs.BlobID{w.onlyBlob(t)}))
		r := must.Get(w.mount(t, Config{}).OpenReader(ctx, h.Ino()))
		defer r.Release()
		mustBeErr(t, errOf(r.Read(ctx, make([]byte, 7), 0)), fs.ErrCorrupt)
	})
}

func TestFileReader_FillsHolesWithZeros(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		h := m.stored("f", []byte("a"))
		truncate(t, m, h, 4)
		r, p := must.Get(m.OpenReader(ctxT(t), h.Ino())), []byte("used")
		defer r.Release()
		if must.Get(r.Read(ctxT(t), p, 0)); string(p) != "a\x00\x00\x00" {
			t.Errorf("read %q", p)
		}
	})
}

func TestFileReader_EndsWithTheFileWhateverRangeIsAskedFor(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		r := must.Get(m.OpenReader(ctxT(t), m.stored("f", []byte("abc")).Ino()))
		defer r.Release()
		for end, want := range map[uint64]int{2: 2, 10: 3} {
			r.Until(end)
			if n := must.Get(r.Read(ctxT(t), make([]byte, 10), 0)); n != want {
				t.Errorf("until %d: %d bytes, want %d", end, n, want)
			}
		}
	})
}
