package fusefs

import (
	"cmp"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/fusefs/internal/virtual"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Read implements fuse.RawFileSystem. It reads into the buffer that go-fuse sends to the kernel. A
// short reply means the end of the file.
func (f *handler) Read(cancel <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	var data [][]byte
	status := f.doFile(OpRead, cancel, &in.InHeader, in.Fh, func(r *protocol.Request, file *file) error {
		// A read(2) that bypasses the page cache; other READs fill pages.
		if in.ReadFlags&fuse.READ_LOCKOWNER != 0 {
			n, err := file.h.Read(r, buf, in.Offset)
			data, r.Bytes = [][]byte{buf[:n]}, n
			f.cache.ReadDirectly(file.ino, in.Offset, uint64(n))
			return cmp.Or(err, file.lostBySibling(r))
		}
		f.cache.Reading(file.ino, fs.Range{From: in.Offset, To: in.Offset + uint64(len(buf))})
		pages, covered, err := file.h.FillPages(r, buf, in.Offset, f.cache.Filling)
		data, r.Bytes = pages, fuse.ReadResultVector(pages).Size()
		f.reader.NoteRead(&file.random, file.ino, in.Offset, len(buf), time.Since(r.Start))
		if err == nil && !covered {
			f.cache.Uncovered(file.ino)
		}
		return cmp.Or(err, file.lostBySibling(r))
	})
	if !status.Ok() {
		return nil, status
	}
	return fuse.ReadResultVector(data), fuse.OK
}

// Write implements fuse.RawFileSystem. For an append, vfs ignores the offset from the kernel and
// uses the real end of the file.
func (f *handler) Write(cancel <-chan struct{}, in *fuse.WriteIn, data []byte) (written uint32, status fuse.Status) {
	status = f.doFile(OpWrite, cancel, &in.InHeader, in.Fh, func(r *protocol.Request, file *file) error {
		h, err := file.handle(r, f.cache, in.Flags&unix.O_APPEND != 0)
		if err != nil {
			return err
		}
		var n int
		if in.WriteFlags&fuse.WRITE_CACHE != 0 {
			f.cache.WroteBack(file.ino)
			n, err = h.WritePages(r, data, in.Offset)
		} else if err = file.lostBySibling(r); err == nil {
			n, err = f.cache.Write(r, h, file.flags, in, data)
		}
		written, r.Bytes = uint32(n), n
		if err != nil {
			return err
		}
		return syncAfter(r, h, in.Flags)
	})
	return written, status
}

// syncAfter flushes a write if the file was opened with O_SYNC or O_DSYNC. The kernel only does
// this for cached writes.
func syncAfter(r *protocol.Request, h *vfs.Handle, flags uint32) error {
	switch {
	case flags&unix.O_SYNC == unix.O_SYNC:
		return h.Fsync(r, false)
	case flags&unix.O_DSYNC != 0:
		return h.Fsync(r, true)
	}
	return nil
}

// copyMax is the maximum length of one COPY_FILE_RANGE, bytes. The reply has only 32 bits; the
// caller continues where it ended.
const copyMax = 1 << 30

func (f *handler) Fallocate(cancel <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	return f.doFile(OpFallocate, cancel, &in.InHeader, in.Fh, func(r *protocol.Request, file *file) error {
		mode, keepSize, err := allocateMode(in.Mode)
		if err != nil {
			return err
		}
		if !keepSize {
			f.cache.Extending(file.ino, in.Offset+in.Length)
		}
		err = file.h.Allocate(r, fs.Allocate{Mode: mode, Off: in.Offset, Len: in.Length, KeepSize: keepSize,
			KillPriv: r.Unprivileged()})
		if mode != fs.AllocatePlain { // after an error, too, a part may be zeroed
			f.cache.Replaced(r, file.ino, in.Offset, in.Length)
		}
		if err == nil && !keepSize {
			f.cache.Extended(file.ino, in.Offset, in.Length)
		}
		return err
	})
}

// allocateMode translates the mode of fallocate(2). Collapsing, inserting and unsharing ranges are
// not supported.
func allocateMode(mode uint32) (m fs.AllocateMode, keepSize bool, err error) {
	keepSize = mode&unix.FALLOC_FL_KEEP_SIZE != 0
	switch mode &^ unix.FALLOC_FL_KEEP_SIZE {
	case 0:
		return fs.AllocatePlain, keepSize, nil
	case unix.FALLOC_FL_PUNCH_HOLE:
		if keepSize {
			return fs.AllocatePunch, true, nil
		}
	case unix.FALLOC_FL_ZERO_RANGE:
		return fs.AllocateZero, keepSize, nil
	}
	return 0, false, fmt.Errorf("fallocate mode %#x: %w", mode, fs.ErrNotSupported)
}

// Lseek implements fuse.RawFileSystem, for SEEK_DATA and SEEK_HOLE. The kernel handles the other
// modes.
func (f *handler) Lseek(cancel <-chan struct{}, in *fuse.LseekIn, out *fuse.LseekOut) fuse.Status {
	return f.doFile(OpLseek, cancel, &in.InHeader, in.Fh, func(r *protocol.Request, file *file) (err error) {
		out.Offset, err = file.h.Seek(r, in.Offset, vfs.Whence(in.Whence))
		return protocol.SeekError(err)
	})
}

// CopyFileRange implements fuse.RawFileSystem. If possible, vfs shares the extents instead of
// copying data.
func (f *handler) CopyFileRange(cancel <-chan struct{}, in *fuse.CopyFileRangeIn) (written uint32, status fuse.Status) {
	status = f.Do(OpCopyFileRange, cancel, &in.InHeader, func(r *protocol.Request) error {
		if in.Flags != 0 {
			return fmt.Errorf("copy_file_range flags %#x: %w", in.Flags, fs.ErrInvalid)
		}
		src, err := f.files.Get(in.FhIn)
		if err != nil {
			return err
		}
		written, err = f.copyRange(r, in, src.h)
		return err
	})
	return written, status
}

// copyRange copies from src, which may be a file in a snapshot.
func (f *handler) copyRange(r *protocol.Request, in *fuse.CopyFileRangeIn, src virtual.Source) (uint32, error) {
	dst, err := f.files.Get(in.FhOut)
	if err != nil {
		return 0, err
	}
	f.cache.Extending(dst.ino, in.OffOut+in.Len)
	n, err := src.CopyTo(r, dst.h, fs.Clone{SrcOff: in.OffIn, DstOff: in.OffOut, Len: min(in.Len, copyMax),
		KillPriv: r.Unprivileged()})
	f.cache.Replaced(r, dst.ino, in.OffOut, n)
	f.cache.Extended(dst.ino, in.OffOut, n)
	return uint32(n), err
}
