package mounthelper

import (
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"dfs/fs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Run is the main function of a helper process; see fusefs.RunHelper.
func Run(in io.Reader, out io.Writer) error {
	runtime.LockOSThread()
	from, to := gob.NewDecoder(in), gob.NewEncoder(out)
	var hello Hello
	if err := from.Decode(&hello); err != nil {
		return err
	}
	if err := to.Encode(result{Thread: uint32(unix.Gettid())}); err != nil {
		return err
	}
	for {
		var c Call
		if err := from.Decode(&c); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		var r result
		if err := hello.make(&c); err != nil {
			r.Err, r.NoPath = err.Error(), errors.Is(err, ErrNoPath)
		}
		if err := to.Encode(r); err != nil {
			return err
		}
	}
}

// fds is a list of descriptors to close together.
type fds []int

func (f *fds) close() {
	for _, fd := range *f {
		_ = unix.Close(fd) // opened for reading or without writing data
	}
}

func (f *fds) keep(fd int, err error) (int, error) {
	if err == nil {
		*f = append(*f, fd)
	}
	return fd, err
}

// root opens the root directory of a mount. If possible, it opens it in a private copy of the mount
// (open_tree(2)), because umount(8) fails while a descriptor of the mount itself is open. Only root can
// make such a copy.
func (f *fds) root(mount string) (int, error) {
	const flags = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_CLOEXEC
	private, err := f.keep(unix.OpenTree(unix.AT_FDCWD, mount, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC))
	if err != nil {
		return f.keep(unix.Open(mount, flags, 0))
	}
	return f.keep(unix.Openat(private, ".", flags, 0))
}

func (h *Hello) make(c *Call) error {
	var open fds
	defer open.close()
	root, err := open.root(h.Mount)
	if err != nil {
		return fmt.Errorf("open the mount point: %w", err)
	}
	var st unix.Stat_t
	if err := unix.Fstat(root, &st); err != nil {
		return fmt.Errorf("stat the mount point: %w", err)
	}
	if st.Dev != h.Dev {
		return fmt.Errorf("another file system is mounted there: %w", fs.ErrBusy)
	}
	switch c.Kind {
	case CallLookup:
		return h.lookUpMoved(&open, root, c)
	case CallLookupPath:
		return lookUpByPath(root, c)
	case CallReadAhead:
		return h.readRegion(&open, root, c)
	}
	dir, err := h.dir(&open, root, c.Dir, c.ByNode)
	if err != nil {
		return err
	}
	switch c.Kind {
	case CallCreate:
		return rejoin(dir, c.Name, c, makeName(dir, c))
	case CallRemove:
		flags := 0
		if c.Type == fs.TypeDir {
			flags = unix.AT_REMOVEDIR
		}
		err := rejoin(dir, c.Name, c, unix.Unlinkat(dir, c.Name, flags))
		if err != nil || c.Node == 0 || c.Type == fs.TypeDir {
			return err
		}
		return h.forgetRemoved(root, c.Node)
	case CallRename:
		to, err := h.dir(&open, root, c.ToDir, false)
		if err != nil {
			return err
		}
		err = unix.Renameat(dir, c.Name, to, c.ToName)
		return rejoin(dir, c.Name, c, rejoin(to, c.ToName, c, err))
	}
	return h.touch(&open, root, dir, c)
}

// dir opens a directory by its node id, or the hidden directory if node is 0. The kernel has the
// directory in memory, because a program watches it. If none is true, the call needs no directory.
func (h *Hello) dir(open *fds, root int, node uint64, none bool) (int, error) {
	switch {
	case none:
		return -1, nil
	case node == 0:
		fd, err := open.keep(unix.Openat(root, HiddenDir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0))
		if err != nil {
			return -1, fmt.Errorf("open the hidden directory: %w", err)
		}
		return fd, nil
	}
	return h.byNode(open, root, node)
}

// fuseHandle is the type of FUSE's file handles, FILEID_INO64_GEN: the node id, high half first,
// and the generation.
const fuseHandle = 0x81

// byNode opens an inode by its node id. The kernel must have it in memory.
func (h *Hello) byNode(open *fds, root int, node uint64) (int, error) {
	b := make([]byte, 12)
	for i, half := range []uint32{uint32(node >> 32), uint32(node), h.Generation} {
		binary.NativeEndian.PutUint32(b[4*i:], half)
	}
	fd, err := open.keep(unix.OpenByHandleAt(root, unix.NewFileHandle(fuseHandle, b), unix.O_PATH|unix.O_CLOEXEC))
	if err != nil {
		return -1, fmt.Errorf("open inode %d: %w", node, err)
	}
	return fd, nil
}

func makeName(dir int, c *Call) error {
	if c.Type == fs.TypeDir {
		return unix.Mkdirat(dir, c.Name, 0o700)
	}
	return unix.Mknodat(dir, c.Name, unix.S_IFREG|0o600, 0)
}

// rejoin looks up the name after a replay for a directory. During the replay, a fake inode had the
// name. The lookup makes the kernel connect the real directory to its tree again. It returns err.
func rejoin(dir int, name string, c *Call, err error) error {
	if c.Type == fs.TypeDir {
		refreshName(dir, name)
	}
	return err
}

// refreshName makes the kernel check a name that it may have cached.
func refreshName(dir int, name string) {
	var st unix.Stat_t
	_ = unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW|unix.AT_NO_AUTOMOUNT) // usually the name does not exist
}

