package vfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/fs/vfs/blobcache"
	"dfs/fs/vfs/blobreader"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/writeback"
	"dfs/raftmeta/state"
)

// FileReader is the content of a regular file at one Version. It does not change when the file
// does: blobs are immutable, and those of replaced content are kept for the cluster's garbage grace
// time. After that time, reads fail with ErrConflict. They also do if they need extents that the
// mount did not learn before the file changed. A read never mixes two Versions. If the file has not
// changed and no node has a blob, the error is ErrCorrupt. Only one goroutine at a time may use a
// FileReader. Release is called once, as the last method.
type FileReader struct {
	f      *FS
	ino    fs.Ino
	pinned *writeback.Inode // nil: the file is in a snapshot of the cluster, and cannot change
	attr   fs.Attr
	until  uint64
	layout *state.Partial // has only extents and blobs of the file
	ahead  blobcache.ReadAhead
}

// OpenReader opens the current content of a regular file, including what this mount has written to
// it.
func (f *FS) OpenReader(ctx context.Context, ino fs.Ino) (*FileReader, error) {
	if s, _ := ino.Snapshot(); s != 0 {
		a, err := ReadPast(ctx, f, ino, func(ctx context.Context, r fs.Reader) (fs.Attr, error) { return r.Getattr(ctx, ino) })
		if err != nil {
			return nil, fmt.Errorf("open inode %d: %w", ino, err)
		}
		return f.OpenReaderOf(a)
	}
	n, a, _, err := f.hold(ctx, ino, false)
	if err == nil {
		n.MarkKnown() // otherwise the last close of a file without a name would drop its data
		if err = cmp.Or(n.CheckWhole(), openable(a)); err == nil {
			_, err = n.OutsideSteps(ctx, func() (err error) {
				a, err = f.flushedAttr(ctx, n)
				return err
			})
		}
		if err != nil {
			f.unhold(n)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("open inode %d: %w", ino, err)
	}
	return &FileReader{f: f, ino: ino, pinned: n, attr: a, until: a.Size, layout: state.NewPartial()}, nil
}

// flushedAttr flushes a file, and returns attributes that fit their Version.
func (f *FS) flushedAttr(ctx context.Context, n *writeback.Inode) (fs.Attr, error) {
	if err := n.Flush(ctx); err != nil {
		return fs.Attr{}, err
	}
	if a, err := f.client.Getattr(ctx, n.Ino()); err != nil || !n.IsUnflushed() && f.cache.Pending(n.Ino()) == nil {
		return a, fs.StaleIfGone(err)
	}
	ctx, cancel := context.WithTimeout(ctx, f.cfg.OpTimeout)
	defer cancel()
	if err := n.Lock(ctx); err != nil { // otherwise the Version could have half of a write
		return fs.Attr{}, err
	}
	defer n.Unlock()
	if err := cmp.Or(n.DrainAll(ctx), f.writer.CommitJournal(ctx, n.Ino())); err != nil {
		return fs.Attr{}, err
	}
	a, err := f.client.Getattr(ctx, n.Ino())
	return a, fs.StaleIfGone(err)
}

// OpenReaderOf is OpenReader for an inode in a snapshot of the cluster, whose attributes are known.
func (f *FS) OpenReaderOf(a fs.Attr) (*FileReader, error) {
	if err := openable(a); err != nil {
		return nil, fmt.Errorf("open inode %d: %w", a.Ino, err)
	}
	return &FileReader{f: f, ino: a.Ino, attr: a, until: a.Size, layout: state.NewPartial()}, nil
}

// Snapshot is the old name of FileReader.
//
// Deprecated: Use FileReader.
type Snapshot = FileReader

// Snapshot is the old name of OpenReader.
//
// Deprecated: Use OpenReader.
func (f *FS) Snapshot(ctx context.Context, ino fs.Ino) (*FileReader, error) {
	return f.OpenReader(ctx, ino)
}

// SnapshotOf is the old name of OpenReaderOf.
//
// Deprecated: Use OpenReaderOf.
func (f *FS) SnapshotOf(a fs.Attr) (*FileReader, error) { return f.OpenReaderOf(a) }

// Attr returns the file's attributes at the time when it was opened.
func (s *FileReader) Attr() fs.Attr { return s.attr }

// Until says that nothing from end on will be read.
func (s *FileReader) Until(end uint64) { s.until = min(end, s.attr.Size) }

// Release closes the reader.
func (s *FileReader) Release() {
	if s.pinned != nil {
		s.f.unhold(s.pinned)
	}
}

// Read fills p from off on, up to the end of the file, and returns the number of bytes.
func (s *FileReader) Read(ctx context.Context, p []byte, off uint64) (int, error) {
	if off >= s.until {
		return 0, nil
	}
	p = p[:min(uint64(len(p)), s.until-off)]
	ctx, cancel := context.WithTimeout(ctx, s.f.cfg.OpTimeout)
	defer cancel()
	tries := readAttempts{e: s.f.engine}
	defer tries.end()
	for {
		err := s.read(ctx, p, off)
		if err == nil {
			s.readAhead(off, uint64(len(p)))
			return len(p), nil
		}
		if again, err := tries.next(ctx, err); !again {
			if errors.Is(err, context.DeadlineExceeded) {
				err = fs.Unavailable(err)
			}
			return 0, fmt.Errorf("read inode %d at %d: %w", s.ino, off, err)
		}
		s.layout = state.NewPartial() // the blob may be on other nodes now
	}
}

func (s *FileReader) read(ctx context.Context, p []byte, off uint64) error {
	want := fs.Range{From: off, To: off + uint64(len(p))}
	clear(p)
	for want.From < want.To {
		lay, unknown, ok := s.layout.Layout(&s.attr, want.From, want.To)
		if !ok {
			if err := s.learn(ctx, unknown, s.ahead.Horizon(off, uint64(len(p)))); err != nil {
				return err
			}
			continue
		}
		if err := s.f.reader.Fill(ctx, p, off, blobreader.Pieces(lay, want), nil); err != nil || lay.More == 0 {
			return err
		}
		want.From = lay.More
	}
	return nil
}

// learn asks for extents from an offset on. It accepts only those of the reader's Version, so
// that a read never mixes two. If the file can change, it asks for more than it needs, while they exist.
func (s *FileReader) learn(ctx context.Context, from, needed uint64) error {
	call := metacall.Layout{Ino: s.ino, Off: from, Length: s.until - from}
	if s.pinned == nil {
		call.NeededUntil = needed
	}
	lay, err := client.Ask(ctx, s.f.client, call)
	if err != nil {
		return fmt.Errorf("layout: %w", fs.StaleIfGone(err))
	}
	if lay.Attr.Version != s.attr.Version {
		return fmt.Errorf("the file has changed: %w", fs.ErrConflict)
	}
	if lay.More != 0 && lay.More <= from {
		return fmt.Errorf("the layout from %d on ends at %d: %w", from, lay.More, fs.ErrInternal)
	}
	s.layout.LearnLayout(from, s.until, lay)
	return nil
}

// readAhead starts to fetch what a sequential reader wants next, as far as the extents are known.
// It does not wait.
func (s *FileReader) readAhead(off, n uint64) {
	if s.f.cfg.ReadAhead <= 0 {
		return
	}
	from, to := s.ahead.Next(off, n, uint64(s.f.cfg.ReadAhead))
	next := fs.Range{From: from, To: min(to, s.until)}
	if next.From >= next.To {
		return
	}
	if lay, _, ok := s.layout.Layout(&s.attr, next.From, next.To); ok {
		s.f.reader.Prefetch(blobreader.Pieces(lay, next))
	}
}
