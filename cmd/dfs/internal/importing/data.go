package importing

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cmd/dfs/internal/bulk"
	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/retry"
	"dfs/fs/treecopy"
	"dfs/fs/vfs"
)

const (
	chunkBytes = 1 << 20  // of one read
	holeBytes  = 64 << 10 // so many zeros become a hole; smaller ones would split a file into many extents
	// timeStep is the coarsest step of modification times, that of FAT. A file that is younger can change
	// again without getting another time.
	timeStep = 2 * time.Second
)

var (
	chunks = sync.Pool{New: func() any { return new([chunkBytes]byte) }}
	zeros  [holeBytes]byte
)

// errChanged means that the copy of a file may be a mix of two versions. The next import replaces it.
var errChanged = errors.New("has changed while it was read")

// CopyData implements treecopy.Files.
func (s *source) CopyData(ctx context.Context, e *treecopy.Entry, to *vfs.Handle) error {
	if age := time.Since(e.Attr.Mtime.Std()); age.Abs() < timeStep {
		if err := retry.Sleep(ctx, timeStep-age); err != nil {
			return err
		}
	}
	end := uint64(0)
	err := s.eachChunk(ctx, e, func(off uint64, chunk []byte) error {
		for part := range slices.Chunk(chunk, holeBytes) {
			if len(part) < holeBytes || !bytes.Equal(part, zeros[:]) {
				if err := bulk.WriteAt(ctx, to, part, off); err != nil {
					return err
				}
				end = off + uint64(len(part))
			}
			off += uint64(len(part))
		}
		return s.cluster.Gate().PassOwn(ctx, 1, 0, uint64(len(chunk)))
	})
	if err == nil && end < e.Attr.Size {
		_, err = s.cluster.Setattr(ctx, to.Ino(), fs.Setattr{Set: fs.SetSize, Size: e.Attr.Size})
	}
	return err
}

// eachChunk passes the content of a regular file to use, without its holes. use must not keep a chunk.
func (s *source) eachChunk(ctx context.Context, e *treecopy.Entry, use func(off uint64, chunk []byte) error) error {
	if e.Attr.Size == 0 {
		return nil
	}
	f, err := s.open(e, unix.O_NONBLOCK) // it may have become a pipe
	if err != nil {
		return err
	}
	defer f.Close() // nothing was written
	// Another user's file may have got the name. Its content must not get this owner and this mode.
	if now, err := stat(f); err != nil {
		return err
	} else if was := &e.Attr; now.Type != was.Type || now.UID != was.UID || now.GID != was.GID || now.Mode != was.Mode {
		return errChanged
	}
	if err := s.readChunks(ctx, f, &e.Attr, use); err != nil {
		return err
	}
	now, err := stat(f)
	if err == nil && (now.Size != e.Attr.Size || now.Mtime != e.Attr.Mtime) {
		return errChanged
	}
	return err
}

func stat(f *os.File) (fs.Attr, error) {
	var st unix.Stat_t
	if err := durable.Uninterrupted(func() error { return unix.Fstat(int(f.Fd()), &st) }); err != nil {
		return fs.Attr{}, sourceError{err}
	}
	return attrOf(&st), nil
}

func (s *source) readChunks(ctx context.Context, f *os.File, a *fs.Attr, use func(uint64, []byte) error) error {
	buf := chunks.Get().(*[chunkBytes]byte)
	defer chunks.Put(buf)
	mayHaveHoles := a.Used < a.Size && a.Size > holeBytes
	for off := uint64(0); off < a.Size; {
		if mayHaveHoles {
			data, err := f.Seek(int64(off), unix.SEEK_DATA)
			if errors.Is(err, unix.ENXIO) || err == nil && uint64(data) >= a.Size {
				return nil
			}
			mayHaveHoles = err == nil // otherwise the filesystem cannot tell
			if mayHaveHoles {
				off = uint64(data)
			}
		}
		chunk := buf[:min(chunkBytes, a.Size-off)]
		if err := s.rate.Wait(ctx, uint32(len(chunk)), nil); err != nil {
			return err
		}
		if _, err := f.ReadAt(chunk, int64(off)); err == io.EOF {
			return errChanged
		} else if err != nil {
			return sourceError{errors.Unwrap(err)} // the report has the path
		}
		if err := use(off, chunk); err != nil {
			return err
		}
		s.report.read(len(chunk))
		off += uint64(len(chunk))
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}
