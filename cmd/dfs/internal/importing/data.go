package importing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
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
	holeBytes  = 64 << 10 // so many written zeros become a hole; fewer would split a file into many extents
	// leaseWaitMax bounds the wait for a file's lease. The kernel ends a lease after 45 s by default.
	leaseWaitMax = 2 * time.Minute
)

var (
	chunks = sync.Pool{New: func() any { return new([chunkBytes]byte) }}
	zeros  [holeBytes]byte
)

// errChanged means that the copy of a file may be a mix of two versions. The next import replaces it.
var errChanged = errors.New("has changed while it was read")

// CopyData implements treecopy.Files.
func (s *source) CopyData(ctx context.Context, e *treecopy.Entry, to *vfs.Handle) error {
	end := uint64(0)
	mayHaveHoles := e.Attr.Used < e.Attr.Size
	err := s.eachChunk(ctx, e, mayHaveHoles, func(off uint64, chunk []byte) error {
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

// eachChunk passes the content of a regular file to use, which must not keep a chunk.
func (s *source) eachChunk(ctx context.Context, e *treecopy.Entry, skipsHoles bool,
	use func(off uint64, chunk []byte) error) error {
	if e.Attr.Size == 0 {
		return nil
	}
	f, err := s.openFile(ctx, e)
	if err != nil {
		return err
	}
	defer f.Close() // nothing was written
	// Another user's file may have got the name. Its content must not get this owner and this mode.
	if now, err := stat(f); err != nil {
		return err
	} else if was := &e.Attr; now.Type != was.Type || now.UID != was.UID || now.GID != was.GID || was.Mode&^now.Mode != 0 {
		return errChanged
	}
	if err := s.readChunks(ctx, f, &e.Attr, skipsHoles, use); err != nil {
		return err
	}
	now, err := stat(f)
	if err == nil && (now.Size != e.Attr.Size || now.Mtime != e.Attr.Mtime || now.Ctime != e.Attr.Ctime) {
		return errChanged
	}
	return err
}

// openFile opens a regular file. It does not block, because the file may have become a pipe. If a
// file server has a lease on the file, the first attempt makes the kernel recall that; see fcntl(2).
func (s *source) openFile(ctx context.Context, e *treecopy.Entry) (*os.File, error) {
	backoff := retry.Backoff{Min: 10 * time.Millisecond, Max: time.Second}
	for began := time.Now(); ; {
		f, err := s.open(e, unix.O_NONBLOCK)
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return f, err
		}
		if time.Since(began) > leaseWaitMax {
			return nil, sourceError{fmt.Errorf("another program has kept its lease on the file for %v", leaseWaitMax)}
		}
		if err := backoff.Sleep(ctx); err != nil {
			return nil, err
		}
	}
}

func stat(f *os.File) (fs.Attr, error) {
	var st unix.Stat_t
	if err := durable.Uninterrupted(func() error { return unix.Fstat(int(f.Fd()), &st) }); err != nil {
		return fs.Attr{}, sourceError{err}
	}
	return attrOf(&st), nil
}

// nextData returns the first range of a file from off on that is no hole. It is empty if there is
// none. If the filesystem cannot tell, it is the rest of the file.
func nextData(f *os.File, off, size uint64) (from, to uint64) {
	data, err := f.Seek(int64(off), unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) {
		return size, size
	}
	if err != nil {
		return off, size
	}
	hole, err := f.Seek(data, unix.SEEK_HOLE)
	if err != nil || hole <= data {
		return min(uint64(data), size), size
	}
	return min(uint64(data), size), min(uint64(hole), size)
}

// mayReportFalseHoles reports whether a file is on ZFS, and may have data that is not on the disk yet.
// Several versions take such data for a hole; see openzfs/zfs issue 15526.
func mayReportFalseHoles(f *os.File, a *fs.Attr) bool {
	const writeBackMax = 10 * time.Minute // usually 5 s
	return time.Since(a.Ctime.Std()) < writeBackMax && isOn(f, zfsMagic)
}

func (s *source) readChunks(ctx context.Context, f *os.File, a *fs.Attr, skipsHoles bool,
	use func(uint64, []byte) error) error {
	buf := chunks.Get().(*[chunkBytes]byte)
	defer chunks.Put(buf)
	end := a.Size // of the data that is being read
	if skipsHoles && !mayReportFalseHoles(f, a) {
		end = 0
	}
	for off := uint64(0); off < a.Size; {
		if off == end {
			off, end = nextData(f, off, a.Size)
			continue
		}
		chunk := buf[:min(chunkBytes, end-off)]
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
