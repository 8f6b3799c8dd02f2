package statedb

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/raftmeta/storage/internal/ondisk"
)

// memtableLog reserves disk space for the next writes to the log of Badger's memtable. Badger writes
// it through a memory map. If another program had taken the last space before, the kernel would kill
// the node.
//
// The first batch that goes to a new memtable has nothing reserved, because Badger creates the
// log within that write.
type memtableLog struct {
	dir      string // of the database
	number   int    // of the newest log; 0: not known yet
	used     int64  // bytes written to it, at most
	last     int64  // bytes of the last batch, at most
	reserved int64  // bytes from the beginning of the log for which it has disk space
}

const (
	// entryOverhead is more than Badger adds to each key and value in the log.
	entryOverhead = 64
	// reserveStep is how much more is reserved than needed, so that few batches have to do it.
	reserveStep = 256 << 10
)

// noCopyOnWrite is FS_NOCOW_FL of linux/fs.h.
const noCopyOnWrite = 0x00800000

// keepInPlace makes btrfs overwrite the future files of a directory in place, as "chattr +C" does.
// Otherwise a page that was written back needs new space for its next write, and reserve cannot
// provide that. It reports no error: other filesystems need nothing, and Badger reports a failed
// disk.
func keepInPlace(dir string) {
	if _, isBtrfs := durable.BtrfsInSys(dir); !isBtrfs {
		return
	}
	f, err := os.Open(dir)
	if err != nil {
		return
	}
	defer f.Close() // it is not written
	if flags, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS); err == nil {
		_ = unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, int(flags|noCopyOnWrite))
	}
}

// reserve must be called before a batch of at most n bytes is committed. ErrNoSpace: there is no
// space for it, and nothing was written.
func (l *memtableLog) reserve(n int64) error {
	if err := l.findNewest(); err != nil {
		return err
	}
	l.last, l.used = n, l.used+n
	if l.used <= l.reserved {
		return nil
	}
	f, err := os.OpenFile(l.path(l.number), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	err = durable.Uninterrupted(func() error {
		return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, l.used+reserveStep)
	})
	if err = errors.Join(err, f.Close()); errors.Is(err, unix.ENOSPC) {
		return fmt.Errorf("the disk of %s is full; free space on it: %w", l.dir, fs.ErrNoSpace)
	}
	l.reserved = l.used + reserveStep // after any other error, the filesystem cannot reserve space
	return nil
}

// findNewest notices that Badger has begun a new log. The last batch may be in that.
func (l *memtableLog) findNewest() error {
	if l.number > 0 {
		if _, err := os.Stat(l.path(l.number + 1)); errors.Is(err, os.ErrNotExist) {
			return nil
		}
	}
	logs, err := ondisk.NumberedFiles(l.dir, ".mem")
	if err == nil && len(logs) == 0 {
		err = fmt.Errorf("the state in %s has no log: %w", l.dir, fs.ErrInternal)
	}
	if err != nil {
		return err
	}
	l.number, err = strconv.Atoi(strings.TrimSuffix(filepath.Base(logs[len(logs)-1]), ".mem"))
	l.used, l.reserved = l.last, 0
	return err
}

func (l *memtableLog) path(number int) string {
	return filepath.Join(l.dir, fmt.Sprintf("%05d.mem", number))
}
