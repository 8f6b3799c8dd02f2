package virtual

import (
	"syscall"

	"dfs/fs/fusefs/internal/protocol"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// These methods refuse all changes to the status directory and to snapshots: EROFS for their files, EPERM
// for the name of the status directory in the root. (To create that name, or the name of the directory of
// snapshots, fails earlier, with EEXIST, because the kernel looks it up first.) They pass all other
// requests on.

// Mknod implements fuse.RawFileSystem, like the methods below.
func (d *statusDir) Mknod(cancel <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	if st, no := refuse(in.NodeId, name); no {
		return st
	}
	return d.RawFileSystem.Mknod(cancel, in, name, out)
}

func (d *statusDir) Mkdir(cancel <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	if st, no := refuse(in.NodeId, name); no {
		return st
	}
	return d.RawFileSystem.Mkdir(cancel, in, name, out)
}

func (d *statusDir) Symlink(cancel <-chan struct{}, in *fuse.InHeader, target, name string, out *fuse.EntryOut) fuse.Status {
	if st, no := refuse(in.NodeId, name); no {
		return st
	}
	return d.RawFileSystem.Symlink(cancel, in, target, name, out)
}

func (d *statusDir) Create(cancel <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	if st, no := refuse(in.NodeId, name); no {
		return st
	}
	return d.RawFileSystem.Create(cancel, in, name, out)
}

func (d *statusDir) Tmpfile(cancel <-chan struct{}, in *fuse.CreateIn, out *fuse.CreateOut) fuse.Status {
	if st, no := refuse(in.NodeId, ""); no {
		return st
	}
	return d.RawFileSystem.Tmpfile(cancel, in, out)
}

// Link gives a file one more name, but never a status file.
func (d *statusDir) Link(cancel <-chan struct{}, in *fuse.LinkIn, name string, out *fuse.EntryOut) fuse.Status {
	if st, no := refuse(in.NodeId, name); no {
		return st
	}
	if protocol.IsVirtual(in.Oldnodeid) {
		return fuse.EPERM
	}
	return d.RawFileSystem.Link(cancel, in, name, out)
}

func (d *statusDir) Unlink(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	if st, no := refuse(in.NodeId, name); no {
		return st
	}
	return d.RawFileSystem.Unlink(cancel, in, name)
}

func (d *statusDir) Rmdir(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	if st, no := refuse(in.NodeId, name); no {
		return st
	}
	return d.RawFileSystem.Rmdir(cancel, in, name)
}

func (d *statusDir) Rename(cancel <-chan struct{}, in *fuse.RenameIn, name, newName string) fuse.Status {
	if st, no := refuse(in.NodeId, name); no {
		return st
	}
	if st, no := refuse(in.Newdir, newName); no {
		return st
	}
	return d.RawFileSystem.Rename(cancel, in, name, newName)
}

func (d *statusDir) SetAttr(cancel <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.EROFS
	}
	return d.RawFileSystem.SetAttr(cancel, in, out)
}

// Write writes to a file. Status files cannot be open for writing.
func (d *statusDir) Write(cancel <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	if protocol.IsVirtual(in.NodeId) {
		return 0, fuse.EBADF
	}
	return d.RawFileSystem.Write(cancel, in, data)
}

func (d *statusDir) Fallocate(cancel <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.EBADF
	}
	return d.RawFileSystem.Fallocate(cancel, in)
}

// CopyFileRange copies within the cluster, where status files do not exist. On EXDEV, programs read
// and write instead.
func (d *statusDir) CopyFileRange(cancel <-chan struct{}, in *fuse.CopyFileRangeIn) (uint32, fuse.Status) {
	if protocol.IsVirtual(in.NodeId) || protocol.IsVirtual(in.NodeIdOut) {
		return 0, fuse.Status(syscall.EXDEV)
	}
	return d.RawFileSystem.CopyFileRange(cancel, in)
}

// Lseek does not support SEEK_DATA and SEEK_HOLE for status files. On EINVAL, programs assume that
// there are no holes.
func (d *statusDir) Lseek(cancel <-chan struct{}, in *fuse.LseekIn, out *fuse.LseekOut) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.EINVAL
	}
	return d.RawFileSystem.Lseek(cancel, in, out)
}

// GetXAttr returns an extended attribute. Status files have none.
func (d *statusDir) GetXAttr(cancel <-chan struct{}, in *fuse.InHeader, name string, dest []byte) (uint32, fuse.Status) {
	if protocol.IsVirtual(in.NodeId) {
		return 0, fuse.ENODATA
	}
	return d.RawFileSystem.GetXAttr(cancel, in, name, dest)
}

// ListXAttr lists the extended attributes. Status files have none.
func (d *statusDir) ListXAttr(cancel <-chan struct{}, in *fuse.InHeader, dest []byte) (uint32, fuse.Status) {
	if protocol.IsVirtual(in.NodeId) {
		return 0, fuse.OK
	}
	return d.RawFileSystem.ListXAttr(cancel, in, dest)
}

func (d *statusDir) SetXAttr(cancel <-chan struct{}, in *fuse.SetXAttrIn, name string, value []byte) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.EROFS
	}
	return d.RawFileSystem.SetXAttr(cancel, in, name, value)
}

func (d *statusDir) RemoveXAttr(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.EROFS
	}
	return d.RawFileSystem.RemoveXAttr(cancel, in, name)
}

// GetLk reports that nobody holds a lock. Locks on files that nobody can change have no effect.
func (d *statusDir) GetLk(cancel <-chan struct{}, in *fuse.LkIn, out *fuse.LkOut) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		out.Lk = fuse.FileLock{Typ: unix.F_UNLCK}
		return fuse.OK
	}
	return d.RawFileSystem.GetLk(cancel, in, out)
}

func (d *statusDir) SetLk(cancel <-chan struct{}, in *fuse.LkIn) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.OK
	}
	return d.RawFileSystem.SetLk(cancel, in)
}

func (d *statusDir) SetLkw(cancel <-chan struct{}, in *fuse.LkIn) fuse.Status {
	if protocol.IsVirtual(in.NodeId) {
		return fuse.OK
	}
	return d.RawFileSystem.SetLkw(cancel, in)
}
