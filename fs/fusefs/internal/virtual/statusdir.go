package virtual

import (
	"os"
	"slices"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// statusDir serves the status directory, and passes all other requests on. It generates the text of
// a file when the file is opened, so the files can be read while the cluster is unreachable.
type statusDir struct {
	fuse.RawFileSystem
	*Config
	conn    *protocol.Conn
	names   []string                 // of StatusFiles, sorted
	open    protocol.Handles[string] // the text of open files
	created time.Time
}

// isStatusName reports whether a name in dir is that of the status directory.
func isStatusName(dir uint64, name string) bool {
	return dir == fuse.FUSE_ROOT_ID && name == fs.StatusDir
}

// attr returns the attributes of the status directory or one of its files; nil if there is none
// with this number.
func (d *statusDir) attr(ino uint64) *fs.Attr {
	at := fs.TimeOf(d.created)
	a := &fs.Attr{Ino: fs.Ino(ino), Type: fs.TypeRegular, Mode: 0o444, Nlink: 1, Atime: at, Mtime: at, Ctime: at, Btime: at}
	switch {
	case ino == protocol.StatusDirNode:
		a.Type, a.Mode, a.Nlink, a.Parent = fs.TypeDir, 0o555, 2, d.conn.FS.Root()
	case ino > protocol.StatusDirNode+uint64(len(d.names)):
		return nil
	}
	return a
}

// do executes a request about the status directory or its files, and counts it.
func (d *statusDir) do(op protocol.Op, in *fuse.InHeader, fn func(a *fs.Attr) fuse.Status) (st fuse.Status) {
	began := time.Now()
	d.conn.Stats.Begin(op)
	defer func() { d.conn.Stats.End(op, time.Since(began), st) }()
	a := d.attr(in.NodeId)
	if a == nil {
		return fuse.Status(syscall.ESTALE)
	}
	return fn(a)
}

func (d *statusDir) Lookup(cancel <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	if isStatusName(in.NodeId, name) {
		return d.do(protocol.OpLookup, in, func(*fs.Attr) fuse.Status {
			d.conn.FillEntry(out, d.attr(protocol.StatusDirNode), vfs.Validity{})
			return fuse.OK
		})
	}
	if !protocol.IsStatusNode(in.NodeId) {
		return d.RawFileSystem.Lookup(cancel, in, name, out)
	}
	return d.do(protocol.OpLookup, in, func(*fs.Attr) fuse.Status {
		i, ok := slices.BinarySearch(d.names, name)
		if !ok || in.NodeId != protocol.StatusDirNode {
			return fuse.ENOENT
		}
		d.conn.FillEntry(out, d.attr(protocol.StatusDirNode+1+uint64(i)), vfs.Validity{})
		return fuse.OK
	})
}

// GetAttr returns the size 0 for status files, as in /proc.
func (d *statusDir) GetAttr(cancel <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	if !protocol.IsStatusNode(in.NodeId) {
		return d.RawFileSystem.GetAttr(cancel, in, out)
	}
	return d.do(protocol.OpGetattr, &in.InHeader, func(a *fs.Attr) fuse.Status {
		d.conn.FillAttrOut(out, a, 0)
		return fuse.OK
	})
}

func (d *statusDir) Statx(cancel <-chan struct{}, in *fuse.StatxIn, out *fuse.StatxOut) fuse.Status {
	if !protocol.IsStatusNode(in.NodeId) {
		return d.RawFileSystem.Statx(cancel, in, out)
	}
	return d.do(protocol.OpStatx, &in.InHeader, func(a *fs.Attr) fuse.Status {
		protocol.FillStatx(&out.Statx, a)
		return fuse.OK
	})
}

// Open generates the text of a status file. The kernel does not cache it.
func (d *statusDir) Open(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if !protocol.IsStatusNode(in.NodeId) {
		return d.RawFileSystem.Open(cancel, in, out)
	}
	return d.do(protocol.OpOpen, &in.InHeader, func(a *fs.Attr) fuse.Status {
		switch {
		case in.Flags&unix.O_ACCMODE != unix.O_RDONLY || in.Flags&unix.O_TRUNC != 0:
			return fuse.EROFS
		case a.IsDir():
			return fuse.Status(syscall.EISDIR)
		}
		out.Fh = d.open.Add(d.text(&in.InHeader))
		out.OpenFlags = fuse.FOPEN_DIRECT_IO | fuse.FOPEN_NOFLUSH
		return fuse.OK
	})
}

func (d *statusDir) text(in *fuse.InHeader) string {
	name := d.names[in.NodeId-protocol.StatusDirNode-1]
	text := d.StatusFiles[name]()
	if name == "status" {
		uid, _ := protocol.IDs(in)
		text += d.Losses(uid == 0 || int(uid) == os.Geteuid())
	}
	return text
}

// Read returns the text that Open has generated.
func (d *statusDir) Read(cancel <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	if !protocol.IsStatusNode(in.NodeId) {
		return d.RawFileSystem.Read(cancel, in, buf)
	}
	n := 0
	st := d.do(protocol.OpRead, &in.InHeader, func(*fs.Attr) fuse.Status {
		text, err := d.open.GetOrReopen(in.Fh, func() (string, error) { return d.text(&in.InHeader), nil })
		if err != nil {
			return fuse.EBADF
		}
		n = copy(buf, text[min(in.Offset, uint64(len(text))):])
		return fuse.OK
	})
	return fuse.ReadResultData(buf[:n]), st
}

func (d *statusDir) Release(cancel <-chan struct{}, in *fuse.ReleaseIn) {
	if !protocol.IsStatusNode(in.NodeId) {
		d.RawFileSystem.Release(cancel, in)
		return
	}
	d.open.Remove(in.Fh)
}

// OpenDir needs no handle for the status directory.
func (d *statusDir) OpenDir(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if !protocol.IsStatusNode(in.NodeId) {
		return d.RawFileSystem.OpenDir(cancel, in, out)
	}
	return d.do(protocol.OpOpendir, &in.InHeader, func(*fs.Attr) fuse.Status { return fuse.OK })
}

// ReadDir lists the status files. The offset of an entry is its number, from 1.
func (d *statusDir) ReadDir(cancel <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	if !protocol.IsStatusNode(in.NodeId) {
		return d.RawFileSystem.ReadDir(cancel, in, out)
	}
	return d.do(protocol.OpReaddir, &in.InHeader, func(*fs.Attr) fuse.Status {
		d.list(in.Offset, out.AddDirEntry)
		return fuse.OK
	})
}

func (d *statusDir) list(after uint64, emit func(fuse.DirEntry) bool) {
	entries := []fuse.DirEntry{{Name: ".", Ino: protocol.StatusDirNode, Mode: fuse.S_IFDIR},
		{Name: "..", Ino: uint64(d.conn.FS.Root()), Mode: fuse.S_IFDIR}}
	for i, name := range d.names {
		entries = append(entries, fuse.DirEntry{Name: name, Ino: protocol.StatusDirNode + 1 + uint64(i), Mode: fuse.S_IFREG})
	}
	for i := after; i < uint64(len(entries)); i++ {
		entries[i].Off = i + 1
		if !emit(entries[i]) {
			return
		}
	}
}

// Fsync commits all changes of the mount; see fusefs.SyncFile.
func (d *statusDir) Fsync(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	if !protocol.IsStatusNode(in.NodeId) {
		return d.RawFileSystem.Fsync(cancel, in)
	}
	return d.conn.Do(protocol.OpFsync, cancel, &in.InHeader, d.Sync)
}
