package virtual

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// snapshotDirs adds the directory fs.SnapshotDir, and below it the snapshots of the directory above it;
// Config says where. These can only be read; see readOnly. They never change,
// so they need no leases, and the kernel may cache their attributes and data. The trash
// (fs.Trash) is read in the same way, but it changes, so nothing of it is cached.
type snapshotDirs struct {
	fuse.RawFileSystem
	conn *protocol.Conn
	*Config
	files  protocol.Handles[*pastFile]
	listed listed
	places pastPlaces
	slots  slots
}

type pastFile struct {
	mu sync.Mutex
	*vfs.FileReader
}

const (
	// pastValid is how long the kernel caches attributes in a snapshot. It ends at some time
	// because the snapshot may be removed.
	pastValid = time.Minute
	// listValid is how long the kernel caches the names of snapshots.
	listValid = fs.SnapshotNameValid
)

// isList reports whether an inode is a directory that lists snapshots.
func isList(ino fs.Ino) bool {
	s, _ := ino.Snapshot()
	return s == fs.SnapshotList
}

// ask calls the leader about the inode of a request.
func ask[T any](r *protocol.Request, call func(fs.Reader, context.Context, fs.Ino) (T, error)) (T, error) {
	ino := r.Ino()
	return vfs.ReadPast(r, r.FS(), ino, func(ctx context.Context, m fs.Reader) (T, error) {
		return call(m, ctx, ino)
	})
}

func (d *snapshotDirs) attr(r *protocol.Request) (fs.Attr, error) {
	if a, ok := d.listed.attr(r.Ino()); ok {
		return a, nil
	}
	return ask(r, fs.Reader.Getattr)
}

// validity returns how long the kernel may cache the attributes of an inode.
func validity(a *fs.Attr) time.Duration {
	if isList(a.Ino) {
		return listValid
	}
	if a.Ino.InTrash() {
		return 0
	}
	return pastValid
}

func (d *snapshotDirs) Lookup(cancel <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	isPresent := !protocol.IsVirtual(in.NodeId)
	if !protocol.IsPast(in.NodeId) && !(isPresent && name == d.PastName) {
		status := d.RawFileSystem.Lookup(cancel, in, name, out)
		missing := status == fuse.ENOENT || status == fuse.OK && out.NodeId == 0
		if name != fs.SnapshotDir || !missing || !isPresent || !d.hasSnapshotDir(in.NodeId) {
			return status
		}
		*out = fuse.EntryOut{}
		if uid, _ := protocol.IDs(in); uid != 0 && !d.Private && !d.SnapshotDirs {
			return fuse.EACCES
		}
	}
	if name == "." && !d.SnapshotDirs { // a file handle, which an NFS client could have guessed
		return fuse.Status(unix.ESTALE)
	}
	return d.do(protocol.OpLookup, cancel, in, func(r *protocol.Request) error {
		r.Name = name
		if err := d.mayUse(r, state.PermExecute); err != nil {
			return err
		}
		a, err := d.find(r, name)
		if err != nil {
			return err
		}
		at, err := d.placeOf(r, name, a.Ino)
		if err != nil {
			return err
		}
		cycle, err := d.slots.cycleOf(r, r.FS(), a.Ino)
		if err != nil {
			return err
		}
		valid := vfs.Validity{Attr: validity(&a)}
		// The kernel has checked the present directory. It must not cache a name that is only for root.
		if isList(r.Ino()) || isPresent && (d.SnapshotDirs || name == d.PastName) {
			valid.Entry = max(listValid-time.Since(r.Start), 0)
		}
		d.conn.FillEntry(out, &a, valid)
		out.Generation = uint64(d.conn.Generation + uint32(cycle))
		if protocol.IsPast(out.NodeId) {
			d.places.found(out.NodeId, at, cycle)
		}
		return nil
	})
}

// hasSnapshotDir reports whether anybody finds fs.SnapshotDir in a directory of the present.
func (d *snapshotDirs) hasSnapshotDir(node uint64) bool {
	return d.SnapshotDirs || node == fuse.FUSE_ROOT_ID && d.conn.FS.Root() == fs.RootIno
}

