package trash

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/fs"
)

// parent is a missing directory above a file that "dfs undelete" brings back.
type parent struct {
	name string
	then string // the directory in a snapshot; empty: it is a new one
}

// wrap makes the directory beside a copy, moves the copy into it under a name, and returns its path.
func (p parent) wrap(copied, name string) (string, error) {
	dir := filepath.Join(filepath.Dir(copied), rand.Text())
	if err := os.Mkdir(dir, 0o777); err != nil {
		return "", err
	}
	if err := publish(copied, filepath.Join(dir, name)); err != nil || p.then == "" {
		return dir, err
	}
	if err := copyDirAttributes(p.then, dir); err != nil {
		return "", fmt.Errorf("give %s the attributes of %s: %w", p.name, p.then, err)
	}
	return dir, nil
}

// copyDirAttributes copies the owner, extended attributes, mode and times of a directory. Users other
// than root stay the owner. If they cannot set the group either, another group must not get its
// permissions, so the directory becomes private.
func copyDirAttributes(from, to string) error {
	var s unix.Stat_t
	if err := unix.Stat(from, &s); err != nil {
		return err
	}
	err := unix.Chown(to, int(s.Uid), int(s.Gid))
	if errors.Is(err, unix.EPERM) {
		err = unix.Chown(to, -1, int(s.Gid))
	}
	if errors.Is(err, unix.EPERM) {
		s.Mode, err = s.Mode&0o700, nil
	}
	if err == nil {
		err = copyXattrs(from, to)
	}
	if err == nil {
		err = unix.Chmod(to, s.Mode&0o7777) // after the ACL, which would change the mode
	}
	if err != nil {
		return err
	}
	return unix.UtimesNano(to, []unix.Timespec{s.Atim, s.Mtim})
}

// xattrBytesMax is the most that Linux returns for a list of attributes, or for a value.
const xattrBytesMax = 64 << 10

// copyXattrs gives a directory the extended attributes of another one. It leaves out those, apart from
// ACLs, that the user may not read or set.
func copyXattrs(from, to string) error {
	buf := make([]byte, xattrBytesMax)
	n, err := unix.Listxattr(from, buf)
	if err != nil {
		return err
	}
	names := strings.FieldsFunc(string(buf[:n]), func(r rune) bool { return r == 0 })
	for _, name := range names {
		if n, err = unix.Getxattr(from, name, buf); err == nil {
			err = unix.Setxattr(to, name, buf[:n], 0)
		}
		if err != nil && (fs.IsACL(name) || !errors.Is(err, os.ErrPermission)) {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	for _, name := range []string{fs.XattrACLAccess, fs.XattrACLDefault} {
		if slices.Contains(names, name) {
			continue
		}
		// It may have inherited one from the directory above.
		if err := unix.Removexattr(to, name); err != nil && !errors.Is(err, unix.ENODATA) && !errors.Is(err, unix.EOPNOTSUPP) {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}
