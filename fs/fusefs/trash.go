package fusefs

import (
	"errors"
	"fmt"
	"os"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"

	"golang.org/x/sys/unix"
)

// emptyTrashIoctl is _IO('d', 17). The kernel would let only root set fs.XattrEmptyTrash.
const emptyTrashIoctl = 'd'<<8 | 17

// EmptyOwnTrash asks the cluster to purge the caller's files that were deleted below a directory; see
// fs.EmptyTrash.
func EmptyOwnTrash(dir string) error {
	opened, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer opened.Close() // nothing was written
	_, err = unix.IoctlRetInt(int(opened.Fd()), emptyTrashIoctl)
	if errors.Is(err, unix.ENOTTY) {
		return ErrOldMount
	}
	return err
}

func (f *handler) emptyTrash(r *protocol.Request) error {
	uid, gid := protocol.IDs(r.In)
	if uid == protocol.NoID {
		return fmt.Errorf("the user is not known here: %w", fs.ErrPermission)
	}
	uid, _ = f.FS.Squash().Map(uid, gid)
	return protocol.StaleInode(f.FS.EmptyTrash(r, r.Ino(), uid))
}

// permittedTrashSetting returns what the caller may store for a value of fs.XattrTrash. Root decides for
// all files. The owner of a directory decides for the owner's files, and other users decide nothing.
func (f *handler) permittedTrashSetting(r *protocol.Request, value []byte) ([]byte, error) {
	if !r.Unprivileged() || !f.ACL && !f.FS.Squash().On() {
		return value, nil
	}
	dir, err := f.FS.Getattr(r, r.Ino())
	if err != nil || !dir.IsDir() {
		return value, protocol.StaleInode(err)
	}
	if uid, _ := f.FS.Squash().Map(protocol.IDs(r.In)); uid != dir.UID {
		return nil, fmt.Errorf("only root and the owner of a directory can set its trash: %w", fs.ErrPermission)
	}
	stored, err := f.FS.Getxattr(r, r.Ino(), fs.XattrTrash)
	if err != nil && !errors.Is(err, fs.ErrNoXattr) {
		return nil, protocol.StaleInode(err)
	}
	if s, ok := fs.ParseTrashSetting(stored); ok && !s.Personal {
		return nil, fmt.Errorf("only root can change a setting of the trash that covers all users: %w", fs.ErrPermission)
	}
	return fs.PersonalTrashSetting(value, dir.UID), nil
}
