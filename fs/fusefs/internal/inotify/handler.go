package inotify

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/mounthelper"
	"dfs/fs/fusefs/internal/protocol"

	"github.com/hanwen/go-fuse/v2/fuse"
)

const (
	// firstFake is the first inode number of fake inodes. The cluster never allocates such high
	// numbers, and stand-ins have higher ones.
	firstFake = protocol.FirstStandIn
	// hiddenIno is the inode number of mounthelper.HiddenDir.
	hiddenIno = firstFake
	// replayHandle is the handle of all files that the helper opens for a replay.
	replayHandle uint64 = math.MaxUint64
)

// getattrTimeout bounds the only call to vfs during a replay, because the kernel holds the lock of
// a directory meanwhile.
const getattrTimeout = time.Second

const statusStale = fuse.Status(syscall.ESTALE)

// handler serves the requests that the helper causes during an inotify replay. It replies to them
// with success and changes nothing, so that the kernel notifies the programs that watch. It passes
// all other requests to the embedded file system.
//
// A request belongs to the helper if it carries the id of the helper's thread. A change by the
// helper is accepted only if it is exactly the current call.
type handler struct {
	fuse.RawFileSystem
	conn     *protocol.Conn
	sameAttr SameAttr
	helper   atomic.Uint32 // thread id of the helper; 0: there is none
	fakes    atomic.Uint64 // number of the latest fake inode

	mu       sync.Mutex
	now      *mounthelper.Call // the current call; nil: none
	node     uint64
	lookedUp [2]bool // the kernel has looked up Name, and ToName
	done     bool
	thaw     func() // from sameAttr, for the current call; may be nil
}

func newHandler(conn *protocol.Conn, inner fuse.RawFileSystem) *handler {
	e := &handler{RawFileSystem: inner, conn: conn}
	e.fakes.Store(hiddenIno)
	return e
}

func isFake(node uint64) bool { return node>>protocol.StandInShift == firstFake>>protocol.StandInShift }

func (f *handler) fromHelper(in *fuse.InHeader) bool {
	helper := f.helper.Load()
	return helper != 0 && in.Pid == helper
}

// begin makes e the current call. end ends it, and returns false if the kernel should have looked
// up the name but did not, because it had cached it.
func (f *handler) begin(e *mounthelper.Call) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.now, f.lookedUp, f.done = e, [2]bool{}, false
	f.node = f.fakes.Add(1)
	if e.Kind == mounthelper.CallRemove && e.Node != 0 {
		f.node = e.Node
	}
}

func (f *handler) end() (asked bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	asked = f.lookedUp[0] || !f.now.FakesName() || f.now.Kind == mounthelper.CallCreate
	if f.thaw != nil {
		f.thaw()
	}
	f.now, f.thaw = nil, nil
	return asked
}

// dirIs reports whether node is the directory dir of a mounthelper.Call.
func dirIs(node, dir uint64) bool { return node == dir || dir == 0 && node == hiddenIno }

// accept replies to a change by the helper. It returns OK if the change is the current call, and
// ESTALE if the kernel used a cached name instead of looking it up; the kernel then looks it up and
// tries again. names is the number of names in the request.
func (f *handler) accept(kind mounthelper.Kind, match func(*mounthelper.Call) bool, names int) fuse.Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.now == nil || f.done || f.now.Kind != kind || !match(f.now) {
		return fuse.EPERM
	}
	for _, lookedUp := range f.lookedUp[:names] {
		if !lookedUp {
			return statusStale
		}
	}
	f.done = true
	return fuse.OK
}

func fakeAttr(node uint64, t fs.FileType) *fs.Attr {
	a := &fs.Attr{Ino: fs.Ino(node), Type: t, Mode: 0o600, Nlink: 1}
	if t == fs.TypeDir {
		a.Mode, a.Nlink = 0o700, 2
	}
	return a
}

// fill fills in the reply for a name. The kernel may not cache any of it.
func (f *handler) fill(out *fuse.EntryOut, node uint64, a *fs.Attr) {
	*out = fuse.EntryOut{NodeId: node, Generation: uint64(f.conn.Generation)}
	protocol.FillAttr(&out.Attr, a)
}

