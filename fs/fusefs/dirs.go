package fusefs

import (
	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

func (f *handler) OpenDir(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	return f.Do(OpOpendir, cancel, &in.InHeader, func(r *protocol.Request) error {
		d, err := f.FS.OpenDir(r, r.Ino())
		if err != nil {
			return protocol.StaleInode(err)
		}
		d.NoAtime = in.Flags&unix.O_NOATIME != 0
		out.Fh = f.dirs.Add(d)
		d.Keep(out.Fh, in.Unique)
		return nil
	})
}

// ReadDir implements fuse.RawFileSystem. It lists the entries after in.Offset until the reply is
// full. The next request continues with the entry that did not fit.
func (f *handler) ReadDir(cancel <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return f.Do(OpReaddir, cancel, &in.InHeader, func(r *protocol.Request) error {
		d, err := f.dirs.Get(in.Fh)
		if err != nil {
			return err
		}
		if in.Offset < protocol.OffsetDotDot && !listDots(r, in.Offset, out.AddDirEntry) {
			return nil
		}
		after := fs.Cookie(in.Offset)
		if after < fs.FirstCookie {
			after = 0
		}
		return d.Read(r, after, func(e fs.Dirent) bool {
			return out.AddDirEntry(fuse.DirEntry{
				Name: f.listedName(in.NodeId, e.Name),
				Ino:  uint64(e.Attr.Ino),
				Mode: protocol.ModeOf(&e.Attr),
				Off:  uint64(e.Cookie),
			})
		})
	})
}

// listDots emits "." and "..". For a deleted directory, ".." has the inode number 0.
func listDots(r *protocol.Request, offset uint64, emit func(fuse.DirEntry) bool) bool {
	dot := fuse.DirEntry{Name: ".", Ino: uint64(r.Ino()), Mode: fuse.S_IFDIR, Off: protocol.OffsetDot}
	if offset < protocol.OffsetDot && !emit(dot) {
		return false
	}
	dotdot := fuse.DirEntry{Name: "..", Mode: fuse.S_IFDIR, Off: protocol.OffsetDotDot}
	if a, err := r.FS().Getattr(r, r.Ino()); err == nil {
		dotdot.Ino = uint64(a.Parent)
	}
	return emit(dotdot)
}

func (f *handler) ReleaseDir(in *fuse.ReleaseIn) {
	f.Do(OpReleasedir, nil, &in.InHeader, func(*protocol.Request) error {
		if d, ok := f.dirs.Remove(in.Fh); ok {
			d.Release()
		}
		return nil
	})
}

func (f *handler) FsyncDir(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return f.Do(OpFsyncdir, cancel, &in.InHeader, func(r *protocol.Request) error {
		d, err := f.dirs.Get(in.Fh)
		if err != nil {
			return err
		}
		return d.Fsync(r)
	})
}
