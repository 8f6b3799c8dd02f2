package fusefs

import (
	"cmp"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// openFlags are the flags of open(2) that vfs needs. The kernel handles the others.
const openFlags = unix.O_ACCMODE | unix.O_APPEND | unix.O_TRUNC | unix.O_NOATIME

// answerOpen registers the handle, and fills in the answer for the kernel.
func (f *front) answerOpen(out *fuse.OpenOut, a *fs.Attr, h *vfs.Handle, flags uint32, keepCache bool) {
	out.Fh = f.files.add(&file{h: h, ino: a.Ino, flags: flags & openFlags})
	f.pages.noteSize(a) // O_TRUNC
	f.pages.opened(a, canRead(flags))
	if keepCache {
		out.OpenFlags |= fuse.FOPEN_KEEP_CACHE
	}
	if f.bypassesCache(flags) {
		out.OpenFlags |= fuse.FOPEN_DIRECT_IO
	}
}

func canRead(flags uint32) bool { return flags&unix.O_ACCMODE != unix.O_WRONLY }

// bypassesCache reports whether a file that is opened with these flags bypasses the page cache.
//
// A handle that can write should, for two reasons. During a cached write, the kernel locks a page
// until the answer, which may wait for another mount. And for an append, the kernel would use its
// cached file size, which may be outdated. But older kernels cannot map such a handle, so there
// O_RDWR without O_APPEND uses the cache.
func (f *front) bypassesCache(flags uint32) bool {
	if flags&(unix.O_ACCMODE|unix.O_APPEND) == unix.O_RDWR {
		return f.can.mapDirect
	}
	return flags&unix.O_ACCMODE != unix.O_RDONLY
}

// Open implements fuse.RawFileSystem.
func (f *front) Open(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	return f.do(OpOpen, cancel, &in.InHeader, func(r *request) error {
		flags := in.Flags & openFlags
		if in.Mode&fuse.OPEN_KILL_SUIDGID != 0 && flags&unix.O_TRUNC != 0 {
			if _, err := f.fs.Setattr(r, r.ino(), fs.Setattr{Set: fs.SetSize, KillPriv: true}); err != nil {
				return staleInode(err)
			}
			flags &^= unix.O_TRUNC
		}
		readsRegion := f.isReader(r)
		if readsRegion {
			flags |= vfs.OpenNoReadAhead
		}
		a, h, keep, err := f.fs.Open(r, r.ino(), flags|vfs.OpenIfUsed)
		if errors.Is(err, fs.ErrNotExist) && !opensByHandle("/proc", r.in.Pid) {
			a, h, keep, err = f.fs.Open(r, r.ino(), flags) // the name was removed after the kernel had found it
		}
		if err != nil {
			return staleInode(err)
		}
		keep = f.keepCache(r.ino(), keep)
		if !keep && readsRegion && f.pages.isOpen(r.ino()) {
			// The pages of an open file are right. vfs reports only once that the kernel must drop
			// them, so the next OPEN has to do it.
			f.stale.Store(r.ino(), struct{}{})
			keep = true
		}
		f.answerOpen(out, &a, h, in.Flags, keep)
		if !keep && canRead(in.Flags) { // the file may have grown since the kernel asked for its size
			f.keepSizeCurrent(&a, r.mayWait)
		}
		return nil
	})
}

// Create implements fuse.RawFileSystem. If another mount has just created the name, and O_EXCL is
// not set, the answer is ESTALE. The kernel then looks up the name again and opens the file with
// OPEN, for which it checks permissions. For CREATE it does not.
func (f *front) Create(cancel <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	return f.do(OpCreate, cancel, &in.InHeader, func(r *request) error {
		flags := in.Flags&openFlags | unix.O_EXCL
		a, h, err := f.fs.Create(r, r.caller(in.Umask), r.ino(), name, in.Mode&fs.ModeMask, flags)
		if errors.Is(err, fs.ErrExist) && in.Flags&unix.O_EXCL == 0 {
			return fmt.Errorf("%q has been created meanwhile: %w", name, fs.ErrStale)
		}
		if err != nil {
			return err
		}
		f.fillCreated(r, name, &out.EntryOut, &a)
		f.answerOpen(&out.OpenOut, &a, h, in.Flags, true)
		f.pages.emptied(a.Ino)
		return nil
	})
}

// Tmpfile implements fuse.RawFileSystem: open(2) with O_TMPFILE.
func (f *front) Tmpfile(cancel <-chan struct{}, in *fuse.CreateIn, out *fuse.CreateOut) fuse.Status {
	return f.do(OpTmpfile, cancel, &in.InHeader, func(r *request) error {
		a, h, err := f.fs.Tmpfile(r, r.caller(in.Umask), r.ino(), in.Mode&fs.ModeMask, in.Flags&openFlags)
		if err != nil {
			return err
		}
		f.fillEntry(&out.EntryOut, &a, vfs.Validity{})
		f.answerOpen(&out.OpenOut, &a, h, in.Flags, true)
		f.pages.emptied(a.Ino)
		return nil
	})
}

// Flush implements fuse.RawFileSystem. The kernel sends it for each close(2) of a descriptor. It
// also releases the process's fcntl(2) locks on the file.
func (f *front) Flush(cancel <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	return f.do(OpFlush, cancel, &in.InHeader, func(r *request) error {
		file, err := f.files.get(in.Fh)
		if err != nil {
			return err
		}
		flushed := file.h.Flush(r)
		return cmp.Or(flushed, file.h.CloseLocks(r, in.LockOwner))
	})
}

// fdatasync is FUSE_FSYNC_FDATASYNC: times need not be flushed.
const fdatasync = 1

// Fsync implements fuse.RawFileSystem.
func (f *front) Fsync(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return f.do(OpFsync, cancel, &in.InHeader, func(r *request) error {
		file, err := f.files.get(in.Fh)
		if err != nil {
			return err
		}
		return file.h.Fsync(r, in.FsyncFlags&fdatasync != 0)
	})
}

// Release implements fuse.RawFileSystem. The kernel sends it after the last descriptor was closed
// and the last mapping removed. No program waits for it.
func (f *front) Release(cancel <-chan struct{}, in *fuse.ReleaseIn) {
	f.do(OpRelease, cancel, &in.InHeader, func(*request) error {
		if file, ok := f.files.remove(in.Fh); ok {
			file.release()
			f.pages.released(file.ino, canRead(file.flags))
		}
		return nil
	})
}