// find returns the inode that a name means in the directory of a request.
func (d *snapshotDirs) find(r *protocol.Request, name string) (fs.Attr, error) {
	if !protocol.IsPast(r.In.NodeId) {
		dir, err := r.FS().Getattr(r, r.Ino())
		return dir.SnapshotList(), err
	}
	if a, ok := d.listed.lookup(r.Ino(), name); ok {
		return a, nil
	}
	return ask(r, func(m fs.Reader, ctx context.Context, ino fs.Ino) (fs.Attr, error) {
		switch {
		case name == ".":
			return m.Getattr(ctx, ino)
		case name == "..":
			a, err := m.Getattr(ctx, ino)
			if err != nil {
				return a, err
			}
			return m.Getattr(ctx, a.Parent)
		}
		a, err := m.Lookup(ctx, ino, name)
		if err == nil && !isList(ino) {
			d.listed.add(ino, []fs.Dirent{{Name: strings.Clone(name), Attr: a}})
		}
		return a, err
	})
}

// GetAttr returns the attributes that the inode had.
func (d *snapshotDirs) GetAttr(cancel <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	if !protocol.IsPast(in.NodeId) {
		return d.RawFileSystem.GetAttr(cancel, in, out)
	}
	return d.do(protocol.OpGetattr, cancel, &in.InHeader, func(r *protocol.Request) error {
		a, err := d.attr(r)
		if err != nil {
			return protocol.StaleInode(err)
		}
		d.conn.FillAttrOut(out, &a, validity(&a))
		return nil
	})
}

func (d *snapshotDirs) Statx(cancel <-chan struct{}, in *fuse.StatxIn, out *fuse.StatxOut) fuse.Status {
	if !protocol.IsPast(in.NodeId) {
		return d.RawFileSystem.Statx(cancel, in, out)
	}
	return d.do(protocol.OpStatx, cancel, &in.InHeader, func(r *protocol.Request) error {
		a, err := d.attr(r)
		if err != nil {
			return protocol.StaleInode(err)
		}
		protocol.FillStatx(&out.Statx, &a)
		return nil
	})
}

func (d *snapshotDirs) Readlink(cancel <-chan struct{}, in *fuse.InHeader) (target []byte, status fuse.Status) {
	if !protocol.IsPast(in.NodeId) {
		return d.RawFileSystem.Readlink(cancel, in)
	}
	status = d.do(protocol.OpReadlink, cancel, in, func(r *protocol.Request) error {
		s, err := ask(r, fs.Reader.Readlink)
		target = []byte(s)
		return protocol.StaleInode(err)
	})
	return target, status
}

// Open opens a file for reading. The kernel keeps its pages, because they stay right.
func (d *snapshotDirs) Open(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if !protocol.IsPast(in.NodeId) {
		return d.RawFileSystem.Open(cancel, in, out)
	}
	return d.do(protocol.OpOpen, cancel, &in.InHeader, func(r *protocol.Request) error {
		if in.Flags&unix.O_ACCMODE != unix.O_RDONLY || in.Flags&unix.O_TRUNC != 0 {
			return fs.ErrReadOnly
		}
		if err := d.mayUse(r, openWants(in.Flags)); err != nil {
			return err
		}
		file, err := d.open(r)
		if err != nil {
			return err
		}
		out.Fh = d.files.Add(file)
		if out.OpenFlags = fuse.FOPEN_NOFLUSH; !r.Ino().InTrash() {
			out.OpenFlags |= fuse.FOPEN_KEEP_CACHE
		}
		return nil
	})
}

func (d *snapshotDirs) open(r *protocol.Request) (*pastFile, error) {
	a, err := d.attr(r)
	if err != nil {
		return nil, protocol.StaleInode(err)
	}
	s, err := d.conn.FS.OpenReaderOf(a)
	return &pastFile{FileReader: s}, err
}

// file returns the open file of a request.
func (d *snapshotDirs) file(r *protocol.Request, fh uint64) (*pastFile, error) {
	return d.files.GetOrReopen(fh, func() (*pastFile, error) {
		if err := d.checkSlot(r); err != nil {
			return nil, err
		}
		return d.open(r)
	})
}

// openWants returns the permission that an OPEN for reading needs.
func openWants(flags uint32) uint32 {
	const byExecve = 0x20 // __FMODE_EXEC in linux/fs.h
	if flags&byExecve != 0 {
		return state.PermExecute
	}
	return state.PermRead
}