// Lookup implements fuse.RawFileSystem, like the methods below. The helper sees the state before
// the change.
func (f *handler) Lookup(cancel <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	if !f.fromHelper(in) {
		return f.RawFileSystem.Lookup(cancel, in, name, out)
	}
	if in.NodeId == fuse.FUSE_ROOT_ID && name == mounthelper.HiddenDir {
		f.fill(out, hiddenIno, fakeAttr(hiddenIno, fs.TypeDir))
		return fuse.OK
	}
	node, t, ok := f.before(in.NodeId, name)
	switch {
	case !ok && isFake(in.NodeId):
		return fuse.ENOENT
	case !ok:
		return f.RawFileSystem.Lookup(cancel, in, name, out)
	case node == 0:
		return fuse.ENOENT
	}
	a, err := f.lost(node, t)
	if err != nil {
		return fuse.EIO
	}
	f.fill(out, node, a)
	return fuse.OK
}

// before returns the inode that must have the name before the current call, 0 for none. It returns
// false if the current call is not about this name.
func (f *handler) before(dir uint64, name string) (node uint64, t fs.FileType, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	e := f.now
	if e == nil || f.done || !e.FakesName() {
		return 0, 0, false
	}
	if e.Kind == mounthelper.CallRename && dirIs(dir, e.ToDir) && name == e.ToName {
		f.lookedUp[1] = true
		return 0, 0, true
	}
	if !dirIs(dir, e.Dir) || name != e.Name {
		return 0, 0, false
	}
	f.lookedUp[0] = true
	if e.Kind == mounthelper.CallCreate {
		return 0, 0, true
	}
	return f.node, e.Type, true
}

// lost returns the attributes of an inode that loses its name by a replay. A real inode may still
// be open here. The kernel caches these attributes, so they must be the true ones.
func (f *handler) lost(node uint64, t fs.FileType) (*fs.Attr, error) {
	if isFake(node) {
		return fakeAttr(node, t), nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), getattrTimeout)
	defer cancel()
	a, err := f.conn.FS.Getattr(ctx, fs.Ino(node))
	if errors.Is(err, fs.ErrNotExist) {
		return fakeAttr(node, t), nil // it is not open here
	}
	a.Nlink = max(a.Nlink, 1)
	return &a, err
}

