package fusefs

import (
	"errors"
	"fmt"
	"strings"

	"dfs/fs"
	"dfs/fs/fusefs/internal/dentries"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Lookup implements fuse.RawFileSystem. If the kernel may cache names of the directory, it may also
// cache that a name does not exist.
func (f *handler) Lookup(cancel <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	return f.DoNamed(OpLookup, cancel, in, name, func(r *protocol.Request) error {
		if err := f.refuseCovered(in.NodeId, name); err != nil {
			return err
		}
		if err := f.moves.CheckRepeated(r, name); err != nil {
			return err
		}
		lookup := f.checked.BeginLookup(r)
		defer lookup.End()
		since := f.cache.Names.Stamp()
		a, valid, err := findName(r, name)
		if errors.Is(err, fs.ErrNotExist) {
			lookup.Found(0)
			valid.Entry = f.cache.Names.Admit(r, since, name, &fs.Attr{}, valid.Entry)
			if keep := f.EntryTimeout(valid); keep > 0 {
				out.SetEntryTimeout(keep)
				r.IsMissing = true
				return nil // node id 0 means "no such name"
			}
		}
		if err == nil && a.IsDir() {
			err = f.cache.Names.FoundDirectory(r, name, a.Ino)
		}
		if err != nil {
			return err
		}
		standIn, err := f.moves.CheckRenamed(r, &lookup, name, &a)
		if err != nil {
			return err
		}
		lookup.Found(a.Ino)
		f.cache.BeforeReply(&a)
		if standIn {
			f.moves.StandIn(r, &a, out)
			return nil
		}
		f.moves.Found(r, name, &a)
		valid.Entry = f.cache.Names.Admit(r, since, name, &a, valid.Entry)
		f.FillEntry(out, &a, valid)
		return nil
	})
}

// findName finds a name. The kernel asks for "." and ".." only when a program opens a file handle
// (open_by_handle_at(2), NFS) of an inode that is not in its cache, or whose parent is not.
func findName(r *protocol.Request, name string) (fs.Attr, vfs.Validity, error) {
	if name != "." && name != ".." {
		return r.FS().LookupFor(r, r.Ino(), name)
	}
	a, err := r.FS().Getattr(r, r.Ino())
	if name == ".." && err == nil {
		if !a.IsDir() {
			return fs.Attr{}, vfs.Validity{}, fs.ErrNotDir
		}
		// The root is its own parent; a removed directory has parent 0, which is no inode.
		a, err = r.FS().Getattr(r, a.Parent)
	}
	return a, vfs.Validity{}, err
}

// Forget implements fuse.RawFileSystem. Only f.moves keeps state for a node id.
func (f *handler) Forget(node, lookups uint64) { f.moves.Forget(node, lookups) }

// doCreate is Do for a request that creates a name.
func (f *handler) doCreate(op Op, cancel <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut,
	create func(*protocol.Request) (fs.Attr, error)) fuse.Status {
	return f.Do(op, cancel, in, func(r *protocol.Request) error {
		r.Name = name
		if r.Effect != nil {
			create = func(r *protocol.Request) (fs.Attr, error) { return f.FS.Getattr(r, r.Effect.Ino) }
		}
		a, err := create(r)
		if err == nil {
			f.fillCreated(r, name, out, &a)
		}
		return err
	})
}

func (f *handler) Mknod(cancel <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	return f.doCreate(OpMknod, cancel, &in.InHeader, name, out, func(r *protocol.Request) (fs.Attr, error) {
		t := protocol.TypeOf(in.Mode)
		if !t.Valid() || t == fs.TypeDir || t == fs.TypeSymlink {
			return fs.Attr{}, fmt.Errorf("mknod of type %d: %w", t, fs.ErrInvalid)
		}
		return f.FS.Mknod(r, r.Caller(in.Umask), r.Ino(), name, t, in.Mode&fs.ModeMask, in.Rdev)
	})
}

func (f *handler) Mkdir(cancel <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	return f.doCreate(OpMkdir, cancel, &in.InHeader, name, out, func(r *protocol.Request) (fs.Attr, error) {
		return f.FS.Mkdir(r, r.Caller(in.Umask), r.Ino(), name, in.Mode&fs.ModeMask)
	})
}

func (f *handler) Symlink(cancel <-chan struct{}, in *fuse.InHeader, target, name string, out *fuse.EntryOut) fuse.Status {
	return f.doCreate(OpSymlink, cancel, in, name, out, func(r *protocol.Request) (fs.Attr, error) {
		if token, ok := strings.CutPrefix(target, clonePrefix); ok {
			return fs.Attr{}, f.cloner.setDestination(r, token, name)
		}
		return f.FS.Symlink(r, r.Caller(0), r.Ino(), name, target)
	})
}

// Readlink implements fuse.RawFileSystem. The kernel caches the reply for ever: the target of a
// symlink never changes, and inode numbers are never reused.
func (f *handler) Readlink(cancel <-chan struct{}, in *fuse.InHeader) (target []byte, status fuse.Status) {
	status = f.Do(OpReadlink, cancel, in, func(r *protocol.Request) error {
		s, err := f.FS.Readlink(r, r.Ino())
		target = []byte(s)
		return protocol.StaleInode(err)
	})
	return target, status
}

func (f *handler) Link(cancel <-chan struct{}, in *fuse.LinkIn, name string, out *fuse.EntryOut) fuse.Status {
	return f.doCreate(OpLink, cancel, &in.InHeader, name, out, func(r *protocol.Request) (fs.Attr, error) {
		return f.FS.Link(r, f.InoOf(in.Oldnodeid), r.Ino(), name)
	})
}

func (f *handler) Unlink(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return f.doRemove(OpUnlink, cancel, in, name, func(r *protocol.Request, g vfs.Guards) error {
		return f.FS.UnlinkIf(r, g, r.Ino(), name)
	})
}

func (f *handler) Rmdir(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return f.doRemove(OpRmdir, cancel, in, name, f.rmdir)
}

// doRemove is Do for a request that removes a name.
func (f *handler) doRemove(op Op, cancel <-chan struct{}, in *fuse.InHeader, name string,
	remove func(*protocol.Request, vfs.Guards) error) fuse.Status {
	return f.DoNamed(op, cancel, in, name, func(r *protocol.Request) error {
		var err error
		if r.Effect == nil {
			err = f.checked.Change(r, false, func(g vfs.Guards) error { return remove(r, g) })
		}
		if err == nil {
			f.checked.Changed(r, fs.Name{Dir: r.Ino(), Name: name}, 0)
		}
		return err
	})
}

// Rename implements fuse.RawFileSystem, for RENAME and RENAME2.
func (f *handler) Rename(cancel <-chan struct{}, in *fuse.RenameIn, name, newName string) fuse.Status {
	return f.DoNamed(OpRename, cancel, &in.InHeader, name, func(r *protocol.Request) error {
		r.To = fs.Name{Dir: f.InoOf(in.Newdir), Name: newName}
		flags, err := renameFlags(in.Flags &^ unix.RENAME_WHITEOUT)
		if err != nil {
			return err
		}
		op := fs.Rename{Parent: r.Ino(), Name: name, NewParent: r.To.Dir, NewName: newName, Flags: flags}
		from := fs.Name{Dir: r.Ino(), Name: name}
		moves := []dentries.Move{{From: from, To: r.To}}
		if flags == fs.RenameExchange {
			moves = append(moves, dentries.Move{From: r.To, To: from})
		}
		f.cache.Names.WillMove(r, moves...)
		done, err := f.rename(r, op, in.Flags&unix.RENAME_WHITEOUT != 0)
		f.moves.AfterRename(r, &done)
		if err != nil {
			return err
		}
		f.moves.Renamed(r, &done.Attr, in.NodeId, in.Newdir, newName)
		moves[0].Ino = done.Attr.Ino
		f.checked.Changed(r, from, 0) // the kernel looks up a whiteout, too
		if flags == fs.RenameExchange {
			moves[1].Ino = done.Replaced.Ino
			f.moves.Renamed(r, &done.Replaced, in.Newdir, in.NodeId, name)
		}
		for _, m := range moves {
			f.checked.Changed(r, m.To, m.Ino)
		}
		f.cache.Names.Moved(moves...)
		return nil
	})
}

func (f *handler) rename(r *protocol.Request, op fs.Rename, leavesWhiteout bool) (done fs.Result, err error) {
	if r.Effect != nil {
		return fs.Result{Attr: f.attrOrNumber(r, r.Effect.Ino), Replaced: f.attrOrNumber(r, r.Effect.Replaced)}, nil
	}
	err = f.checked.Change(r, op.Flags == fs.RenameNoReplace, func(g vfs.Guards) (err error) {
		if leavesWhiteout {
			done, err = f.FS.RenameWhiteoutIf(r, g, r.Caller(0), op)
		} else {
			done, err = f.FS.RenameOp(r, g, op)
		}
		return err
	})
	return done, err
}

// attrOrNumber returns the attributes of an inode, or only its number if it is gone.
func (f *handler) attrOrNumber(r *protocol.Request, ino fs.Ino) fs.Attr {
	if ino != 0 {
		if a, err := f.FS.Getattr(r, ino); err == nil {
			return a
		}
	}
	return fs.Attr{Ino: ino}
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
