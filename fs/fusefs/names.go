package fusefs

import (
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Lookup implements fuse.RawFileSystem. If the kernel may cache names of the directory, it may also
// cache that a name does not exist.
func (f *front) Lookup(cancel <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	return f.do(OpLookup, cancel, in, func(r *request) error {
		if err := f.checkRepeated(r, name); err != nil {
			return err
		}
		a, valid, err := f.lookup(r, name)
		if keep := f.entryTimeout(valid); keep > 0 && errors.Is(err, fs.ErrNotExist) {
			out.SetEntryTimeout(keep)
			return nil // node id 0 means "no such name"
		}
		if err != nil {
			return err
		}
		if err := f.checkRenamed(r, name, &a); err != nil {
			return err
		}
		f.tell(&a)
		if f.standIn(r, name, &a, out) {
			return nil
		}
		if a.IsDir() && f.places.answered(f.nodeOf(a.Ino), placeOf(r, name), f.isMover(r)) {
			f.expectRetry(r, a.Ino)
		}
		f.fillEntry(out, &a, valid)
		return nil
	})
}

// lookup finds a name. The kernel asks for "." and ".." only when a program opens a file handle
// (open_by_handle_at(2), NFS) of an inode that is not in its cache, or whose parent is not.
func (f *front) lookup(r *request, name string) (fs.Attr, vfs.Validity, error) {
	if name != "." && name != ".." {
		return f.fs.LookupFor(r, r.ino(), name)
	}
	a, err := f.fs.Getattr(r, r.ino())
	if name == ".." && err == nil {
		if !a.IsDir() {
			return fs.Attr{}, vfs.Validity{}, fs.ErrNotDir
		}
		// The root is its own parent; a removed directory has parent 0, which is no inode.
		a, err = f.fs.Getattr(r, a.Parent)
	}
	return a, vfs.Validity{}, err
}

// placeOf returns the directory of a LOOKUP; 0 for "." and "..", which do not tell where an inode
// is.
func placeOf(r *request, name string) uint64 {
	if name == "." || name == ".." {
		return 0
	}
	return r.in.NodeId
}

// Forget implements fuse.RawFileSystem. Only f.places keeps state for a node id.
func (f *front) Forget(node, lookups uint64) { f.places.forget(node, lookups) }

// Mknod implements fuse.RawFileSystem.
func (f *front) Mknod(cancel <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	return f.do(OpMknod, cancel, &in.InHeader, func(r *request) error {
		t := typeOf(in.Mode)
		if !t.Valid() || t == fs.TypeDir || t == fs.TypeSymlink {
			return fmt.Errorf("mknod of type %d: %w", t, fs.ErrInvalid)
		}
		a, err := f.fs.Mknod(r, r.caller(in.Umask), r.ino(), name, t, in.Mode&fs.ModeMask, in.Rdev)
		if err != nil {
			return err
		}
		f.fillCreated(r, name, out, &a)
		return nil
	})
}

// Mkdir implements fuse.RawFileSystem.
func (f *front) Mkdir(cancel <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	return f.do(OpMkdir, cancel, &in.InHeader, func(r *request) error {
		a, err := f.fs.Mkdir(r, r.caller(in.Umask), r.ino(), name, in.Mode&fs.ModeMask)
		if err != nil {
			return err
		}
		f.places.answered(f.nodeOf(a.Ino), in.NodeId, false)
		f.fillCreated(r, name, out, &a)
		return nil
	})
}

// Symlink implements fuse.RawFileSystem.
func (f *front) Symlink(cancel <-chan struct{}, in *fuse.InHeader, target, name string, out *fuse.EntryOut) fuse.Status {
	return f.do(OpSymlink, cancel, in, func(r *request) error {
		a, err := f.fs.Symlink(r, r.caller(0), r.ino(), name, target)
		if err != nil {
			return err
		}
		f.fillCreated(r, name, out, &a)
		return nil
	})
}

// Readlink implements fuse.RawFileSystem. The kernel caches the answer for ever: the target of a
// symlink never changes, and inode numbers are never reused.
func (f *front) Readlink(cancel <-chan struct{}, in *fuse.InHeader) (target []byte, status fuse.Status) {
	status = f.do(OpReadlink, cancel, in, func(r *request) error {
		s, err := f.fs.Readlink(r, r.ino())
		target = []byte(s)
		return staleInode(err)
	})
	return target, status
}

// Link implements fuse.RawFileSystem.
func (f *front) Link(cancel <-chan struct{}, in *fuse.LinkIn, name string, out *fuse.EntryOut) fuse.Status {
	return f.do(OpLink, cancel, &in.InHeader, func(r *request) error {
		a, err := f.fs.Link(r, f.inoOf(in.Oldnodeid), r.ino(), name)
		if err != nil {
			return err
		}
		f.fillCreated(r, name, out, &a)
		return nil
	})
}

// Unlink implements fuse.RawFileSystem.
func (f *front) Unlink(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return f.do(OpUnlink, cancel, in, func(r *request) error { return f.fs.Unlink(r, r.ino(), name) })
}

// Rmdir implements fuse.RawFileSystem.
func (f *front) Rmdir(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return f.do(OpRmdir, cancel, in, func(r *request) error { return f.fs.Rmdir(r, r.ino(), name) })
}

// Rename implements fuse.RawFileSystem, for RENAME and RENAME2.
func (f *front) Rename(cancel <-chan struct{}, in *fuse.RenameIn, name, newName string) fuse.Status {
	return f.do(OpRename, cancel, &in.InHeader, func(r *request) error {
		flags, err := renameFlags(in.Flags &^ unix.RENAME_WHITEOUT)
		if err != nil {
			return err
		}
		op := fs.Rename{Parent: r.ino(), Name: name, NewParent: f.inoOf(in.Newdir), NewName: newName, Flags: flags}
		var done fs.Result
		if in.Flags&unix.RENAME_WHITEOUT != 0 {
			done, err = f.fs.RenameWhiteout(r, r.caller(0), op)
		} else {
			done, err = f.fs.RenameOp(r, nil, op)
		}
		if err != nil {
			return err
		}
		// The kernel moves its own entry itself.
		f.places.renamed(f.nodeOf(done.Attr.Ino), lookedUp{r.in.Pid, in.NodeId}, in.Newdir)
		f.noteOwnName(&done.Attr, in.Newdir, newName)
		if flags == fs.RenameExchange {
			f.noteOwnName(&done.Replaced, in.NodeId, name)
			f.places.renamed(f.nodeOf(done.Replaced.Ino), lookedUp{r.in.Pid, in.Newdir}, in.NodeId)
		}
		return nil
	})
}

// renameFlags translates the flags of renameat2(2), except for RENAME_WHITEOUT.
func renameFlags(flags uint32) (fs.RenameFlags, error) {
	switch flags {
	case 0:
		return 0, nil
	case unix.RENAME_NOREPLACE:
		return fs.RenameNoReplace, nil
	case unix.RENAME_EXCHANGE:
		return fs.RenameExchange, nil
	}
	return 0, fmt.Errorf("rename flags %#x: %w", flags, fs.ErrInvalid)
}
