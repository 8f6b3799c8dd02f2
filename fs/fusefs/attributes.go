package fusefs

import (
	"cmp"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// GetAttr implements fuse.RawFileSystem. The kernel sends a file handle only if it is about to read
// from its page cache, or (rarely) to seek to the end of the file. That is the only sign of such a
// read, so the handle is used to update the atime. Both calls need the size in the kernel.
func (f *handler) GetAttr(cancel <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	return f.Do(OpGetattr, cancel, &in.InHeader, func(r *protocol.Request) error {
		file, err := f.files.optional(in.Fh(), in.Flags()&fuse.FUSE_GETATTR_FH != 0)
		if err != nil {
			return err
		}
		a, valid, err := f.getattrPlaced(r)
		if err = cmp.Or(err, file.lostBySibling(r)); err != nil {
			return err
		}
		if file != nil {
			file.h.Accessed(&a)
		}
		if err := f.cache.BeforeGetattrReply(r, &a, file != nil); err != nil {
			return err
		}
		f.FillAttrOut(out, &a, valid)
		return nil
	})
}

// getattrPlaced is getattr for attributes that the kernel may cache. While the kernel has cached
// the attributes of a directory, it follows ".." from there without a request. So the directory
// must be at the right place in the kernel first; see package moved. Its dropped names must
// have expired, too.
func (f *handler) getattrPlaced(r *protocol.Request) (fs.Attr, time.Duration, error) {
	f.moves.BeforeGetattr(r)
	a, valid, err := f.root.getattr(r)
	if err != nil {
		return a, 0, protocol.StaleInode(err)
	}
	if err := f.moves.Follow(r, &a); err != nil {
		return a, 0, err
	}
	// Possible for requests of the helper and of rename(2): the next use of ".." must ask again.
	if f.moves.Misplaced(&a) {
		valid = 0
	}
	if a.IsDir() {
		if done, err := f.cache.Names.Expire(r); !done || err != nil {
			return a, 0, err
		}
	}
	return a, valid, nil
}

// Statx implements fuse.RawFileSystem. The kernel sends it for the time of creation, which GETATTR
// lacks.
func (f *handler) Statx(cancel <-chan struct{}, in *fuse.StatxIn, out *fuse.StatxOut) fuse.Status {
	return f.Do(OpStatx, cancel, &in.InHeader, func(r *protocol.Request) error {
		a, valid, err := f.getattrPlaced(r)
		if err != nil {
			return err
		}
		if err := f.cache.BeforeGetattrReply(r, &a, false); err != nil {
			return err
		}
		out.SetTimeout(f.AttrTimeout(a.Ino, valid))
		protocol.FillStatx(&out.Statx, &a)
		return nil
	})
}

// SetAttr implements fuse.RawFileSystem, for chmod(2), chown(2), truncate(2) and utimensat(2). The
// kernel may not cache the attributes in the reply, because it accepts them even if they were
// invalidated on their way.
func (f *handler) SetAttr(cancel <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	return f.Do(OpSetattr, cancel, &in.InHeader, func(r *protocol.Request) error {
		if _, err := f.files.optional(in.GetFh()); err != nil {
			return err
		}
		if err := checkTimes(r, in.Valid); err != nil {
			return protocol.StaleInode(err)
		}
		a, err := f.cache.Setattr(r, setattrOf(in, time.Now()))
		if err != nil {
			return protocol.StaleInode(err)
		}
		f.FillAttrOut(out, &a, 0)
		return nil
	})
}

// sameAttr implements inotify.SameAttr.
func (f *handler) sameAttr(cancel <-chan struct{}, in *fuse.InHeader, out *fuse.AttrOut) (done func(), status fuse.Status) {
	status = f.Do(OpGetattr, cancel, in, func(r *protocol.Request) (err error) {
		var a fs.Attr
		if a, done, err = f.cache.SetNothing(r); err == nil {
			f.FillAttrOut(out, &a, 0)
		}
		return err
	})
	return done, status
}

// checkTimes lets the times of an append-only inode be set only to the present, both at once; see
// utimensat(2). The state machine cannot tell, because an operation has only the values.
func checkTimes(r *protocol.Request, valid uint32) error {
	const touch = fuse.FATTR_ATIME_NOW | fuse.FATTR_MTIME_NOW
	if valid&(fuse.FATTR_ATIME|fuse.FATTR_MTIME) == 0 || valid&touch == touch || valid&fuse.FATTR_SIZE != 0 {
		return nil
	}
	flags, err := r.FS().Flags(r, r.Ino())
	if err == nil && flags&fs.AppendOnly != 0 {
		err = fmt.Errorf("inode %d is append-only: %w", r.Ino(), fs.ErrPermission)
	}
	return err
}

// Access implements fuse.RawFileSystem. The kernel sends it only if it does not check permissions
// itself (Config.NoPermissionChecks). Then only a Squash can forbid something. ENOSYS makes the kernel
// allow everything, and stop asking.
func (f *handler) Access(cancel <-chan struct{}, in *fuse.AccessIn) fuse.Status {
	switch {
	case !f.FS.Squash().On():
		return fuse.ENOSYS
	case protocol.IsVirtual(in.NodeId):
		return fuse.OK
	}
	return f.Do(OpGetattr, cancel, &in.InHeader, func(r *protocol.Request) error {
		return protocol.StaleInode(f.FS.Access(r, r.Ino(), in.Mask&(unix.R_OK|unix.W_OK|unix.X_OK)))
	})
}

func (f *handler) StatFs(cancel <-chan struct{}, in *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	return f.Do(OpStatfs, cancel, in, func(r *protocol.Request) error {
		if procfs.IsProgram(r.Pid, "umount") { // it wants no figures, and must not wait for them in an outage
			fillStatfs(out, &fs.Statfs{})
			return f.beforeUmount(r)
		}
		s, err := f.FS.Statfs(r, r.Ino())
		if err != nil {
			return protocol.StaleInode(err)
		}
		fillStatfs(out, &s)
		return nil
	})
}

const (
	statfsBlock = 4096 // bytes
	// inodeGuess is the assumed size of a new file, bytes, from which the number of free inodes is
	// computed. There is no limit for inodes, but programs take 0 free inodes for a full disk.
	inodeGuess = 16 << 10
)

func fillStatfs(out *fuse.StatfsOut, s *fs.Statfs) {
	free := s.FreeBytes / inodeGuess
	*out = fuse.StatfsOut{
		Blocks:  s.TotalBytes / statfsBlock,
		Bfree:   s.FreeBytes / statfsBlock,
		Bavail:  s.FreeBytes / statfsBlock,
		Files:   s.Inodes + free,
		Ffree:   free,
		Bsize:   statfsBlock,
		Frsize:  statfsBlock,
		NameLen: fs.NameMax,
	}
	if s.InodesLimit > 0 {
		out.Files, out.Ffree = s.InodesLimit, s.InodesLimit-min(s.Inodes, s.InodesLimit)
	}
}

// setattrOf translates a SETATTR request. It ignores the kernel's ctime, and uses the mount's clock
// for it and for "now".
func setattrOf(in *fuse.SetAttrIn, now time.Time) fs.Setattr {
	set := fs.Setattr{Ino: fs.Ino(in.NodeId), Time: fs.TimeOf(now),
		KillPriv: in.Valid&fuse.FATTR_KILL_SUIDGID != 0}
	if in.Valid&fuse.FATTR_MODE != 0 {
		set.Set |= fs.SetMode
		set.Mode = in.Mode & fs.ModeMask
	}
	if in.Valid&fuse.FATTR_UID != 0 {
		set.Set |= fs.SetUID
		set.UID = in.Uid
	}
	if in.Valid&fuse.FATTR_GID != 0 {
		set.Set |= fs.SetGID
		set.GID = in.Gid
	}
	if in.Valid&fuse.FATTR_SIZE != 0 {
		set.Set |= fs.SetSize
		set.Size = in.Size
	}
	if in.Valid&fuse.FATTR_ATIME != 0 {
		set.Set |= fs.SetAtime
		set.Atime = timeOrNow(in.Atime, in.Atimensec, in.Valid&fuse.FATTR_ATIME_NOW != 0, set.Time)
	}
	if in.Valid&fuse.FATTR_MTIME != 0 {
		set.Set |= fs.SetMtime
		set.Mtime = timeOrNow(in.Mtime, in.Mtimensec, in.Valid&fuse.FATTR_MTIME_NOW != 0, set.Time)
	}
	return set
}

func timeOrNow(sec uint64, nsec uint32, isNow bool, now fs.Time) fs.Time {
	if isNow {
		return now
	}
	return protocol.JoinTime(sec, nsec)
}