// hasRemoved reports whether the helper asks about the inode that the current call has removed.
func (f *handler) hasRemoved(in *fuse.InHeader) bool {
	if !f.fromHelper(in) {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.done && f.now != nil && f.now.Kind == mounthelper.CallRemove && f.now.Node == in.NodeId
}

// GetAttr returns the attributes of fake inodes, and the link count 0 for an inode that the current
// call has removed.
func (f *handler) GetAttr(cancel <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	removed := f.hasRemoved(&in.InHeader)
	if !removed && !isFake(in.NodeId) {
		return f.RawFileSystem.GetAttr(cancel, in, out)
	}
	a, err := f.lost(in.NodeId, f.typeOfNode(in.NodeId))
	if err != nil {
		return fuse.EIO
	}
	*out = fuse.AttrOut{}
	protocol.FillAttr(&out.Attr, a)
	if removed {
		out.Nlink = 0
	}
	return fuse.OK
}

func (f *handler) Statx(cancel <-chan struct{}, in *fuse.StatxIn, out *fuse.StatxOut) fuse.Status {
	if !isFake(in.NodeId) {
		return f.RawFileSystem.Statx(cancel, in, out)
	}
	protocol.FillStatx(&out.Statx, fakeAttr(in.NodeId, f.typeOfNode(in.NodeId)))
	return fuse.OK
}

func (f *handler) typeOfNode(node uint64) fs.FileType {
	f.mu.Lock()
	defer f.mu.Unlock()
	if node != hiddenIno && f.now != nil && node == f.node {
		return f.now.Type
	}
	return fs.TypeDir
}

// Mknod creates a fake inode.
func (f *handler) Mknod(cancel <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	if !f.fromHelper(&in.InHeader) {
		return f.RawFileSystem.Mknod(cancel, in, name, out)
	}
	return f.made(in.NodeId, name, out, fs.TypeRegular)
}

// Mkdir creates a fake inode.
func (f *handler) Mkdir(cancel <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	if !f.fromHelper(&in.InHeader) {
		return f.RawFileSystem.Mkdir(cancel, in, name, out)
	}
	return f.made(in.NodeId, name, out, fs.TypeDir)
}

func (f *handler) made(dir uint64, name string, out *fuse.EntryOut, t fs.FileType) fuse.Status {
	st := f.accept(mounthelper.CallCreate, func(e *mounthelper.Call) bool { return dirIs(dir, e.Dir) && name == e.Name }, 1)
	if st == fuse.OK {
		node := f.fakes.Load()
		f.fill(out, node, fakeAttr(node, t))
	}
	return st
}

// Unlink only pretends to remove a name.
func (f *handler) Unlink(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	if !f.fromHelper(in) {
		return f.RawFileSystem.Unlink(cancel, in, name)
	}
	return f.removed(in.NodeId, name)
}

// Rmdir only pretends to remove a directory.
func (f *handler) Rmdir(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	if !f.fromHelper(in) {
		return f.RawFileSystem.Rmdir(cancel, in, name)
	}
	return f.removed(in.NodeId, name)
}

func (f *handler) removed(dir uint64, name string) fuse.Status {
	return f.accept(mounthelper.CallRemove, func(e *mounthelper.Call) bool { return dirIs(dir, e.Dir) && name == e.Name }, 1)
}

// Rename only pretends to move a name.
func (f *handler) Rename(cancel <-chan struct{}, in *fuse.RenameIn, name, newName string) fuse.Status {
	if !f.fromHelper(&in.InHeader) {
		return f.RawFileSystem.Rename(cancel, in, name, newName)
	}
	return f.accept(mounthelper.CallRename, func(e *mounthelper.Call) bool {
		return in.Flags == 0 && dirIs(in.NodeId, e.Dir) && name == e.Name && dirIs(in.Newdir, e.ToDir) && newName == e.ToName
	}, 2)
}

// touches reports whether the current call is of some kind, and about a node.
func (f *handler) touches(kind mounthelper.Kind, node uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now != nil && f.now.Kind == kind && node == cmp.Or(f.now.Node, f.node)
}

// SetAttr only pretends to set the mtime. For the kernel it is a write (IN_MODIFY).
func (f *handler) SetAttr(cancel <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	if !f.fromHelper(&in.InHeader) {
		return f.RawFileSystem.SetAttr(cancel, in, out)
	}
	if !f.touches(mounthelper.CallWrite, in.NodeId) {
		return fuse.EPERM
	}
	thaw, status := f.sameAttr(cancel, &in.InHeader, out)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.thaw = thaw
	return status
}

// Open only pretends to open a file. The kernel keeps its cached pages, and reports the close.
func (f *handler) Open(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if !f.fromHelper(&in.InHeader) {
		return f.RawFileSystem.Open(cancel, in, out)
	}
	if !f.touches(mounthelper.CallClose, in.NodeId) && !f.touches(mounthelper.CallCloseFake, in.NodeId) {
		return fuse.EPERM
	}
	*out = fuse.OpenOut{Fh: replayHandle, OpenFlags: fuse.FOPEN_DIRECT_IO | fuse.FOPEN_KEEP_CACHE | fuse.FOPEN_NOFLUSH}
	return fuse.OK
}

// Flush ignores the handle of the helper. Old kernels send it despite FOPEN_NOFLUSH.
func (f *handler) Flush(cancel <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	if in.Fh == replayHandle {
		return fuse.OK
	}
	return f.RawFileSystem.Flush(cancel, in)
}

// Release ignores the handle of the helper. The kernel does not say which thread sends a RELEASE.
func (f *handler) Release(cancel <-chan struct{}, in *fuse.ReleaseIn) {
	if in.Fh != replayHandle {
		f.RawFileSystem.Release(cancel, in)
	}
}

// RemoveXAttr only pretends to remove an attribute. For the kernel it is a change of attributes
// (IN_ATTRIB).
func (f *handler) RemoveXAttr(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	if !f.fromHelper(in) {
		return f.RawFileSystem.RemoveXAttr(cancel, in, name)
	}
	if name != mounthelper.ReplayXattr || !f.touches(mounthelper.CallSetattr, in.NodeId) {
		return fuse.EPERM
	}
	return fuse.OK
}
