package audit

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/coreos/go-systemd/v22/journal"

	"dfs/fs"
	"dfs/fs/durable"
)

// Journal is the target that means systemd's journal.
const Journal = "journal"

// reserveMax is what the log leaves free on its disk, which may be the node's, bytes. On a small disk it
// leaves a tenth.
const reserveMax = 1 << 30

// sink writes whole lines.
type sink func(text []byte) error

func openSink(target string) (sink, error) {
	if target == Journal {
		if !journal.Enabled() {
			return nil, errors.New("this machine has no journal of systemd; give the path of a file")
		}
		return sendToJournal, nil
	}
	f, err := openFile(target)
	if err != nil {
		return nil, err
	}
	return func(text []byte) error { return appendTo(target, text) }, f.Close()
}

func sendToJournal(text []byte) error {
	fields := map[string]string{"SYSLOG_IDENTIFIER": "dfs-audit"}
	for line := range bytes.Lines(text) {
		if err := journal.Send(string(bytes.TrimSpace(line)), journal.PriInfo, fields); err != nil {
			return err
		}
	}
	return nil
}

// openFile does not wait for the reader of a pipe.
func openFile(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NONBLOCK, 0o600)
}

// appendTo opens the file anew, so that it can be rotated without a signal.
func appendTo(path string, text []byte) (err error) {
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
	if hasTornLine(path, info.Size()) {
		text = append([]byte{'\n'}, text...)
	}
	if _, err := f.Write(text); err != nil {
		return err
	}
	if info.Size() == 0 {
		_ = durable.SyncDir(filepath.Dir(path)) // the node may be allowed to open only the file
	}
	return f.Sync()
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
