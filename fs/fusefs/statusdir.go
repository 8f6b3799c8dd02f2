package fusefs

import (
	"maps"
	"os"
	"slices"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// firstVirtual is the inode number of the status directory. Its files have the numbers after it.
// The cluster allocates inode numbers from 2 up, and never reaches this one.
const firstVirtual uint64 = 1 << 63

// statusDir adds a directory with status files to the root of a front. It handles requests for
// these files, and passes all others to the front. This process generates the text of a file when
// it is opened, so the files can be read while the cluster is unreachable.
type statusDir struct {
	fuse.RawFileSystem
	front *front
	names []string
	text  []func() string // in the order of names
	open  handles[string] // the text of open files
	born  time.Time
}

// withStatus returns f with the given status files. If files is nil, it returns f.
func withStatus(f *front, files map[string]func() string) fuse.RawFileSystem {
	if files == nil {
		return f
	}
	d := &statusDir{RawFileSystem: f, front: f, names: slices.Sorted(maps.Keys(files)), born: time.Now()}
	for _, name := range d.names {
		d.text = append(d.text, files[name])
	}
	return d
}

func isStatusNode(ino uint64) bool { return ino >= firstVirtual }

// isVirtual reports whether a node can only be read.
func isVirtual(node uint64) bool { return isStatusNode(node) || isPast(node) }

// isStatusName reports whether a name in dir is that of the status directory.
func isStatusName(dir uint64, name string) bool {
	return dir == fuse.FUSE_ROOT_ID && name == fs.StatusDir
}

// refuse returns true and an errno if a request would change the status directory, its name or its
// files.
func refuse(dir uint64, name string) (fuse.Status, bool) {
	switch {
	case isVirtual(dir):
		return fuse.EROFS, true
	case isStatusName(dir, name):
		return fuse.EPERM, true
	}
	return fuse.OK, false
}

// attr returns the attributes of the status directory or one of its files; nil if there is none
// with this number.
func (d *statusDir) attr(ino uint64) *fs.Attr {
	at := fs.TimeOf(d.born)
	a := &fs.Attr{Ino: fs.Ino(ino), Type: fs.TypeRegular, Mode: 0o444, Nlink: 1, Atime: at, Mtime: at, Ctime: at, Btime: at}
	switch {
	case ino == firstVirtual:
		a.Type, a.Mode, a.Nlink, a.Parent = fs.TypeDir, 0o555, 2, d.front.fs.Root()
	case ino > firstVirtual+uint64(len(d.names)):
		return nil
	}
	return a
}

// do executes a request about the status directory or its files, and counts it.
func (d *statusDir) do(op Op, in *fuse.InHeader, fn func(a *fs.Attr) fuse.Status) (st fuse.Status) {
	began := time.Now()
	d.front.stats.begin(op)
	defer func() { d.front.stats.end(op, time.Since(began), st != fuse.OK) }()
	a := d.attr(in.NodeId)
	if a == nil {
		return fuse.Status(syscall.ESTALE)
	}
	return fn(a)
}

// Lookup implements fuse.RawFileSystem, like the methods below.
func (d *statusDir) Lookup(cancel <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	if isStatusName(in.NodeId, name) {
		return d.do(OpLookup, in, func(*fs.Attr) fuse.Status {
			d.front.fillEntry(out, d.attr(firstVirtual), vfs.Validity{})
			return fuse.OK
		})
	}
	if !isStatusNode(in.NodeId) {
		return d.RawFileSystem.Lookup(cancel, in, name, out)
	}
	return d.do(OpLookup, in, func(*fs.Attr) fuse.Status {
		i, ok := slices.BinarySearch(d.names, name)
		if !ok || in.NodeId != firstVirtual {
			return fuse.ENOENT
		}
		d.front.fillEntry(out, d.attr(firstVirtual+1+uint64(i)), vfs.Validity{})
		return fuse.OK
	})
}

// StatFs returns the space of the root for status files.
func (d *statusDir) StatFs(cancel <-chan struct{}, in *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	if isStatusNode(in.NodeId) {
		root := *in
		root.NodeId = fuse.FUSE_ROOT_ID
		in = &root
	}
	return d.RawFileSystem.StatFs(cancel, in, out)
}

// GetAttr returns the size 0 for status files, as in /proc.
func (d *statusDir) GetAttr(cancel <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	if !isStatusNode(in.NodeId) {
		return d.RawFileSystem.GetAttr(cancel, in, out)
	}
	return d.do(OpGetattr, &in.InHeader, func(a *fs.Attr) fuse.Status {
		d.front.fillAttrOut(out, a, 0)
		return fuse.OK
	})
}

// Statx is GetAttr with the time of creation.
func (d *statusDir) Statx(cancel <-chan struct{}, in *fuse.StatxIn, out *fuse.StatxOut) fuse.Status {
	if !isStatusNode(in.NodeId) {
		return d.RawFileSystem.Statx(cancel, in, out)
	}
	return d.do(OpStatx, &in.InHeader, func(a *fs.Attr) fuse.Status {
		fillStatx(&out.Statx, a)
		return fuse.OK
	})
}

// Open generates the text of a status file. The kernel does not cache it.
func (d *statusDir) Open(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if !isStatusNode(in.NodeId) {
		return d.RawFileSystem.Open(cancel, in, out)
	}
	return d.do(OpOpen, &in.InHeader, func(a *fs.Attr) fuse.Status {
		switch {
		case in.Flags&unix.O_ACCMODE != unix.O_RDONLY || in.Flags&unix.O_TRUNC != 0:
			return fuse.EROFS
		case a.IsDir():
			return fuse.Status(syscall.EISDIR)
		}
		i := in.NodeId - firstVirtual - 1
		text := d.text[i]()
		if d.names[i] == "status" {
			text += d.front.losses.get().describe(in.Uid == 0 || int(in.Uid) == os.Geteuid())
		}
		out.Fh = d.open.add(text)
		out.OpenFlags = fuse.FOPEN_DIRECT_IO | fuse.FOPEN_NOFLUSH
		return fuse.OK
	})
}

// Read returns the text that Open has generated.
func (d *statusDir) Read(cancel <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	if !isStatusNode(in.NodeId) {
		return d.RawFileSystem.Read(cancel, in, buf)
	}
	n := 0
	st := d.do(OpRead, &in.InHeader, func(*fs.Attr) fuse.Status {
		text, err := d.open.get(in.Fh)
		if err != nil {
			return fuse.EBADF
		}
		n = copy(buf, text[min(in.Offset, uint64(len(text))):])
		return fuse.OK
	})
	return fuse.ReadResultData(buf[:n]), st
}

// Release drops the text.
func (d *statusDir) Release(cancel <-chan struct{}, in *fuse.ReleaseIn) {
	if !isStatusNode(in.NodeId) {
		d.RawFileSystem.Release(cancel, in)
		return
	}
	d.open.remove(in.Fh)
}

// OpenDir needs no handle for the status directory.
func (d *statusDir) OpenDir(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if !isStatusNode(in.NodeId) {
		return d.RawFileSystem.OpenDir(cancel, in, out)
	}
	return d.do(OpOpendir, &in.InHeader, func(*fs.Attr) fuse.Status { return fuse.OK })
}

// ReadDir lists the status files. The offset of an entry is its number, from 1.
func (d *statusDir) ReadDir(cancel <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	if !isStatusNode(in.NodeId) {
		return d.RawFileSystem.ReadDir(cancel, in, out)
	}
	return d.do(OpReaddir, &in.InHeader, func(*fs.Attr) fuse.Status {
		d.list(in.Offset, out.AddDirEntry)
		return fuse.OK
	})
}

func (d *statusDir) list(after uint64, emit func(fuse.DirEntry) bool) {
	entries := []fuse.DirEntry{{Name: ".", Ino: firstVirtual, Mode: fuse.S_IFDIR}, {Name: "..", Ino: uint64(d.front.fs.Root()), Mode: fuse.S_IFDIR}}
	for i, name := range d.names {
		entries = append(entries, fuse.DirEntry{Name: name, Ino: firstVirtual + 1 + uint64(i), Mode: fuse.S_IFREG})
	}
	for i := after; i < uint64(len(entries)); i++ {
		entries[i].Off = i + 1
		if !emit(entries[i]) {
			return
		}
	}
}

// ReleaseDir has nothing to release.
func (d *statusDir) ReleaseDir(in *fuse.ReleaseIn) {
	if !isStatusNode(in.NodeId) {
		d.RawFileSystem.ReleaseDir(in)
	}
}

// FsyncDir has nothing to flush.
func (d *statusDir) FsyncDir(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	if !isStatusNode(in.NodeId) {
		return d.RawFileSystem.FsyncDir(cancel, in)
	}
	return fuse.OK
}

// Flush has nothing to flush.
func (d *statusDir) Flush(cancel <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	if !isStatusNode(in.NodeId) {
		return d.RawFileSystem.Flush(cancel, in)
	}
	return fuse.OK
}

// Fsync commits all changes of the mount; see SyncFile.
func (d *statusDir) Fsync(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	if !isStatusNode(in.NodeId) {
		return d.RawFileSystem.Fsync(cancel, in)
	}
	return d.front.syncAll(cancel, &in.InHeader)
}
