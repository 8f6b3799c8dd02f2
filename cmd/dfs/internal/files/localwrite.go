package files

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/fs"
)

// writeLocal creates or replaces a file on this machine. It writes to a device or a pipe directly.
func writeLocal(name string, r io.Reader, perm os.FileMode) error {
	old, err := os.Stat(name)
	if err != nil {
		if link, _ := os.Readlink(name); link != "" {
			return fmt.Errorf("follow the symlink to %s: %w", link, errors.Unwrap(err))
		}
		d, err := newDraft(filepath.Dir(name), perm)
		if err != nil {
			return err
		}
		defer d.discard()
		return d.publish(name, r)
	}
	if !old.Mode().IsRegular() {
		return writeInPlace(name, r)
	}
	if link, _ := os.Readlink(name); link != "" { // otherwise the resolved path could be too long
		if name, err = filepath.EvalSymlinks(name); err != nil {
			return err
		}
	}
	if err := unix.Faccessat(unix.AT_FDCWD, name, unix.W_OK, unix.AT_EACCESS); err != nil { // a rename would not check this
		return err
	}
	return replaceLocal(name, r, old)
}

// replaceLocal renames a new file over the old one, if it can be like that in all but the content.
// Otherwise it writes in place, as cp does. It reads all of r first, because reading may fail, and
// because r may be the same file under another path.
func replaceLocal(name string, r io.Reader, old os.FileInfo) error {
	stat := old.Sys().(*syscall.Stat_t)
	d, err := newDraft(filepath.Dir(name), 0o600)
	mayRename := err == nil && stat.Nlink == 1
	if errors.Is(err, os.ErrPermission) {
		d, err = newDraft(os.TempDir(), 0o600)
	}
	if err != nil {
		return err
	}
	defer d.discard()
	if mayRename {
		err := d.imitate(name, stat)
		if err == nil {
			return d.publish(name, r)
		}
	}
	size, err := io.Copy(d.file, r)
	if err != nil {
		return err
	}
	return writeInPlace(name, io.NewSectionReader(d.file, 0, size))
}

func writeInPlace(name string, r io.Reader) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r)
	return errors.Join(err, f.Close())
}

// draft is an incomplete file. Where the filesystem allows it, it has no name, so that a process
// that is killed leaves nothing behind.
type draft struct {
	file  *os.File
	temp  string
	named bool // the file has the name temp
}

func newDraft(dir string, perm os.FileMode) (d *draft, err error) {
	d = &draft{temp: filepath.Join(dir, fmt.Sprintf("%s%016x", tempPrefix, rand.Uint64()))}
	d.file, err = os.OpenFile(dir, unix.O_TMPFILE|os.O_RDWR, perm)
	if err != nil {
		d.named = true
		d.file, err = os.OpenFile(d.temp, os.O_CREATE|os.O_EXCL|os.O_RDWR, perm)
	}
	return d, errors.Unwrap(err) // the user does not know the name temp
}

// xattrBytesMax is the limit of Linux for a value, and for the list of names.
const xattrBytesMax = 64 << 10

// imitate gives the draft the owner, the permissions and the extended attributes of a file. As after
// a write, set-id bits and capabilities are gone.
func (d *draft) imitate(name string, stat *syscall.Stat_t) error {
	if err := d.file.Chown(int(stat.Uid), int(stat.Gid)); err != nil {
		return err
	}
	fd, buf := int(d.file.Fd()), make([]byte, xattrBytesMax)
	err := unix.Fremovexattr(fd, fs.XattrACLAccess) // inherited from the directory
	if err != nil && !errors.Is(err, unix.ENODATA) && !errors.Is(err, unix.ENOTSUP) {
		return err
	}
	n, err := unix.Listxattr(name, buf)
	if err != nil && !errors.Is(err, unix.ENOTSUP) {
		return err
	}
	for key := range strings.FieldsFuncSeq(string(buf[:max(n, 0)]), func(r rune) bool { return r == 0 }) {
		n, err := unix.Getxattr(name, key, buf)
		if err == nil && key != fs.CapabilityXattr {
			err = unix.Fsetxattr(fd, key, buf[:n], 0)
		}
		if err != nil {
			return err
		}
	}
	return d.file.Chmod(os.FileMode(stat.Mode).Perm())
}

// publish fills the draft, and gives it a name.
func (d *draft) publish(name string, r io.Reader) error {
	_, err := io.Copy(d.file, r)
	if err == nil && !d.named {
		err = d.link(name)
		if errors.Is(err, os.ErrExist) {
			err = d.link(d.temp)
			d.named = err == nil
		}
	}
	err = errors.Join(err, d.file.Close())
	if err == nil && d.named {
		err = os.Rename(d.temp, name)
		d.named = err != nil
	}
	return err
}

func (d *draft) link(to string) error {
	return unix.Linkat(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", d.file.Fd()), unix.AT_FDCWD, to, unix.AT_SYMLINK_FOLLOW)
}

// discard removes the draft unless it is published. The outcome of the copy does not depend on that.
func (d *draft) discard() {
	_ = d.file.Close()
	if d.named {
		_ = os.Remove(d.temp)
	}
}