func (d *snapshotDirs) Read(cancel <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	if !protocol.IsPast(in.NodeId) {
		return d.RawFileSystem.Read(cancel, in, buf)
	}
	n := 0
	status := d.conn.Do(protocol.OpRead, cancel, &in.InHeader, func(r *protocol.Request) error {
		file, err := d.file(r, in.Fh)
		if err != nil {
			return err
		}
		file.mu.Lock()
		defer file.mu.Unlock()
		n, err = file.Read(r, buf, in.Offset)
		r.Bytes = n
		return err
	})
	return fuse.ReadResultData(buf[:n]), status
}

// Lseek finds data and holes, so that a copy of a sparse file need not read its zeros.
func (d *snapshotDirs) Lseek(cancel <-chan struct{}, in *fuse.LseekIn, out *fuse.LseekOut) fuse.Status {
	if !protocol.IsPast(in.NodeId) {
		return d.RawFileSystem.Lseek(cancel, in, out)
	}
	return d.conn.Do(protocol.OpLseek, cancel, &in.InHeader, func(r *protocol.Request) error {
		file, err := d.file(r, in.Fh)
		if err != nil {
			return err
		}
		out.Offset, err = file.Seek(r, in.Offset, vfs.Whence(in.Whence))
		return protocol.SeekError(err)
	})
}

func (d *snapshotDirs) Release(cancel <-chan struct{}, in *fuse.ReleaseIn) {
	if !protocol.IsPast(in.NodeId) {
		d.RawFileSystem.Release(cancel, in)
		return
	}
	if file, ok := d.files.Remove(in.Fh); ok {
		file.Release()
	}
}

// OpenDir needs no handle.
func (d *snapshotDirs) OpenDir(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if !protocol.IsPast(in.NodeId) {
		return d.RawFileSystem.OpenDir(cancel, in, out)
	}
	return d.do(protocol.OpOpendir, cancel, &in.InHeader, func(r *protocol.Request) error {
		return d.mayUse(r, state.PermRead)
	})
}

func (d *snapshotDirs) ReadDir(cancel <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	if !protocol.IsPast(in.NodeId) {
		return d.RawFileSystem.ReadDir(cancel, in, out)
	}
	return d.do(protocol.OpReaddir, cancel, &in.InHeader, func(r *protocol.Request) error {
		return d.list(r, in.Offset, out.AddDirEntry)
	})
}

// listedAtOnce is how many entries ReadDir asks the leader for. A reply to the kernel has about as many.
const listedAtOnce = 1024

func (d *snapshotDirs) list(r *protocol.Request, offset uint64, emit func(fuse.DirEntry) bool) error {
	if offset < protocol.OffsetDotDot {
		a, err := d.attr(r)
		if err != nil {
			return protocol.StaleInode(err)
		}
		dot := fuse.DirEntry{Name: ".", Ino: uint64(a.Ino), Mode: fuse.S_IFDIR, Off: protocol.OffsetDot}
		dotdot := fuse.DirEntry{Name: "..", Ino: uint64(a.Parent), Mode: fuse.S_IFDIR, Off: protocol.OffsetDotDot}
		if offset < protocol.OffsetDot && !emit(dot) || !emit(dotdot) {
			return nil
		}
		offset = 0
	}
	for {
		list, err := ask(r, func(m fs.Reader, ctx context.Context, ino fs.Ino) (fs.Listing, error) {
			return m.Readdir(ctx, ino, fs.Cookie(offset), listedAtOnce)
		})
		if err != nil {
			return protocol.StaleInode(err)
		}
		if !isList(r.Ino()) {
			d.listed.add(r.Ino(), list.Entries)
		}
		for _, e := range list.Entries {
			offset = uint64(e.Cookie)
			if !emit(fuse.DirEntry{Name: e.Name, Ino: uint64(e.Attr.Ino), Mode: protocol.ModeOf(&e.Attr), Off: offset}) {
				return nil
			}
		}
		if len(list.Entries) < listedAtOnce {
			return nil
		}
	}
}

