package virtual

import (
	"syscall"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// readOnly is the layer that refuses all changes to the status directory and to snapshots, and serves
// the requests that have no effect on them. It passes all other requests on.
type readOnly struct {
	fuse.RawFileSystem
	reserved bool // there is a status directory
}

// refuse returns true and an errno if a request would change a name in a virtual directory, or that of
// the status directory. (Creating that name fails earlier, with EEXIST, because the kernel looks it up
// first.)
func (d *readOnly) refuse(dir uint64, name string) (fuse.Status, bool) {
	switch {
	case protocol.IsVirtual(dir):
		return fuse.EROFS, true
	case d.reserved && isStatusName(dir, name):
		return fuse.EPERM, true
	}
	return fuse.OK, false
}

// refuseNew is refuse for a name that a request creates. A real fs.SnapshotDir would hide the snapshots.
func (d *readOnly) refuseNew(dir uint64, name string) (fuse.Status, bool) {
	if st, no := d.refuse(dir, name); no || name != fs.SnapshotDir {
		return st, no
	}
	return fuse.EPERM, true
}

func (d *readOnly) Mknod(cancel <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	if st, no := d.refuseNew(in.NodeId, name); no {
		return st
	}
	return d.RawFileSystem.Mknod(cancel, in, name, out)
}

func (d *readOnly) Mkdir(cancel <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	if st, no := d.refuseNew(in.NodeId, name); no {
		return st
	}
	return d.RawFileSystem.Mkdir(cancel, in, name, out)
}

func (d *readOnly) Symlink(cancel <-chan struct{}, in *fuse.InHeader, target, name string, out *fuse.EntryOut) fuse.Status {
	if st, no := d.refuseNew(in.NodeId, name); no {
		return st
	}
	return d.RawFileSystem.Symlink(cancel, in, target, name, out)
}

func (d *readOnly) Create(cancel <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	if st, no := d.refuseNew(in.NodeId, name); no {
		return st
	}
	return d.RawFileSystem.Create(cancel, in, name, out)
}

func (d *readOnly) Tmpfile(cancel <-chan struct{}, in *fuse.CreateIn, out *fuse.CreateOut) fuse.Status {
	if st, no := d.refuse(in.NodeId, ""); no {
		return st
	}
	return d.RawFileSystem.Tmpfile(cancel, in, out)
}

// Link gives a file one more name, but never a status file.
func (d *readOnly) Link(cancel <-chan struct{}, in *fuse.LinkIn, name string, out *fuse.EntryOut) fuse.Status {
	if st, no := d.refuseNew(in.NodeId, name); no {
		return st
	}
	if protocol.IsVirtual(in.Oldnodeid) {
		return fuse.EPERM
	}
	return d.RawFileSystem.Link(cancel, in, name, out)
}

func (d *readOnly) Unlink(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	if st, no := d.refuse(in.NodeId, name); no {
		return st
	}
	return d.RawFileSystem.Unlink(cancel, in, name)
}

func (d *readOnly) Rmdir(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	if st, no := d.refuse(in.NodeId, name); no {
		return st
	}
	return d.RawFileSystem.Rmdir(cancel, in, name)
}

func (d *readOnly) Rename(cancel <-chan struct{}, in *fuse.RenameIn, name, newName string) fuse.Status {
	if st, no := d.refuse(in.NodeId, name); no {
		return st
	}
	if st, no := d.refuseNew(in.Newdir, newName); no {
		return st
	}
	return d.RawFileSystem.Rename(cancel, in, name, newName)
}

func (d *readOnly) SetAttr(cancel <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.EROFS
	}
	return d.RawFileSystem.SetAttr(cancel, in, out)
}

// Write writes to a file. Status files cannot be open for writing.
func (d *readOnly) Write(cancel <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	if protocol.IsVirtual(in.NodeId) {
		return 0, fuse.EBADF
	}
	return d.RawFileSystem.Write(cancel, in, data)
}

func (d *readOnly) Fallocate(cancel <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.EBADF
	}
	return d.RawFileSystem.Fallocate(cancel, in)
}

// CopyFileRange copies within the cluster, where status files do not exist. On EXDEV, programs read
// and write instead.
func (d *readOnly) CopyFileRange(cancel <-chan struct{}, in *fuse.CopyFileRangeIn) (uint32, fuse.Status) {
	if protocol.IsVirtual(in.NodeId) || protocol.IsVirtual(in.NodeIdOut) {
		return 0, fuse.Status(syscall.EXDEV)
	}
	return d.RawFileSystem.CopyFileRange(cancel, in)
}

// Lseek does not support SEEK_DATA and SEEK_HOLE for status files. On EINVAL, programs assume that
// there are no holes.
func (d *readOnly) Lseek(cancel <-chan struct{}, in *fuse.LseekIn, out *fuse.LseekOut) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.EINVAL
	}
	return d.RawFileSystem.Lseek(cancel, in, out)
}

// GetXAttr returns an extended attribute. Status files have none.
func (d *readOnly) GetXAttr(cancel <-chan struct{}, in *fuse.InHeader, name string, dest []byte) (uint32, fuse.Status) {
	if protocol.IsVirtual(in.NodeId) {
		return 0, fuse.ENODATA
	}
	return d.RawFileSystem.GetXAttr(cancel, in, name, dest)
}

// ListXAttr lists the extended attributes. Status files have none.
func (d *readOnly) ListXAttr(cancel <-chan struct{}, in *fuse.InHeader, dest []byte) (uint32, fuse.Status) {
	if protocol.IsVirtual(in.NodeId) {
		return 0, fuse.OK
	}
	return d.RawFileSystem.ListXAttr(cancel, in, dest)
}

func (d *readOnly) SetXAttr(cancel <-chan struct{}, in *fuse.SetXAttrIn, name string, value []byte) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.EROFS
	}
	return d.RawFileSystem.SetXAttr(cancel, in, name, value)
}

func (d *readOnly) RemoveXAttr(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.EROFS
	}
	return d.RawFileSystem.RemoveXAttr(cancel, in, name)
}

// GetLk reports that nobody holds a lock. Locks on files that nobody can change have no effect.
func (d *readOnly) GetLk(cancel <-chan struct{}, in *fuse.LkIn, out *fuse.LkOut) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		out.Lk = fuse.FileLock{Typ: unix.F_UNLCK}
		return fuse.OK
	}
	return d.RawFileSystem.GetLk(cancel, in, out)
}

func (d *readOnly) SetLk(cancel <-chan struct{}, in *fuse.LkIn) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.OK
	}
	return d.RawFileSystem.SetLk(cancel, in)
}

func (d *readOnly) SetLkw(cancel <-chan struct{}, in *fuse.LkIn) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.OK
	}
	return d.RawFileSystem.SetLkw(cancel, in)
}

// StatFs returns the space of the root for virtual nodes.
func (d *readOnly) StatFs(cancel <-chan struct{}, in *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		root := *in
		root.NodeId = fuse.FUSE_ROOT_ID
		in = &root
	}
	return d.RawFileSystem.StatFs(cancel, in, out)
}

func (d *readOnly) ReleaseDir(in *fuse.ReleaseIn) {
	if !protocol.IsVirtual(in.NodeId) {
		d.RawFileSystem.ReleaseDir(in)
	}
}

func (d *readOnly) FsyncDir(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.OK
	}
	return d.RawFileSystem.FsyncDir(cancel, in)
}

func (d *readOnly) Fsync(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.OK
	}
	return d.RawFileSystem.Fsync(cancel, in)
}

func (d *readOnly) Flush(cancel <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.OK
	}
	return d.RawFileSystem.Flush(cancel, in)
}