// forgetRemoved makes the kernel report to watching programs that a file was removed. The kernel
// does this only when the file's link count is 0 and none of its names is cached. So the kernel is
// made to request the link count, and to check each name that it has cached.
func (h *Hello) forgetRemoved(root int, node uint64) error {
	last := ""
	for {
		name, err := h.refreshLinks(root, node)
		if err != nil || name == "" || name == last {
			return err
		}
		refreshName(root, name)
		last = name
	}
}

// linksTries is how often the kernel is made to request the link count of a removed file. It
// ignores the reply if its cached attributes were invalidated in the meantime.
const linksTries = 50

// refreshLinks makes the kernel request the attributes of a removed file until its link count is 0.
// It returns a path of the file that the kernel has cached, relative to the root of the mount, or
// "" if there is none.
func (h *Hello) refreshLinks(root int, node uint64) (string, error) {
	var open fds
	defer open.close()
	fd, err := h.byNode(&open, root, node)
	if errors.Is(err, unix.ESTALE) {
		return "", nil // the kernel has no inode in memory
	}
	if err != nil {
		return "", err
	}
	for range linksTries {
		var reply, cached unix.Statx_t
		if err := unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_FORCE_SYNC, unix.STATX_NLINK, &reply); err != nil {
			return "", fmt.Errorf("request the attributes of inode %d: %w", node, err)
		}
		if err := unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_NLINK, &cached); err != nil {
			return "", fmt.Errorf("read the cached attributes of inode %d: %w", node, err)
		}
		if cached.Nlink == 0 {
			break
		}
	}
	mount, err := os.Readlink("/proc/self/fd/" + strconv.Itoa(root))
	if err != nil {
		return "", err
	}
	path, err := os.Readlink("/proc/self/fd/" + strconv.Itoa(fd))
	if err != nil {
		return "", err
	}
	name, _ := strings.CutPrefix(path, mount+"/") // the path is "/" if no name is cached
	return strings.TrimPrefix(name, "/"), nil
}

// placeTries is how often a directory is looked up at its new place. The kernel does not move it
// while a program changes the old parent.
const placeTries = 50

// lookUpMoved looks up a directory under its new name. This makes the kernel move the directory in
// its cache, for all programs that use it.
func (h *Hello) lookUpMoved(open *fds, root int, c *Call) (err error) {
	to := root
	if c.Dir != fuse.FUSE_ROOT_ID {
		if to, err = h.byNode(open, root, c.Dir); err != nil {
			return err
		}
	}
	moved, err := h.byNode(open, root, c.Node)
	if err != nil {
		return err
	}
	var want, found, parent unix.Stat_t
	if err := unix.Fstat(to, &want); err != nil {
		return err
	}
	for try := range placeTries + 1 {
		// Check ".." first, which needs no lock. The program that waits for the move may hold a
		// lock that a lookup needs.
		if up := unix.Fstatat(moved, "..", &parent, 0); up != nil {
			return up
		}
		if parent.Ino == want.Ino {
			return nil
		}
		if try > 0 {
			time.Sleep(time.Millisecond)
		}
		err = unix.Fstatat(to, c.Name, &found, unix.AT_SYMLINK_NOFOLLOW|unix.AT_NO_AUTOMOUNT)
	}
	return errors.Join(fmt.Errorf("%q leads to inode %d, and %q of inode %d to inode %d: %w", c.Name, found.Ino, "..",
		c.Node, parent.Ino, fs.ErrBusy), err)
}

