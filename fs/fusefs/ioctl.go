package fusefs

import (
	"encoding/binary"
	"fmt"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// The kernel asks for the flags of chattr(1) in one of two ways; see ioctl_iflags(2) and
// ioctl_xfs_fsgetxattr(2). It checks who may change them, and enforces none of them: for FUSE, the
// state machine does.
const (
	getXFlags = 0x801c581f // FS_IOC_FSGETXATTR
	setXFlags = 0x401c5820 // FS_IOC_FSSETXATTR
	xattrSize = 28         // of struct fsxattr; the first field has the flags
)

// xflags translates flags to those in struct fsxattr.
var xflags = []struct {
	flag fs.InodeFlags
	x    uint32
}{{fs.Immutable, 0x8}, {fs.AppendOnly, 0x10}, {fs.NoAtime, 0x40}}

// Ioctl implements fuse.RawFileSystem, for chattr(1) and lsattr(1). FICLONE never gets here: the
// kernel refuses it itself.
func (f *handler) Ioctl(cancel <-chan struct{}, in *fuse.IoctlIn, arg []byte, _ *fuse.IoctlOut, reply []byte) fuse.Status {
	if in.Cmd == traceIoctl {
		uid, _ := protocol.IDs(&in.InHeader)
		return fuse.Status(f.trace(uid, arg, reply))
	}
	return f.Do(OpIoctl, cancel, &in.InHeader, func(r *protocol.Request) error {
		switch {
		case protocol.IsVirtual(in.NodeId):
			return protocol.ErrNotTTY
		case in.Cmd == unix.FS_IOC_GETFLAGS && len(reply) >= 4:
			flags, err := f.FS.Flags(r, r.Ino())
			binary.NativeEndian.PutUint32(reply, uint32(flags))
			return protocol.StaleInode(err)
		case in.Cmd == getXFlags && len(reply) >= xattrSize:
			flags, err := f.FS.Flags(r, r.Ino())
			clear(reply)
			binary.NativeEndian.PutUint32(reply, toXFlags(flags))
			return protocol.StaleInode(err)
		case in.Cmd == unix.FS_IOC_SETFLAGS && len(arg) >= 4:
			return f.setFlags(r, fs.InodeFlags(binary.NativeEndian.Uint32(arg)))
		case in.Cmd == setXFlags && len(arg) >= xattrSize:
			flags, ok := fromXFlags(binary.NativeEndian.Uint32(arg))
			if !ok {
				return fmt.Errorf("flags %x: %w", arg, fs.ErrNotSupported)
			}
			return f.setFlags(r, flags)
		case in.Cmd == removeTreeIoctl:
			f.announced.add(r)
			return nil
		case in.Cmd == cloneIoctl:
			return f.cloner.ioctl(r, arg, reply)
		case in.Cmd == replaceIoctl:
			return f.replace(r, in.Fh, arg, reply)
		case in.Cmd == warmIoctl:
			return warm(r, arg, reply)
		case in.Cmd == pastNameIoctl:
			clear(reply)
			copy(reply, f.pastName)
			return nil
		case in.Cmd == emptyTrashIoctl:
			return f.emptyTrash(r)
		}
		return protocol.ErrNotTTY
	})
}

func (f *handler) setFlags(r *protocol.Request, flags fs.InodeFlags) error {
	if flags&^fs.InodeFlagsAll != 0 {
		return fmt.Errorf("flags %#x: %w", flags, fs.ErrNotSupported)
	}
	defer f.cache.DropAttr(r.Ino()) // the kernel does not know that the ctime changes
	return protocol.StaleInode(r.FS().SetFlags(r, r.Ino(), flags))
}

func toXFlags(flags fs.InodeFlags) (x uint32) {
	for _, f := range xflags {
		if flags&f.flag != 0 {
			x |= f.x
		}
	}
	return x
}

func fromXFlags(x uint32) (flags fs.InodeFlags, ok bool) {
	for _, f := range xflags {
		if x&f.x != 0 {
			flags |= f.flag
		}
	}
	return flags, x == toXFlags(flags)
}