// GetXAttr returns the value that an extended attribute had. ACLs are among them, so the kernel checks
// permissions as it did then.
func (d *snapshotDirs) GetXAttr(cancel <-chan struct{}, in *fuse.InHeader, name string,
	dest []byte) (n uint32, status fuse.Status) {
	if !protocol.IsPast(in.NodeId) {
		return d.RawFileSystem.GetXAttr(cancel, in, name, dest)
	}
	status = d.do(protocol.OpGetxattr, cancel, in, func(r *protocol.Request) error {
		if d.listed.isBare(r.Ino()) {
			return fs.ErrNoXattr
		}
		// Other namespaces need no permission, and the state of a trash has no content.
		if strings.HasPrefix(name, "user.") && name != fs.XattrTrashState {
			if err := d.mayUse(r, state.PermRead); err != nil {
				return err
			}
		}
		value, err := ask(r, func(m fs.Reader, ctx context.Context, ino fs.Ino) ([]byte, error) {
			return m.Getxattr(ctx, ino, name)
		})
		if isList(r.Ino()) {
			value, err = nil, fs.ErrNoXattr
		}
		if err != nil {
			return protocol.StaleInode(err)
		}
		n, err = protocol.CopyXattr(dest, value)
		return err
	})
	return n, status
}

// ListXAttr lists the extended attributes that an inode had.
func (d *snapshotDirs) ListXAttr(cancel <-chan struct{}, in *fuse.InHeader, dest []byte) (n uint32, status fuse.Status) {
	if !protocol.IsPast(in.NodeId) {
		return d.RawFileSystem.ListXAttr(cancel, in, dest)
	}
	status = d.do(protocol.OpListxattr, cancel, in, func(r *protocol.Request) error {
		if d.listed.isBare(r.Ino()) {
			return nil
		}
		names, err := ask(r, fs.Reader.Listxattr)
		if isList(r.Ino()) {
			names, err = nil, nil
		}
		if err != nil {
			return protocol.StaleInode(err)
		}
		if len(names) == 0 {
			d.listed.noteBare(r.Ino())
		}
		n, err = protocol.CopyXattr(dest, protocol.JoinXattrNames(names, r.SeesTrusted(names)))
		return err
	})
	return n, status
}

// CopyFileRange copies from a file in a snapshot to a present one. If that cannot share extents, the
// program reads and writes instead (EXDEV).
func (d *snapshotDirs) CopyFileRange(cancel <-chan struct{}, in *fuse.CopyFileRangeIn) (written uint32, status fuse.Status) {
	if !protocol.IsPast(in.NodeId) || protocol.IsVirtual(in.NodeIdOut) {
		return d.RawFileSystem.CopyFileRange(cancel, in)
	}
	status = d.do(protocol.OpCopyFileRange, cancel, &in.InHeader, func(r *protocol.Request) error {
		src, err := d.file(r, in.FhIn)
		if err != nil {
			return err
		}
		src.mu.Lock()
		defer src.mu.Unlock()
		written, err = d.Copy(r, in, src)
		if errors.Is(err, fs.ErrAccess) { // the session is bound to a subtree
			return fs.ErrCrossDevice
		}
		return err
	})
	return written, status
}

// listed remembers the entries of directories that were listed or looked up a moment ago: programs that
// copy a directory ask for each of them next. It is cleared when it has listedMax entries, and after
// pastValid.
type listed struct {
	mu    sync.Mutex
	until time.Time
	names map[entryName]fs.Ino
	attrs map[fs.Ino]fs.Attr
	bare  map[fs.Ino]bool // inodes without extended attributes
}

type entryName struct {
	dir  fs.Ino
	name string
}

const listedMax = 1 << 14

func (l *listed) isValid() bool { return time.Now().Before(l.until) }

func (l *listed) add(dir fs.Ino, entries []fs.Dirent) {
	if dir.InTrash() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.names)+len(entries) > listedMax || !l.isValid() {
		l.until = time.Now().Add(pastValid)
		l.names, l.attrs, l.bare = map[entryName]fs.Ino{}, map[fs.Ino]fs.Attr{}, map[fs.Ino]bool{}
	}
	for _, e := range entries {
		l.names[entryName{dir, e.Name}], l.attrs[e.Attr.Ino] = e.Attr.Ino, e.Attr
		if e.NoXattrs {
			l.bare[e.Attr.Ino] = true
		}
	}
}

func (l *listed) lookup(dir fs.Ino, name string) (fs.Attr, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a, ok := l.attrs[l.names[entryName{dir, name}]]
	return a, ok && l.isValid()
}

func (l *listed) attr(ino fs.Ino) (fs.Attr, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a, ok := l.attrs[ino]
	return a, ok && l.isValid()
}

// noteBare records that a listed inode has no extended attributes.
func (l *listed) noteBare(ino fs.Ino) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ok := l.attrs[ino]; ok {
		l.bare[ino] = true
	}
}

func (l *listed) isBare(ino fs.Ino) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bare[ino] && l.isValid()
}
