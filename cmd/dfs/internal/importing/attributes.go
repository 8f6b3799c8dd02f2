package importing

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/treecopy"
	"dfs/fs/vfs"
)

func statAt(dir *os.File, name string) (st unix.Stat_t, err error) {
	err = durable.Uninterrupted(func() error {
		return unix.Fstatat(int(dir.Fd()), name, &st, unix.AT_SYMLINK_NOFOLLOW)
	})
	return st, err
}

// describe sets the attributes, the extended attributes and the target of a name in an open directory.
func (s *source) describe(dir *os.File, name string, st *unix.Stat_t, e *treecopy.Entry) error {
	fd := int(dir.Fd())
	e.Attr = attrOf(st)
	if e.Attr.IsDir() {
		e.Attr.Ino = fs.Ino(st.Ino)
	} else if st.Nlink > 1 {
		e.Attr.Ino = s.numberOf(linkedFile{uint64(st.Dev), st.Ino, st.Size, st.Mtim})
	}
	if e.Attr.Mtime == math.MinInt64 || e.Attr.Mtime == math.MaxInt64 {
		s.report.note(e, "gets another modification time, because dfs stores only the years 1678 to 2262")
	}
	if e.Attr.Type == fs.TypeSymlink {
		target, err := readInto(fs.PathMax, func(buf []byte) (int, error) { return unix.Readlinkat(fd, name, buf) })
		if err != nil {
			return err
		}
		e.Target = string(target)
	}
	return s.readXattrs(fmt.Sprintf("/proc/self/fd/%d/%s", fd, name), e)
}

func attrOf(st *unix.Stat_t) fs.Attr {
	return fs.Attr{Type: fs.FileType(st.Mode & unix.S_IFMT >> 12), Mode: st.Mode &^ unix.S_IFMT, Nlink: uint32(st.Nlink),
		UID: st.Uid, GID: st.Gid, Rdev: uint32(st.Rdev), Size: uint64(st.Size), Used: uint64(st.Blocks) * 512,
		Atime: timeOf(st.Atim), Mtime: timeOf(st.Mtim), Ctime: timeOf(st.Ctim)}
}

// timeOf returns the nearest time that dfs can store.
func timeOf(t unix.Timespec) fs.Time {
	const secondsMax = math.MaxInt64/1_000_000_000 - 1
	switch {
	case t.Sec > secondsMax:
		return math.MaxInt64
	case t.Sec < -secondsMax:
		return math.MinInt64
	}
	return fs.Time(t.Nano())
}

func (s *source) numberOf(f linkedFile) fs.Ino {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.linked[f] == 0 {
		s.linked[f] = fs.Ino(len(s.linked) + 1)
	}
	return s.linked[f]
}

// readInto returns the result of a call that fills a buffer.
func readInto(size int, call func([]byte) (int, error)) ([]byte, error) {
	buf, n := make([]byte, size), 0
	err := durable.Uninterrupted(func() (err error) {
		n, err = call(buf)
		return err
	})
	if errors.Is(err, unix.ERANGE) && size < fs.XattrMax {
		return readInto(fs.XattrMax, call)
	}
	return buf[:max(n, 0)], err
}

// usualXattrBytes is enough for most lists and values.
const usualXattrBytes = 512

// xfsACLPrefix begins the second name that XFS has for each ACL. A copy loses nothing with it.
const xfsACLPrefix = "trusted.SGI_ACL_"

func (s *source) readXattrs(path string, e *treecopy.Entry) error {
	list, err := readInto(usualXattrBytes, func(buf []byte) (int, error) { return unix.Llistxattr(path, buf) })
	if err != nil && !errors.Is(err, unix.ENOTSUP) {
		return fmt.Errorf("list the extended attributes: %w", err)
	}
	for name := range strings.FieldsFuncSeq(string(list), func(r rune) bool { return r == 0 }) {
		if !isStorable(name) && !isOtherACL(name) {
			if !strings.HasPrefix(name, xfsACLPrefix) {
				s.report.noteOnce(e, "loses the attribute "+name+", which has no meaning in dfs; so may other files")
			}
			continue
		}
		value, err := readInto(usualXattrBytes, func(buf []byte) (int, error) { return unix.Lgetxattr(path, name, buf) })
		if errors.Is(err, unix.ENODATA) { // it has been removed since
			continue
		}
		if err != nil {
			return fmt.Errorf("read the extended attribute %q: %w", name, err)
		}
		if isOtherACL(name) {
			s.dropACL(e, name, value)
		} else {
			e.Xattrs = append(e.Xattrs, vfs.Xattr{Name: name, Value: value})
		}
	}
	return nil
}

// isOwnXattr reports whether an extended attribute is a setting of dfs, or a command for it.
func isOwnXattr(name string) bool {
	return strings.HasPrefix(name, "user.dfs.") || strings.HasPrefix(name, "trusted.dfs.") || name == fs.XattrInodeFlags
}

// isStorable is false for the attributes of other filesystems, such as system.nfs4_acl.
func isStorable(name string) bool {
	switch namespace, _, _ := strings.Cut(name, "."); namespace {
	case "user", "trusted", "security":
		return !isOwnXattr(name) && !treecopy.IsPrivateXattr(name)
	}
	return name == fs.XattrACLAccess || name == fs.XattrACLDefault
}
