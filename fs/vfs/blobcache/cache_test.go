package blobcache

import (
	"bytes"
	"errors"
	"testing"

	"dfs/blob"
	"dfs/fs"
)

// source serves all fetches of a cache at once, from one blob.
type source struct {
	*Cache
	info fs.BlobInfo
	data []byte
	err  error
	got  []Want
}

func newSource(max int64, length int) *source {
	s := &source{data: make([]byte, length), info: fs.BlobInfo{ID: fs.BlobID{Session: 1, Counter: 1}, Length: uint32(length)}}
	for i := range s.data {
		s.data[i] = byte(i / 251)
	}
	s.Cache = New(max, func(w Want, p *Part) {
		s.got = append(s.got, w)
		if s.err != nil {
			s.Fill(p, nil, s.err)
			return
		}
		s.Fill(p, bytes.Clone(s.data[w.From:w.To]), nil)
	})
	return s
}

func (s *source) mustRead(t *testing.T, from, to uint32) {
	t.Helper()
	dst := make([]byte, to-from)
	for _, p := range s.Start(Want{Info: &s.info, From: from, To: to}) {
		data, start, err := p.Bytes(t.Context(), uint64(from), uint64(to))
		if err != nil {
			t.Fatal(err)
		}
		copy(dst[start-uint64(from):], data)
	}
	if !bytes.Equal(dst, s.data[from:to]) {
		t.Fatalf("[%d, %d) is wrong", from, to)
	}
}

func TestCache_FetchesWholeChunksOnce(t *testing.T) {
	s := newSource(10<<20, 3<<20)
	s.mustRead(t, 70_000, 70_010)
	if len(s.got) != 1 || s.got[0].From != blob.ChunkSize || s.got[0].To != 2*blob.ChunkSize {
		t.Fatalf("fetched %+v", s.got)
	}
	s.mustRead(t, 65_536, 131_072)
	s.mustRead(t, 0, 200_000) // two more parts, around the one that is there
	if len(s.got) != 3 {
		t.Errorf("%d fetches", len(s.got))
	}
	s.mustRead(t, 0, 3<<20)
	for _, w := range s.got {
		if w.To-w.From > fetchMax {
			t.Errorf("a fetch of %d bytes", w.To-w.From)
		}
	}
}

func TestCache_KeepsItsBound(t *testing.T) {
	s := newSource(3*blob.ChunkSize, 1<<20)
	for off := uint32(0); off < 1<<20; off += blob.ChunkSize {
		s.mustRead(t, off, off+1)
		s.mustRead(t, 0, 1)
		if s.Bytes() > 3*blob.ChunkSize {
			t.Fatalf("%d bytes", s.Bytes())
		}
	}
	if fetched := len(s.got); fetched != 16 {
		t.Errorf("%d fetches: what is in use is evicted", fetched)
	}
}

func TestCache_TriesAgainAfterAnError(t *testing.T) {
	s := newSource(1<<20, 100)
	s.err = fs.ErrUnavailable
	for _, p := range s.Start(Want{Info: &s.info, To: 100}) {
		if _, _, err := p.Bytes(t.Context(), 0, 100); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("got %v", err)
		}
	}
	s.err = nil
	s.mustRead(t, 0, 100)
}

// A session that may read only its own files asks for exactly the bytes that a file maps.
func TestCache_FetchesNoMoreThanTheFileHas(t *testing.T) {
	s := newSource(1<<20, 200_000)
	file := &blob.FileRef{Ino: 5, Off: 1000}
	s.Start(Want{Info: &s.info, From: 70_000, To: 70_100, File: file})
	s.Start(Want{Info: &s.info, From: 60_000, To: 70_050, File: file})
	if len(s.got) != 2 || s.got[0].From != 70_000 || s.got[0].To != 70_100 || s.got[1].From != 60_000 ||
		s.got[1].To != 70_000 || s.got[1].File.Off != 1000 {
		t.Errorf("fetched %+v", s.got)
	}
}

func TestCache_ReturnsWhatWasPut(t *testing.T) {
	s := newSource(1<<20, 200_000)
	s.Put(s.info.ID, s.data)
	s.mustRead(t, 0, 200_000)
	if len(s.got) > 0 {
		t.Errorf("fetched %+v", s.got)
	}
}

func TestReadAhead_GrowsWithSequentialReads(t *testing.T) {
	var r ReadAhead
	total, end := uint64(0), uint64(0)
	for off := uint64(0); off < 64<<20; off += 128 << 10 {
		from, to := r.Next(off, 128<<10, 8<<20)
		if from < to {
			if from < end {
				t.Fatalf("[%d, %d) is read ahead twice", from, end)
			}
			total, end = total+to-from, to
		}
		if end > off+128<<10+8<<20 {
			t.Fatalf("%d bytes ahead", end-off)
		}
	}
	if total < 60<<20 {
		t.Errorf("only %d bytes were read ahead", total)
	}
	for _, off := range []uint64{5 << 20, 50 << 20, 20 << 20} {
		if from, to := r.Next(off, 4096, 8<<20); from < to {
			t.Errorf("a random read at %d has [%d, %d) read ahead", off, from, to)
		}
	}
}
