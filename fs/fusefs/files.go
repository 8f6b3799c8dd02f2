package fusefs

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"dfs/fs"
	"dfs/fs/fusefs/internal/kernelcache"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/fusefs/internal/randomreads"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// openFlags are the flags of open(2) that vfs needs. The kernel handles the others.
const openFlags = unix.O_ACCMODE | unix.O_APPEND | unix.O_TRUNC | unix.O_NOATIME

// fillOpened registers the handle, and fills in the reply for the kernel.
func (f *handler) fillOpened(r *protocol.Request, out *fuse.OpenOut, a *fs.Attr, h *vfs.Handle, flags uint32, keepCache bool) {
	out.Fh = f.files.Add(&file{h: h, ino: a.Ino, flags: flags & openFlags, opener: r.Job})
	h.Keep(out.Fh, r.In.Unique)
	f.cache.NoteSize(a) // O_TRUNC
	f.cache.Opened(a, canRead(flags))
	if keepCache {
		f.cache.FollowGrowth(a.Ino) // the lease may have ended before Opened began to track the file
		out.OpenFlags |= fuse.FOPEN_KEEP_CACHE
	}
	if f.cache.BypassesCache(flags) {
		out.OpenFlags |= fuse.FOPEN_DIRECT_IO
	}
}

// vfsFlags returns the flags for vfs, from those of open(2).
func (f *handler) vfsFlags(flags uint32) uint32 {
	if f.cache.BypassesCache(flags) {
		return flags&openFlags | vfs.OpenUncached
	}
	return flags & openFlags
}

func canRead(flags uint32) bool { return flags&unix.O_ACCMODE != unix.O_WRONLY }

func (f *handler) Open(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	return f.Do(OpOpen, cancel, &in.InHeader, func(r *protocol.Request) error {
		flags := f.vfsFlags(in.Flags)
		if in.Mode&fuse.OPEN_KILL_SUIDGID != 0 && flags&unix.O_TRUNC != 0 {
			if _, err := f.FS.Setattr(r, r.Ino(), fs.Setattr{Set: fs.SetSize, KillPriv: true}); err != nil {
				return protocol.StaleInode(err)
			}
			flags &^= unix.O_TRUNC
		}
		readsRegion := f.reader.IsHelper(in.Pid)
		if readsRegion {
			flags |= vfs.OpenNoReadAhead
		}
		a, h, keep, err := f.FS.Open(r, r.Ino(), flags|vfs.OpenIfUsed)
		if errors.Is(err, fs.ErrNotExist) && !procfs.OpensByHandle("/proc", r.In.Pid) {
			a, h, keep, err = f.FS.Open(r, r.Ino(), flags) // the name was removed after the kernel had found it
		}
		if err != nil {
			return protocol.StaleInode(err)
		}
		keep = f.cache.KeepCache(r.Ino(), keep)
		if !keep && readsRegion && f.cache.IsOpen(r.Ino()) {
			f.cache.DropAtNextOpen(r.Ino()) // the pages of an open file are right
			keep = true
		}
		f.fillOpened(r, out, &a, h, in.Flags, keep)
		if !keep && canRead(in.Flags) { // the file may have grown since the kernel asked for its size
			f.cache.KeepSizeCurrent(&a, r.MayWait)
		}
		return nil
	})
}

// Create implements fuse.RawFileSystem. If another mount has just created the name, and O_EXCL is
// not set, the reply is ESTALE. The kernel then looks up the name again and opens the file with
// OPEN, for which it checks permissions. For CREATE it does not.
func (f *handler) Create(cancel <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	return f.Do(OpCreate, cancel, &in.InHeader, func(r *protocol.Request) error {
		r.Name = name
		flags := f.vfsFlags(in.Flags) | unix.O_EXCL
		a, h, err := f.FS.Create(r, r.Caller(in.Umask), r.Ino(), name, in.Mode&fs.ModeMask, flags)
		if errors.Is(err, fs.ErrExist) && in.Flags&unix.O_EXCL == 0 {
			return fmt.Errorf("%q has been created meanwhile: %w", name, fs.ErrStale)
		}
		if err != nil {
			return err
		}
		f.fillCreated(r, name, &out.EntryOut, &a)
		f.fillOpened(r, &out.OpenOut, &a, h, in.Flags, true)
		f.cache.Emptied(a.Ino)
		return nil
	})
}

