package vfs

import (
	"context"
	"fmt"

	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/fs/vfs/client"
)

// Whence says what Seek looks for.
type Whence int

// SeekData and SeekHole have the values of SEEK_DATA and SEEK_HOLE in lseek(2).
const (
	SeekData Whence = 3
	SeekHole Whence = 4
)

// Seek returns the first offset from off on that is data, or that is a hole. The end of the file
// counts as a hole.
func (h *Handle) Seek(ctx context.Context, off uint64, whence Whence) (uint64, error) {
	if err := h.usable(); err != nil {
		return 0, err
	}
	if err := h.n.Flush(ctx); err != nil { // only the leader knows all holes
		return 0, err
	}
	return h.f.seek(ctx, off, whence, func(ctx context.Context, r fs.Range) (*fs.Layout, error) {
		return h.f.client.LayoutAround(ctx, h.Ino(), r)
	})
}

// Seek is Handle.Seek for a file in a snapshot or in the trash.
func (s *FileReader) Seek(ctx context.Context, off uint64, whence Whence) (uint64, error) {
	return s.f.seek(ctx, off, whence, func(ctx context.Context, r fs.Range) (*fs.Layout, error) {
		rest := fs.SizeMax - min(r.From, fs.SizeMax)
		return client.Ask(ctx, s.f.client, metacall.Layout{Ino: s.ino, Off: r.From, Length: rest, NeededUntil: r.To})
	})
}

// seek calls layoutAround until it has found the answer. Each layout must cover at least a range.
func (f *FS) seek(ctx context.Context, off uint64, whence Whence,
	layoutAround func(context.Context, fs.Range) (*fs.Layout, error)) (uint64, error) {
	if whence != SeekData && whence != SeekHole {
		return 0, fmt.Errorf("seek whence %d: %w", whence, fs.ErrInvalid)
	}
	for start := off; ; {
		step, cancel := context.WithTimeout(ctx, f.cfg.OpTimeout)
		// Each reply covers as much as all earlier ones.
		lay, err := layoutAround(step, fs.Range{From: off, To: off + (off - start) + 1})
		cancel()
		if err != nil {
			return 0, fs.UnavailableIfUnknown(err)
		}
		at, found, err := seek(lay, off, whence)
		if found || err != nil {
			return at, err
		}
		off = lay.More
	}
}

// seek looks for data or a hole in a layout. It returns false if it finds nothing and the layout is
// not complete (More). Data that was written since the last flush counts as a hole.
func seek(lay *fs.Layout, off uint64, whence Whence) (at uint64, found bool, err error) {
	size := lay.Attr.Size
	if off >= size {
		return 0, false, ErrNoData
	}
	if whence == SeekHole && lay.Attr.Used == size {
		return size, true, nil
	}
	at = off
	for _, e := range lay.Extents {
		if whence == SeekData {
			return max(e.Off, off), true, nil
		}
		if e.Off > at {
			return at, true, nil
		}
		at = e.End()
	}
	switch {
	case lay.More != 0:
		return at, whence == SeekHole && at < lay.More, nil
	case whence == SeekData:
		return 0, false, ErrNoData
	}
	return min(at, size), true, nil
}
