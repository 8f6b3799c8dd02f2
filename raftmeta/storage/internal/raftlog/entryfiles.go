package raftlog

import (
	"errors"
	"io"
	"os"

	"github.com/hashicorp/raft-wal/types"
	"golang.org/x/sys/unix"

	"dfs/fs/durable"
)

const (
	walReadBytes   = 64 << 10 // that raft-wal reads to get an entry, whatever its size is
	entryReadBytes = 4 << 10  // that are read instead; if an entry is longer, raft-wal asks for the rest
	frameHeader    = 8        // bytes before each entry: the type, three zeros, and the length
	frameEntry     = 1        // the type of an entry
)

// entryFiles makes two things several times as fast: reading short entries from complete segments,
// which matters when a node starts, because it verifies its log and sometimes replays all of it; and
// syncing short entries (tailFile).
type entryFiles struct{ types.VFS }

// Create implements types.VFS.
func (v entryFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := v.VFS.Create(dir, name, size)
	if err != nil {
		return nil, err
	}
	return newTailFile(f, int64(size)), nil
}

// OpenWriter implements types.VFS.
func (v entryFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := v.VFS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	size, err := f.(io.Seeker).Seek(0, io.SeekEnd)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return newTailFile(f, size), nil
}

// OpenReader implements types.VFS. raft-wal calls it only for complete segments.
func (v entryFiles) OpenReader(dir, name string) (types.ReadableFile, error) {
	f, err := v.VFS.OpenReader(dir, name)
	if err != nil {
		return nil, err
	}
	return entryFile{f}, nil
}

type entryFile struct{ types.ReadableFile }

// ReadAt implements io.ReaderAt. If raft-wal reads the beginning of an entry, ReadAt returns less than
// asked for, as at the end of a file. raft-wal then reads the entry again if it is incomplete. That
// read may have the same length, but never begins like a frame: an entry begins with its index, as a
// varint, and its term, which is not 0.
func (f entryFile) ReadAt(p []byte, off int64) (int, error) {
	if len(p) != walReadBytes {
		return f.ReadableFile.ReadAt(p, off)
	}
	n, err := f.ReadableFile.ReadAt(p[:entryReadBytes], off)
	if err != nil {
		return n, err
	}
	if [frameHeader / 2]byte(p) == [frameHeader / 2]byte{frameEntry} {
		return n, io.EOF
	}
	rest, err := f.ReadableFile.ReadAt(p[n:], off+int64(n))
	return n + rest, err
}

// tailFile is the segment that raft-wal appends to. Its disk space is allocated, but a filesystem has
// to record in its journal when such space is written for the first time, and each sync would wait
// for that. So tailFile writes zeros ahead, for many entries at once. Then a sync only has to wait for
// the data.
//
// The zeros replace nothing: raft-wal ignores what follows the last complete write.
type tailFile struct {
	types.WritableFile
	fd      int
	size    int64
	written int64 // up to here, the file's space has been written
	synced  bool  // the file, and its name, were synced once
}

// zeros are written at once, after a write of at most shortWrite bytes. For longer ones the journal
// matters less, and the zeros would cost more.
var zeros [256 << 10]byte

const shortWrite = 32 << 10

func newTailFile(f types.WritableFile, size int64) *tailFile {
	return &tailFile{WritableFile: f, fd: int(f.(interface{ Fd() uintptr }).Fd()), size: size}
}

// WriteAt implements io.WriterAt. raft-wal writes from one goroutine, without gaps.
func (f *tailFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.WritableFile.WriteAt(p, off)
	end := off + int64(len(p))
	if err != nil || end <= f.written {
		return n, err
	}
	f.written = end
	if ahead := min(int64(len(zeros)), f.size-end); len(p) <= shortWrite && ahead > 0 {
		if _, err := f.WritableFile.WriteAt(zeros[:ahead], end); err != nil {
			return 0, err
		}
		f.written += ahead
	}
	return n, nil
}

// Sync implements types.WritableFile. Except for the first time, it does not wait until the file's
// modification time is on disk.
func (f *tailFile) Sync() error {
	if !f.synced {
		err := f.WritableFile.Sync()
		f.synced = err == nil
		return err
	}
	return os.NewSyscallError("fdatasync", durable.Uninterrupted(func() error { return unix.Fdatasync(f.fd) }))
}