// Tmpfile implements fuse.RawFileSystem: open(2) with O_TMPFILE.
func (f *handler) Tmpfile(cancel <-chan struct{}, in *fuse.CreateIn, out *fuse.CreateOut) fuse.Status {
	return f.Do(OpTmpfile, cancel, &in.InHeader, func(r *protocol.Request) error {
		a, h, err := f.FS.Tmpfile(r, r.Caller(in.Umask), r.Ino(), in.Mode&fs.ModeMask, in.Flags&openFlags)
		if err != nil {
			return err
		}
		f.FillEntry(&out.EntryOut, &a, vfs.Validity{})
		f.fillOpened(r, &out.OpenOut, &a, h, in.Flags, true)
		f.cache.Emptied(a.Ino)
		return nil
	})
}

// Flush implements fuse.RawFileSystem. The kernel sends it for each close(2) of a descriptor. It
// also releases the process's fcntl(2) locks on the file.
func (f *handler) Flush(cancel <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	return f.doFile(OpFlush, cancel, &in.InHeader, in.Fh, func(r *protocol.Request, file *file) error {
		flushed := file.h.Flush(r)
		return cmp.Or(flushed, file.h.CloseLocks(r, in.LockOwner))
	})
}

// fdatasync is FUSE_FSYNC_FDATASYNC: times need not be flushed.
const fdatasync = 1

func (f *handler) Fsync(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return f.doFile(OpFsync, cancel, &in.InHeader, in.Fh, func(r *protocol.Request, file *file) error {
		return file.h.Fsync(r, in.FsyncFlags&fdatasync != 0)
	})
}

// Release implements fuse.RawFileSystem. The kernel sends it after the last descriptor was closed
// and the last mapping removed. No program waits for it.
func (f *handler) Release(cancel <-chan struct{}, in *fuse.ReleaseIn) {
	f.Do(OpRelease, cancel, &in.InHeader, func(*protocol.Request) error {
		if file, ok := f.files.Remove(in.Fh); ok {
			file.release()
			f.cache.Released(file.ino, canRead(file.flags))
		}
		return nil
	})
}

// file is an open file of the kernel, the result of one OPEN or CREATE.
//
// A vfs handle either always appends or never. The kernel mixes both on one file: fcntl(2) can
// change O_APPEND, and the kernel writes back pages of a shared mapping through any file that is
// open for writing. So there is a second handle of the other kind, which is opened when it is first
// needed.
type file struct {
	h     *vfs.Handle
	ino   fs.Ino
	flags uint32 // of h

	opener vfs.Job // counts as the author of stores to mappings; 0 under a later process
	random randomreads.History

	replaceToken atomic.Pointer[[16]byte] // see replace.go

	mu     sync.Mutex
	second *vfs.Handle
	closed bool
}

// handle returns the vfs handle for a write, depending on whether it appends.
func (o *file) handle(r *protocol.Request, cache *kernelcache.Cache, appends bool) (*vfs.Handle, error) {
	if appends == (o.flags&unix.O_APPEND != 0) {
		return o.h, nil
	}
	if err := o.h.LockLost(); err != nil { // file locks belong to the first handle
		return nil, err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.second != nil || o.closed {
		return o.second, o.usable()
	}
	_, second, keep, err := r.FS().Open(r, o.ino, (o.flags^unix.O_APPEND)&^unix.O_TRUNC)
	if err != nil {
		return nil, protocol.StaleInode(err)
	}
	if !keep {
		cache.DropAtNextOpen(o.ino) // this is no OPEN of the kernel
	}
	o.second = second
	return second, nil
}

// usable returns an error if the file is closed; mu is held.
func (o *file) usable() error {
	if o.closed {
		return fmt.Errorf("inode %d: %w", o.ino, protocol.ErrBadHandle)
	}
	return nil
}

func (o *file) release() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	o.h.Release()
	if o.second != nil {
		o.second.Release()
	}
}

type fileTable struct{ protocol.Handles[*file] }

// optional returns the file for a handle that a request may lack; nil if it does, or if the handle is
// that of a directory or has just been closed. It returns an error if the file's lock was lost with
// the session: the program may rely on that lock.
func (t *fileTable) optional(fh uint64, valid bool) (*file, error) {
	if !valid {
		return nil, nil
	}
	file, err := t.Get(fh)
	if err != nil {
		return nil, nil
	}
	return file, file.h.LockLost()
}

// doFile is Do for a request about the open file fh.
func (f *handler) doFile(op Op, cancel <-chan struct{}, in *fuse.InHeader, fh uint64,
	fn func(*protocol.Request, *file) error) fuse.Status {
	return f.Do(op, cancel, in, func(r *protocol.Request) error {
		file, err := f.files.Get(fh)
		if err != nil {
			return err
		}
		return fn(r, file)
	})
}