// lookUpByPath is lookUpMoved without privileges. It cannot open the directory at its old place to
// check "..". But the kernel has a directory under one name only, so it has moved the directory if
// the new name leads there.
func lookUpByPath(root int, c *Call) (err error) {
	for range placeTries {
		err = findMoved(root, c)
		if !errors.Is(err, unix.ESTALE) { // ESTALE: the kernel did not get the locks for the move
			break
		}
		time.Sleep(time.Millisecond)
	}
	if errors.Is(err, unix.EACCES) || errors.Is(err, unix.EXDEV) {
		return ErrNoPath
	}
	return err
}

// findMoved walks to the new name of a directory, and checks that the walk has met the inodes that
// the call names. Other mounts may have changed the path again.
func findMoved(root int, c *Call) error {
	parent, err := unix.FcntlInt(uintptr(root), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return err
	}
	for _, name := range c.Path { // one by one, because a path may be of any length
		child, err := openSubdir(parent, name)
		_ = unix.Close(parent) // nothing was written
		if err != nil {
			return err
		}
		parent = child
	}
	open := fds{parent}
	defer open.close()
	moved, err := open.keep(openSubdir(parent, c.Name))
	if err != nil {
		return err
	}
	if len(c.Path) == 0 {
		return checkNode(moved, c.Node)
	}
	return errors.Join(checkNode(parent, c.Dir), checkNode(moved, c.Node))
}

// openSubdir opens a directory of the same mount, without following a symlink.
func openSubdir(dir int, name string) (int, error) {
	fd, err := unix.Openat2(dir, name, &unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC,
		Resolve: unix.RESOLVE_NO_XDEV | unix.RESOLVE_NO_SYMLINKS})
	if err != nil {
		return -1, fmt.Errorf("open %q: %w", name, err)
	}
	return fd, nil
}

// checkNode fails unless a descriptor has the inode with this node id, which is not the root.
func checkNode(fd int, node uint64) error {
	var st unix.Statx_t
	if err := unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_INO, &st); err != nil {
		return err
	}
	if st.Ino != node {
		return fmt.Errorf("the path leads to inode %d, and not to %d: %w", st.Ino, node, fs.ErrBusy)
	}
	return nil
}

// readRegion makes the kernel read a region of a file into its page cache, and waits for the end of
// it.
func (h *Hello) readRegion(open *fds, root int, c *Call) error {
	fd, err := h.byNode(open, root, c.Node)
	if err != nil {
		return err
	}
	file, err := open.keep(unix.Open("/proc/self/fd/"+strconv.Itoa(fd),
		unix.O_RDONLY|unix.O_NOATIME|unix.O_NONBLOCK|unix.O_CLOEXEC, 0))
	if err != nil {
		return fmt.Errorf("open inode %d: %w", c.Node, err)
	}
	var st unix.Stat_t
	if err := unix.Fstat(file, &st); err != nil {
		return err
	}
	if err := unix.Fadvise(file, int64(c.Off), RegionBytes, unix.FADV_WILLNEED); err != nil {
		return os.NewSyscallError("fadvise", err)
	}
	end := min(int64(c.Off)+RegionBytes, st.Size)
	_, err = unix.Pread(file, make([]byte, 1), end-1)
	return os.NewSyscallError("read", err)
}

// touch replays a write, a close, or a change of attributes.
func (h *Hello) touch(open *fds, root, dir int, c *Call) (err error) {
	fd := -1
	if c.ByNode {
		fd, err = h.byNode(open, root, c.Node)
	} else {
		fd, err = open.keep(unix.Openat(dir, c.Name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0))
	}
	if err != nil {
		return err
	}
	path := "/proc/self/fd/" + strconv.Itoa(fd)
	switch c.Kind {
	case CallSetattr:
		return unix.Removexattr(path, ReplayXattr)
	case CallWrite: // Linux reports a change of only the mtime as IN_MODIFY (fsnotify_change)
		times := []unix.Timespec{{Nsec: unix.UTIME_OMIT}, {Nsec: unix.UTIME_NOW}}
		return os.NewSyscallError("utimensat", unix.UtimesNanoAt(unix.AT_FDCWD, path, times, 0))
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	// A file that is open for writing cannot be executed (ETXTBSY).
	if st.Mode&unix.S_IFMT != unix.S_IFREG || st.Mode&0o111 != 0 {
		return fmt.Errorf("open a file of mode %#o for writing: %w", st.Mode, fs.ErrBusy)
	}
	_, err = open.keep(unix.Open(path, unix.O_WRONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0))
	return os.NewSyscallError("open for writing", err)
}
