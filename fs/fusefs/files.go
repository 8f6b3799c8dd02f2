package fusefs

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"
)

// openFlags are the flags of open(2) that vfs needs. The kernel handles the others.
const openFlags = unix.O_ACCMODE | unix.O_APPEND | unix.O_TRUNC | unix.O_NOATIME

// fillOpened registers the handle, and fills in the reply for the kernel.
func (f *handler) fillOpened(r *protocol.Request, out *fuse.OpenOut, a *fs.Attr, h *vfs.Handle, flags uint32, keepCache bool) {
	out.Fh = f.files.Add(&file{h: h, ino: a.Ino, flags: flags & openFlags})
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
		f.checked.EndRepeat(r)
		flags := f.vfsFlags(in.Flags)
		if r.Effect != nil {
			flags &^= unix.O_TRUNC
		}
		if flags&unix.O_TRUNC != 0 {
			r.NameActor()
			if err := f.refuseCopyOntoItself(r); err != nil {
				return err
			}
		}
		if in.Mode&fuse.OPEN_KILL_SUIDGID != 0 {
			flags |= vfs.OpenKillPriv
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

// refuseCopyOntoItself is called before an open truncates a file. It fails if the caller has just
// opened the same file through another mount. cp(1) compares device numbers, so it would not notice
// that, and destroy the file.
func (f *handler) refuseCopyOntoItself(r *protocol.Request) error {
	source, found := procfs.UnreadElsewhere(r.Pid, uint64(r.Ino()), f.DeviceNumber)
	if !found {
		return nil
	}
	a, err := f.FS.Getattr(r, r.Ino())
	if err != nil {
		return protocol.StaleInode(err)
	}
	if a.Size != source.Size || !a.Mtime.Std().Equal(source.Mtime) { // it is a file of another cluster
		return nil
	}
	return fmt.Errorf("the caller is about to read this file through another mount: %w", fs.ErrBusy)
}

// Create implements fuse.RawFileSystem. If another mount has just created the name, and O_EXCL is
// not set, the reply is ESTALE. The kernel then looks up the name again and opens the file with
// OPEN, for which it checks permissions. For CREATE it does not. See package checked.
func (f *handler) Create(cancel <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	return f.Do(OpCreate, cancel, &in.InHeader, func(r *protocol.Request) error {
		r.Name = name
		if r.Effect != nil {
			return f.openCreated(r, in.Flags, out)
		}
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

// openCreated is the rest of a CREATE whose file an earlier process has made. Others may have
// written to it since.
func (f *handler) openCreated(r *protocol.Request, flags uint32, out *fuse.CreateOut) error {
	a, h, _, err := f.FS.Open(r, r.Effect.Ino, f.vfsFlags(flags)&^unix.O_TRUNC)
	if err == nil {
		f.fillCreated(r, r.Name, &out.EntryOut, &a)
		f.fillOpened(r, &out.OpenOut, &a, h, flags, false)
	}
	return err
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
