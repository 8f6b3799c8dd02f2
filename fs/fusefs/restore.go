package fusefs

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"dfs/fs"
	"dfs/fs/fusefs/internal/kernelcache"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/treecopy"
	"dfs/fs/vfs"

	"golang.org/x/sys/unix"
)

// "dfs undelete" has the mount copy a file or a directory tree from a snapshot. cp(1) would need
// some fifteen requests for each file.
//
// The program creates a directory for the copy, and names what to copy by setting restoreXattr on
// it, to "INODE/NAME". The kernel allows that only to a process with CAP_SYS_ADMIN, and not through a
// read-only mount. Both matter in containers, because the mount checks no permissions. The mount
// copies while the program waits for restoreIoctl. The setting of an attribute must not take long,
// because the kernel locks the directory meanwhile.
const restoreXattr = "trusted.dfs.restore"

// restoreIoctl is _IOWR('d', 1, uint64). The argument is one of the orders below, and becomes the
// number of files that have been copied.
const restoreIoctl = 3<<30 | 8<<16 | 'd'<<8 | 1

const (
	restoreRun   = iota // copy, and return when the copy is complete
	restoreCount        // only return the number
	restoreStop         // end the other call
)

// restoredAtOnce is how many files are restored at the same time. Each needs replies from the leader.
const restoredAtOnce = 16

const restoreProgress = 200 * time.Millisecond

// ErrCannotRestore means that the mount does not restore files itself: it runs an older version, or
// the caller is not root. Use cp(1).
var ErrCannotRestore = errors.New("the mount cannot restore files itself")

// Restore copies a file or directory in a snapshot, with everything in it and all attributes, to a
// new name in a directory on the same mount. The directory must be empty, and have no other use: it
// may lose attributes. After an error or the end of ctx, it may have a part of the copy. progress is
// called often with the number of files.
func Restore(ctx context.Context, from, dir, name string, progress func(files uint64)) error {
	var stat unix.Stat_t
	if err := unix.Lstat(from, &stat); err != nil {
		return fmt.Errorf("stat %s: %w", from, err)
	}
	opened, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer opened.Close() // nothing was written
	order := func(arg uint64) (files uint64, err error) {
		if _, _, e := unix.Syscall(unix.SYS_IOCTL, opened.Fd(), restoreIoctl, uintptr(unsafe.Pointer(&arg))); e != 0 {
			return 0, e
		}
		return arg, nil
	}
	err = unix.Setxattr(dir, restoreXattr, fmt.Appendf(nil, "%d/%s", stat.Ino, name), 0)
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.EOPNOTSUPP) {
		return ErrCannotRestore
	}
	if err == nil {
		err = await(ctx, order, progress)
	}
	if errors.Is(err, unix.ENOTTY) { // an older version only stores the attribute
		return ErrCannotRestore
	}
	if err != nil {
		return fmt.Errorf("copy %s: %w", from, cmp.Or(ctx.Err(), err))
	}
	return nil
}

// await has the mount copy, and gives it the other orders until it has finished.
func await(ctx context.Context, order func(uint64) (uint64, error), progress func(uint64)) error {
	ended := make(chan error, 1)
	go func() {
		_, err := order(restoreRun)
		ended <- err
	}()
	ticker := time.NewTicker(restoreProgress)
	defer ticker.Stop()
	for {
		next := uint64(restoreCount)
		select {
		case err := <-ended:
			return err
		case <-ticker.C:
		}
		if ctx.Err() != nil {
			next = restoreStop
		}
		if files, err := order(next); err == nil { // else it has just finished, or not begun
			progress(files)
		}
	}
}

type restorer struct {
	fs      *vfs.FS
	cache   *kernelcache.Cache
	running sync.Map // a *restoration for each directory to which a snapshot is being copied
}

// restoration is a copy that is being made.
type restoration struct {
	from  fs.Ino
	name  string
	files atomic.Uint64
	ctx   context.Context // of the copying
	stop  context.CancelFunc
}

// prepare handles the setting of restoreXattr.
func (s *restorer) prepare(r *protocol.Request, value string) error {
	if s.fs.Squash().On() {
		return fmt.Errorf("only root can restore the owners of files: %w", fs.ErrPermission)
	}
	number, name, _ := strings.Cut(value, "/")
	ino, err := strconv.ParseUint(number, 10, 64)
	if s, _ := fs.Ino(ino).Snapshot(); err != nil || s == 0 || s == fs.SnapshotList {
		return fmt.Errorf("inode %q is in no snapshot: %w", number, fs.ErrInvalid)
	}
	x := &restoration{from: fs.Ino(ino), name: name}
	x.ctx, x.stop = context.WithCancel(r.Background())
	s.running.Store(r.Ino(), x)
	return nil
}

func (s *restorer) ioctl(r *protocol.Request, arg, reply []byte) (err error) {
	v, ok := s.running.Load(r.Ino())
	if !ok {
		return protocol.ErrNotTTY
	}
	x := v.(*restoration)
	switch binary.NativeEndian.Uint64(arg) {
	case restoreRun:
		defer s.running.CompareAndDelete(r.Ino(), x)
		defer context.AfterFunc(r, x.stop)()
		err = s.copyPast(x, r.Ino())
	case restoreStop:
		x.stop()
	}
	binary.NativeEndian.PutUint64(reply, x.files.Load())
	return err
}

func (s *restorer) copyPast(x *restoration, to fs.Ino) error {
	defer x.stop()
	a, err := vfs.ReadPast(x.ctx, s.fs, x.from, func(ctx context.Context, m fs.Reader) (fs.Attr, error) {
		return m.Getattr(ctx, x.from)
	})
	if err != nil {
		return err
	}
	// The kernel does not know of these changes. If other programs have looked at the copy, it may
	// have cached attributes, names and data that were not complete.
	defer func() {
		s.cache.DropAttr(to)
		s.cache.DropNames()
	}()
	c := treecopy.Copier{From: treecopy.Past{FS: s.fs}, To: s.fs, Parallel: restoredAtOnce}
	c.Copied = func(_, to fs.Ino) error {
		x.files.Add(1)
		s.cache.Notify(to, 0)
		return nil
	}
	return c.Name(x.ctx, &a, to, x.name)
}
