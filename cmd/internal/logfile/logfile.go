// Package logfile opens the log of a daemon, and reopens it after SIGHUP, as logrotate(8) expects.
//
// The log is standard error, so that it also gets the report of a panic. Caveat: a child process keeps the old
// file, unless its parent sends it the new one.
package logfile

import (
	"log/slog"
	"os"
	"os/signal"
	"strings"

	"golang.org/x/sys/unix"
)

// Open opens a log for appending. Logs name the files of all users, so it is private.
func Open(path string) (*os.File, error) { return open(path, 0, privateMode) }

const privateMode os.FileMode = 0o600

// open also makes a log private that everybody can read, as those of earlier versions. A mode that
// only opens the log to its group is an operator's choice, and stays.
func open(path string, flags int, mode os.FileMode) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND|flags, mode)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() && info.Mode()&unix.S_IROTH != 0 {
		_ = f.Chmod(privateMode) // fails for the file of another user, who then decides
	}
	return f, nil
}

// ReopenAtHangup handles SIGHUP until the process exits. If standard error is a regular file, it
// reopens the log file, and then sends on the returned channel. If standard error is a terminal, it
// treats SIGHUP as SIGTERM, because the terminal was closed.
func ReopenAtHangup(log *slog.Logger) <-chan struct{} {
	signals, reopened := make(chan os.Signal, 1), make(chan struct{}, 1)
	signal.Notify(signals, unix.SIGHUP)
	if _, err := unix.IoctlGetTermios(unix.Stderr, unix.TCGETS); err == nil {
		go func() {
			<-signals
			_ = unix.Kill(os.Getpid(), unix.SIGTERM) // cannot fail
		}()
	}
	path, pathErr := os.Readlink("/proc/self/fd/2")
	info, err := os.Stderr.Stat()
	if pathErr != nil || err != nil || !info.Mode().IsRegular() {
		return nil
	}
	go func() {
		for range signals {
			if err := reopen(strings.TrimSuffix(path, " (deleted)"), info.Mode().Perm()); err != nil {
				log.Error("cannot open the log again after SIGHUP; it stays in the old file", "err", err)
				continue
			}
			select {
			case reopened <- struct{}{}:
			default:
			}
		}
	}()
	return reopened
}

func reopen(path string, mode os.FileMode) error {
	f, err := open(path, unix.O_NOFOLLOW, mode)
	if err != nil {
		return err
	}
	defer f.Close() // Use makes copies
	return Use(int(f.Fd()))
}

// Use makes a copy of fd the standard error, and also the standard output if both were the same file.
func Use(fd int) error {
	out, outErr := os.Stdout.Stat()
	old, err := os.Stderr.Stat()
	if outErr == nil && err == nil && os.SameFile(out, old) {
		if err := unix.Dup3(fd, unix.Stdout, 0); err != nil {
			return os.NewSyscallError("dup3", err)
		}
	}
	return os.NewSyscallError("dup3", unix.Dup3(fd, unix.Stderr, 0))
}
