package rescue

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/fs"
)

// xattrBytesMax is Linux's limit for the value of an extended attribute, and for the list of names.
const xattrBytesMax = 64 << 10

type permissions struct {
	uid, gid, mode uint32
	acl            string // empty: none
}

func permissionsOf(f *os.File) (permissions, error) {
	var st unix.Stat_t
	acl, err := getxattr(f, fs.XattrACLAccess)
	err = cmp.Or(err, unix.Fstat(int(f.Fd()), &st))
	return permissions{st.Uid, st.Gid, st.Mode &^ unix.S_IFMT, string(acl)}, err
}

// restorePermissions gives a draft the saved owner, group, ACL and mode, or fails. If those are not
// known, it gets the ones of the file that it replaces, or is private.
func (s *Set) restorePermissions(d *draft) error {
	have, err := permissionsOf(d.file)
	want := permissions{d.UID, d.GID, d.Mode, string(d.ACL)}
	switch {
	case err != nil, d.HasPermissions && !d.isPrivate:
	case d.replaces:
		want, err = s.permissionsAt(d.Path)
	default:
		want = permissions{uid: have.uid, gid: have.gid, mode: d.Mode & 0o700}
	}
	if err != nil {
		return err
	}
	if err := s.chown(d, have, want); err != nil {
		return fmt.Errorf("give it the owner %d:%d: %w; run the command as root, or copy it back yourself",
			want.uid, want.gid, err)
	}
	return setModeAndACL(d.file, have, want)
}

func setModeAndACL(f *os.File, have, want permissions) (err error) {
	fd := int(f.Fd())
	if want.acl != "" {
		err = unix.Fsetxattr(fd, fs.XattrACLAccess, []byte(want.acl), 0)
	} else if have.acl != "" { // from the default ACL of the directory
		err = unix.Fremovexattr(fd, fs.XattrACLAccess)
	}
	if err != nil {
		return fmt.Errorf("restore its ACL: %w", err)
	}
	return unix.Fchmod(fd, want.mode)
}

func (s *Set) permissionsAt(path string) (permissions, error) {
	f, err := s.mount.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may be a FIFO by now
	if err != nil {
		return permissions{}, err
	}
	defer f.Close()
	return permissionsOf(f)
}

// chown does not leave the decision to the kernel, because root lends this process CAP_CHOWN, and
// the user can change the index.
func (s *Set) chown(d *draft, have, want permissions) error {
	if have.uid == want.uid && have.gid == want.gid {
		return nil
	}
	if os.Geteuid() != 0 && (have.uid != want.uid || !s.mayUseGroup(d, want.gid)) {
		return syscall.EPERM
	}
	return unix.Fchown(int(d.file.Fd()), int(want.uid), int(want.gid))
}

// mayUseGroup reports whether the user is in a group, or owns a version of the file that has it.
func (s *Set) mayUseGroup(d *draft, gid uint32) bool {
	hasGroup := func(info os.FileInfo) bool {
		st := info.Sys().(*syscall.Stat_t)
		return int(st.Uid) == os.Geteuid() && st.Gid == gid
	}
	saved, err := s.saved.Lstat(d.Copy)
	return isInGroup(gid) || err == nil && hasGroup(saved) || d.replaces && hasGroup(d.now.info)
}

func isInGroup(gid uint32) bool {
	groups, _ := os.Getgroups() // without them, fewer groups are allowed
	return slices.Contains(append(groups, os.Getegid()), int(gid))
}

// getxattr returns nil if the file lacks the attribute, or the mount does not support it.
func getxattr(f *os.File, name string) ([]byte, error) {
	value := make([]byte, xattrBytesMax)
	n, err := unix.Fgetxattr(int(f.Fd()), name, value)
	if errors.Is(err, unix.ENODATA) || errors.Is(err, unix.EOPNOTSUPP) {
		return nil, nil
	}
	return value[:max(n, 0)], err
}

// copyXattrs copies the extended attributes that every owner may set.
func copyXattrs(to, from *os.File) error {
	names := make([]byte, xattrBytesMax)
	n, err := unix.Flistxattr(int(from.Fd()), names)
	if err != nil {
		return err
	}
	for name := range strings.SplitSeq(string(names[:n]), "\x00") {
		if !strings.HasPrefix(name, "user.") {
			continue
		}
		value, err := getxattr(from, name)
		if err == nil {
			err = unix.Fsetxattr(int(to.Fd()), name, value, 0)
		}
		if err != nil {
			return fmt.Errorf("copy the extended attribute %q: %w", name, err)
		}
	}
	return nil
}
