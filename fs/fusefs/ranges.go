package fusefs

import (
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/fusefs/internal/virtual"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// copyMax is the maximum length of one COPY_FILE_RANGE, bytes. The answer has only 32 bits; the
// caller continues where it ended.
const copyMax = 1 << 30

// Fallocate implements fuse.RawFileSystem.
func (f *handler) Fallocate(cancel <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	return f.Do(OpFallocate, cancel, &in.InHeader, func(r *protocol.Request) error {
		file, err := f.files.Get(in.Fh)
		if err != nil {
			return err
		}
		mode, keepSize, err := allocateMode(in.Mode)
		if err != nil {
			return err
		}
		err = file.h.Allocate(r, fs.Allocate{Mode: mode, Off: in.Offset, Len: in.Length, KeepSize: keepSize,
			KillPriv: r.Unprivileged()})
		if err == nil && !keepSize {
			f.cache.Filled(file.ino, in.Offset, in.Length)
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
	return f.Do(OpLseek, cancel, &in.InHeader, func(r *protocol.Request) error {
		file, err := f.files.Get(in.Fh)
		if err != nil {
			return err
		}
		out.Offset, err = file.h.Seek(r, in.Offset, vfs.Whence(in.Whence))
		if errors.Is(err, vfs.ErrNoData) {
			err = protocol.ErrNoData // ENXIO; the sentinel that vfs.ErrNoData wraps would become EINVAL
		}
		return err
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

// copyRange implements virtual.CopyFunc.
func (f *handler) copyRange(r *protocol.Request, in *fuse.CopyFileRangeIn, src virtual.Source) (uint32, error) {
	dst, err := f.files.Get(in.FhOut)
	if err != nil {
		return 0, err
	}
	n, err := src.CopyTo(r, dst.h, fs.Clone{SrcOff: in.OffIn, DstOff: in.OffOut, Len: min(in.Len, copyMax),
		KillPriv: r.Unprivileged()})
	f.cache.Filled(dst.ino, in.OffOut, n)
	return uint32(n), err
}
