package fusefs

import (
	"time"

	"dfs/fs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// GetAttr implements fuse.RawFileSystem. The kernel sends a file handle only if it is about to read
// from its page cache, or (rarely) to seek to the end of the file. That is the only sign of such a
// read, so the handle is used to update the atime. Both calls need the size in the kernel.
func (f *front) GetAttr(cancel <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	return f.do(OpGetattr, cancel, &in.InHeader, func(r *request) error {
		if err := f.lockLost(in); err != nil {
			return err
		}
		a, valid, err := f.getattrPlaced(r)
		if err != nil {
			return err
		}
		file := f.fileOf(in)
		if file != nil {
			file.h.Accessed(&a)
		}
		if err := f.tellCached(r, &a, file != nil); err != nil {
			return err
		}
		f.fillAttrOut(out, &a, valid)
		return nil
	})
}

// fileOf returns the open file that a GETATTR names, or nil.
func (f *front) fileOf(in *fuse.GetAttrIn) *file {
	if in.Flags()&fuse.FUSE_GETATTR_FH == 0 {
		return nil
	}
	file, _ := f.files.get(in.Fh())
	return file
}

// getattrPlaced is getattr for attributes that the kernel may cache. While the kernel has cached
// the attributes of a directory, it follows ".." from there without a request. So the directory
// must be at the right place in the kernel first; see DESIGN.md, "Moved directories".
func (f *front) getattrPlaced(r *request) (fs.Attr, time.Duration, error) {
	f.names.takeRefused(r.in.Pid)
	f.moveForRetry(r)
	a, valid, err := f.getattr(r)
	if err != nil {
		return a, 0, staleInode(err)
	}
	if err := f.follow(r, &a); err != nil {
		return a, 0, err
	}
	// Possible for requests of the helper and of rename(2): the next use of ".." must ask again.
	if f.misplaced(&a) {
		valid = 0
	}
	return a, valid, nil
}

// Statx implements fuse.RawFileSystem. The kernel sends it for the time of creation, which GETATTR
// lacks.
func (f *front) Statx(cancel <-chan struct{}, in *fuse.StatxIn, out *fuse.StatxOut) fuse.Status {
	return f.do(OpStatx, cancel, &in.InHeader, func(r *request) error {
		a, valid, err := f.getattrPlaced(r)
		if err != nil {
			return err
		}
		if err := f.tellCached(r, &a, false); err != nil {
			return err
		}
		out.SetTimeout(max(valid, f.cache))
		fillStatx(&out.Statx, &a)
		return nil
	})
}

// SetAttr implements fuse.RawFileSystem, for chmod(2), chown(2), truncate(2) and utimensat(2). The
// kernel may not cache the attributes in the answer, because it accepts them even if they were
// invalidated on their way.
func (f *front) SetAttr(cancel <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	return f.do(OpSetattr, cancel, &in.InHeader, func(r *request) error {
		if err := f.truncatesWithoutLock(in); err != nil {
			return err
		}
		a, err := f.fs.Setattr(r, r.ino(), setattrOf(in, time.Now()))
		if err != nil {
			return staleInode(err)
		}
		f.pages.noteSize(&a)
		f.pages.changed(&a)
		f.fillAttrOut(out, &a, 0)
		return nil
	})
}

// Access implements fuse.RawFileSystem. The kernel sends it only if it does not check permissions
// itself (Config.NoPermissionChecks). ENOSYS makes it allow everything, and stop asking.
func (f *front) Access(<-chan struct{}, *fuse.AccessIn) fuse.Status { return fuse.ENOSYS }

// StatFs implements fuse.RawFileSystem.
func (f *front) StatFs(cancel <-chan struct{}, in *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	return f.do(OpStatfs, cancel, in, func(r *request) error {
		s, err := f.fs.Statfs(r, r.ino())
		if err != nil {
			return staleInode(err)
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
