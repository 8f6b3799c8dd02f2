package fusefs

import (
	"errors"
	"fmt"
	"strings"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

const selinuxXattr = "security.selinux"

// supported returns an error for attributes that would be stored without the effect that they
// should have: names without a known namespace, "system." attributes other than ACLs, and ACLs on a
// mount without permission checks. For the others the kernel checks who may use them.
//
// File capabilities can be set on a nosuid mount, as on a local disk. They have no effect there, but
// they do in a container whose overlayfs has its upper layer on the mount.
func (f *handler) supported(name string) error {
	namespace := name[:strings.IndexByte(name, '.')+1]
	known := namespace == "user." || namespace == "security." || namespace == protocol.TrustedPrefix
	if !known && !(f.ACL && fs.IsACL(name)) {
		return fmt.Errorf("extended attribute %q: %w", name, fs.ErrNotSupported)
	}
	return nil
}

func (f *handler) GetXAttr(cancel <-chan struct{}, in *fuse.InHeader, name string,
	dest []byte) (n uint32, status fuse.Status) {
	status = f.Do(OpGetxattr, cancel, in, func(r *protocol.Request) error {
		if err := f.supported(name); err != nil && name != vfs.XattrIdentity {
			return err
		}
		value, err := f.getxattr(r, name)
		if err != nil {
			return protocol.StaleInode(err)
		}
		n, err = protocol.CopyXattr(dest, value)
		return err
	})
	return n, status
}

func (f *handler) getxattr(r *protocol.Request, name string) ([]byte, error) {
	if fs.IsACL(name) {
		return f.root.getACL(r, name)
	}
	value, err := f.FS.Getxattr(r, r.Ino(), name)
	if name == selinuxXattr && errors.Is(err, fs.ErrNoXattr) {
		// The kernel only asks where SELinux is off. After this reply "ls -l" does not ask for the
		// other files any more.
		return nil, fs.ErrNotSupported
	}
	return value, err
}

func (f *handler) ListXAttr(cancel <-chan struct{}, in *fuse.InHeader, dest []byte) (n uint32, status fuse.Status) {
	status = f.Do(OpListxattr, cancel, in, func(r *protocol.Request) error {
		names, err := f.FS.Listxattr(r, r.Ino())
		if err != nil {
			return protocol.StaleInode(err)
		}
		n, err = protocol.CopyXattr(dest, protocol.JoinXattrNames(names, r.SeesTrusted(names)))
		return err
	})
	return n, status
}

func (f *handler) SetXAttr(cancel <-chan struct{}, in *fuse.SetXAttrIn, name string, value []byte) fuse.Status {
	return f.Do(OpSetxattr, cancel, &in.InHeader, func(r *protocol.Request) error {
		if err := f.supported(name); err != nil || r.Effect != nil {
			return err
		}
		if name == fs.XattrTrash {
			var err error
			if value, err = f.permittedTrashSetting(r, value); err != nil {
				return err
			}
		}
		return protocol.StaleInode(f.FS.SetxattrOp(r, fs.Setxattr{Ino: r.Ino(), Name: name, Value: value,
			Flags: fs.XattrFlags(in.Flags), KillSetgid: in.SetXAttrFlags&fuse.SETXATTR_ACL_KILL_SGID != 0}))
	})
}

func (f *handler) RemoveXAttr(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return f.Do(OpRemovexattr, cancel, in, func(r *protocol.Request) error {
		if err := f.supported(name); err != nil || r.Effect != nil {
			return err
		}
		if name == fs.XattrTrash {
			if _, err := f.permittedTrashSetting(r, nil); err != nil {
				return err
			}
		}
		return protocol.StaleInode(f.FS.Removexattr(r, r.Ino(), name))
	})
}
