package fusefs

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"dfs/fs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

const (
	// trustedPrefix is the namespace that only root can see; see xattr(7).
	trustedPrefix = "trusted."
	selinuxXattr  = "security.selinux"
)

// supported returns an error for attributes that would be stored without the effect that they
// should have: names without a known namespace, "system." attributes other than ACLs, and ACLs on a
// mount without permission checks. For the others the kernel checks who may use them.
//
// File capabilities can be set on a nosuid mount, as on a local disk. They have no effect there, but
// they do in a container whose overlayfs has its upper layer on the mount.
func (f *front) supported(name string) error {
	known := strings.HasPrefix(name, "user.") || strings.HasPrefix(name, "security.") || strings.HasPrefix(name, trustedPrefix) ||
		f.acl && fs.IsACL(name)
	if !known {
		return fmt.Errorf("extended attribute %q: %w", name, fs.ErrNotSupported)
	}
	return nil
}

// GetXAttr implements fuse.RawFileSystem.
func (f *front) GetXAttr(cancel <-chan struct{}, in *fuse.InHeader, name string, dest []byte) (n uint32, status fuse.Status) {
	status = f.do(OpGetxattr, cancel, in, func(r *request) error {
		if err := f.supported(name); err != nil {
			return err
		}
		value, err := f.getxattr(r, name)
		if err != nil {
			return staleInode(err)
		}
		n, err = answer(dest, value)
		return err
	})
	return n, status
}

func (f *front) getxattr(r *request, name string) ([]byte, error) {
	if fs.IsACL(name) {
		return f.getACL(r, name)
	}
	value, err := f.fs.Getxattr(r, r.ino(), name)
	if name == selinuxXattr && errors.Is(err, fs.ErrNoXattr) {
		// The kernel only asks where SELinux is off. After this answer "ls -l" does not ask for the
		// other files any more.
		return nil, fs.ErrNotSupported
	}
	return value, err
}

// getACL returns an ACL. The kernel checks permissions by it, and asks for it again whenever it is
// told the inode's attributes. If the cluster is gone, the root has none: see root.
func (f *front) getACL(r *request, name string) (value []byte, err error) {
	ask := func(ctx context.Context) error {
		value, err = f.fs.Getxattr(ctx, r.ino(), name)
		return err
	}
	if f.ask(r, ask) {
		return nil, fs.ErrNoXattr
	}
	return value, err
}

// ListXAttr implements fuse.RawFileSystem.
func (f *front) ListXAttr(cancel <-chan struct{}, in *fuse.InHeader, dest []byte) (n uint32, status fuse.Status) {
	status = f.do(OpListxattr, cancel, in, func(r *request) error {
		names, err := f.fs.Listxattr(r, r.ino())
		if err != nil {
			return staleInode(err)
		}
		n, err = answer(dest, joinNames(names, in.Uid == 0))
		return err
	})
	return n, status
}

// answer copies a value to dest. If dest is empty, the caller only wants to know the length.
// ERANGE: dest is too small.
func answer(dest, value []byte) (uint32, error) {
	n := uint32(len(value))
	switch {
	case len(dest) == 0:
		return n, nil
	case len(dest) < len(value):
		return n, errRange
	}
	copy(dest, value)
	return n, nil
}

// joinNames returns the names, each followed by a NUL, as listxattr(2) does.
func joinNames(names []string, trusted bool) []byte {
	var b []byte
	for _, name := range names {
		if !trusted && strings.HasPrefix(name, trustedPrefix) {
			continue
		}
		b = append(append(b, name...), 0)
	}
	return b
}

// SetXAttr implements fuse.RawFileSystem.
func (f *front) SetXAttr(cancel <-chan struct{}, in *fuse.SetXAttrIn, name string, value []byte) fuse.Status {
	return f.do(OpSetxattr, cancel, &in.InHeader, func(r *request) error {
		if err := f.supported(name); err != nil {
			return err
		}
		if name == restoreXattr {
			return f.prepareRestore(r, string(value))
		}
		return staleInode(f.fs.SetxattrOp(r, fs.Setxattr{Ino: r.ino(), Name: name, Value: value, Flags: fs.XattrFlags(in.Flags),
			KillSetgid: in.SetXAttrFlags&fuse.SETXATTR_ACL_KILL_SGID != 0}))
	})
}

// RemoveXAttr implements fuse.RawFileSystem.
func (f *front) RemoveXAttr(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return f.do(OpRemovexattr, cancel, in, func(r *request) error {
		if err := f.supported(name); err != nil {
			return err
		}
		return staleInode(f.fs.Removexattr(r, r.ino(), name))
	})
}
