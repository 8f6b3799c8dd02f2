package blobreader

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"dfs/fs"
	"dfs/fs/vfs/blobcache"
	"dfs/fs/vfs/session"
)

// Each fetch of a session with claims lies within one extent, and its claim says where that range
// begins in the file.
func TestClaims_NameTheirBytesOfTheFile(t *testing.T) {
	whole := fs.Extent{Off: 1000, Len: 300_000, Blob: fs.BlobID{Session: 1, Counter: 2}, BlobOff: 70_001}
	info := fs.BlobInfo{ID: whole.Blob, Length: 1 << 20}
	session := session.New(fs.Session{ID: 3, Epoch: 4, NeedsFileRef: true})
	var fetched []blobcache.Want
	var c *blobcache.Cache
	c = blobcache.New(1<<20, func(w blobcache.Want, p *blobcache.Part) {
		fetched = append(fetched, w)
		c.Fill(p, make([]byte, w.To-w.From), nil)
	})
	for _, r := range []fs.Range{{From: 150_000, To: 150_010}, {From: 1000, To: 301_000}, {From: 300_999, To: 301_000},
		{From: 1000, To: 1001}} {
		p := Piece{Extent: whole.Slice(r.From, r.To), Info: info, whole: whole, ino: 9, index: 5}
		list := c.Start(p.want(session))
		first, last := list[0], list[len(list)-1]
		if at := whole.BlobOff + (r.From - whole.Off); uint64(first.From) > at || uint64(last.To) < at+(r.To-r.From) {
			t.Errorf("%v is not covered by %d … %d", r, first.From, last.To)
		}
	}
	total := uint64(0)
	for _, w := range fetched {
		total += uint64(w.To - w.From)
		if uint64(w.From) < whole.BlobOff || uint64(w.To) > whole.BlobOff+whole.Len || w.To <= w.From {
			t.Errorf("fetched %d … %d, which the extent does not map", w.From, w.To)
		}
		if c := w.File; c == nil || c.Off-whole.Off != uint64(w.From)-whole.BlobOff || c.Ino != 9 || c.Index != 5 ||
			c.Session != 3 || c.Epoch != 4 {
			t.Errorf("byte %d of the blob is claimed as %+v", w.From, w.File)
		}
	}
	if len(fetched) != 3 || total != whole.Len { // one range in the middle, then what surrounds it, and nothing twice
		t.Errorf("%d bytes in %d fetches", total, len(fetched))
	}
}

func TestExtentBeyondItsBlob_IsNotRead(t *testing.T) {
	r, id := New(Config{}), fs.BlobID{Session: 1, Counter: 2}
	p := Piece{Extent: fs.Extent{Len: 10, Blob: id, BlobOff: 1}, Info: fs.BlobInfo{ID: id, Length: 10}}
	if err := r.Fill(t.Context(), make([]byte, 10), 0, []Piece{p}, nil); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("Fill: %v", err)
	}
	if _, err := r.Fetch(t.Context(), &p); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("Fetch: %v", err)
	}
}

// cachingStore is a store with a disk cache.
type cachingStore struct{ Store }

func (cachingStore) Keep(context.Context, *fs.BlobInfo, uint32, uint32) error { return nil }
func (cachingStore) Capacity() int64                                          { return 1 }

func TestDiskCache_IsNotUsedByASessionThatMayReadOnlyItsOwnFiles(t *testing.T) {
	for bound, want := range map[bool]error{false: nil, true: fs.ErrNotSupported} {
		s := session.New(fs.Session{ID: 3, NeedsFileRef: bound})
		r := New(Config{Store: cachingStore{}, Session: func() *session.Session { return s }})
		if err := r.Keep(t.Context(), nil); !errors.Is(err, want) {
			t.Errorf("bound %v: %v, want %v", bound, err, want)
		}
	}
}

func TestJoin_KeepsASingleByteBeforeAndBehindLentData(t *testing.T) {
	var l Lender
	p, lent := make([]byte, lendMin+2), bytes.Repeat([]byte("-"), lendMin)
	p[0], p[lendMin+1] = '<', '>'
	l.lend(11, lent)
	if got := bytes.Join(l.Join(p, 10), nil); string(got) != "<"+string(lent)+">" {
		t.Errorf("%d bytes, which begin with %.3q", len(got), got)
	}
}
