package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"dfs/raftmeta/storage/internal/ondisk"
)

// origin identifies a file, so that a copy of it can be recognized. The file "mark" contains its
// own origin, after the index. Each write of the log changes that file, so even a program that
// copies only what has changed replaces it.
//
// A snapshot of a whole disk or filesystem keeps the origin, and so does overwriting a file in
// place.
type origin struct {
	inode   uint64
	created uint64 // creation time, Unix nanoseconds; 0: the filesystem does not tell
}

const originSize = 16 // bytes

func originOf(f *os.File) (origin, error) {
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return origin{}, fmt.Errorf("stat %s: %w", f.Name(), err)
	}
	o := origin{inode: st.Ino}
	var x unix.Statx_t
	if unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_BTIME, &x) == nil && x.Mask&unix.STATX_BTIME != 0 {
		o.created = uint64(x.Btime.Sec)*1e9 + uint64(x.Btime.Nsec)
	}
	return o, nil
}

// Restored reports whether the log is a copy of the one that this node has written, and Adopt was
// not called since. The copy may be old, and lack entries that the node has acknowledged.
func (l *Log) Restored() bool { return l.restored.Load() }

// Adopt records that the log has everything that this node has ever acknowledged and that is still
// needed.
func (l *Log) Adopt() error {
	own, err := originOf(l.syncedIndex.file)
	if err == nil {
		err = l.writeOrigin(own)
	}
	if err == nil {
		l.restored.Store(false)
	}
	return err
}

// checkOrigin sets restored. It adopts a log that is new, or that an older version of dfs has
// written.
func (l *Log) checkOrigin() error {
	var b [originSize]byte
	if _, err := l.syncedIndex.file.ReadAt(b[:], syncedIndexSize); errors.Is(err, io.EOF) {
		return l.Adopt()
	} else if err != nil {
		return err
	}
	was := origin{binary.BigEndian.Uint64(b[:]), binary.BigEndian.Uint64(b[8:])}
	is, err := originOf(l.syncedIndex.file)
	l.restored.Store(is.inode != was.inode || is.created != was.created && is.created != 0 && was.created != 0)
	return err
}

func (l *Log) writeOrigin(o origin) error {
	_, err := l.syncedIndex.file.WriteAt(append(ondisk.BE64(o.inode), ondisk.BE64(o.created)...), syncedIndexSize)
	if err == nil {
		err = l.syncedIndex.file.Sync()
	}
	if err != nil {
		return fmt.Errorf("record the origin of the log: %w", err)
	}
	return nil
}
