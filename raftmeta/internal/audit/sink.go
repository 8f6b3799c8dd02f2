package audit

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/durable"
)

// reserveMax is what the log leaves free on its disk, which may be the node's, bytes. On a small disk it
// leaves a tenth.
const reserveMax = 1 << 30

// sink writes whole lines.
type sink func(text []byte) error

func openSink(target string, logger *slog.Logger) (sink, error) {
	if target == Journal {
		return openJournal(logger)
	}
	f, err := openFile(target)
	if err != nil {
		return nil, err
	}
	return (&fileSink{path: target}).write, f.Close()
}

// fileSink appends lines to a file.
type fileSink struct {
	path string
	last os.FileInfo // the file of the last write; may be nil
	size int64       // after that write
}

// openFile does not wait for the reader of a pipe.
func openFile(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NONBLOCK, 0o600)
}

// write opens the file anew, so that it can be rotated without a signal.
func (s *fileSink) write(text []byte) (err error) {
	path := s.path
	f, err := openFile(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() { // such as /dev/stdout in a container
		_, err = f.Write(text)
		return err
	}
	if total, free, err := durable.DiskSpace(path); err == nil && total > 0 &&
		free < min(total/10, reserveMax)+uint64(len(text)) {
		return fmt.Errorf("the disk of %s is nearly full: %w", path, fs.ErrNoSpace)
	}
	if text, err = s.markTruncation(info, text); err != nil {
		return err
	}
	if hasTornLine(path, info.Size()) {
		text = append([]byte{'\n'}, text...)
	}
	if _, err := f.Write(text); err != nil {
		return err
	}
	s.last, s.size = info, info.Size()+int64(len(text))
	if info.Size() == 0 {
		_ = durable.SyncDir(filepath.Dir(path)) // the node may be allowed to open only the file
	}
	return f.Sync()
}

// markTruncation puts a gap before text if the file has shrunk. logrotate's copytruncate loses the lines
// that arrive between its two steps.
func (s *fileSink) markTruncation(now os.FileInfo, text []byte) ([]byte, error) {
	if !os.SameFile(s.last, now) || now.Size() >= s.size {
		return text, nil
	}
	gap, err := encode(Line{Time: time.Now(), Index: indexOf(text), Event: "gap",
		Detail: "earlier lines may be missing: another program has truncated this file; do not use copytruncate"})
	return append(gap, text...), err
}

// hasTornLine reports whether a crash or a failed write has left a part of a line.
func hasTornLine(path string, size int64) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close() // it was only read
	var last [1]byte
	n, _ := f.ReadAt(last[:], size-1) // the file may be empty
	return n == 1 && last[0] != '\n'
}
