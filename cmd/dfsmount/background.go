package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/journal"
	"golang.org/x/sys/unix"

	"dfs/cmd/internal/logfile"
)

// To mount in the background, dfsmount starts itself again as a second process, in a new session,
// and gives it the write end of a pipe as file descriptor readyFD. The first process waits until
// the second one writes a line: "ok", or what went wrong. If the pipe closes without a line, the
// second process has died. The second process serves the mount, so the shell's job control and a
// closed terminal do not affect it.

const (
	readyFD   = 3
	readyFlag = "ready-fd" // hidden flag, only for the second process
	readyOK   = "ok"
)

var (
	errInterrupted = errors.New("interrupted")
	errNoProcess   = errors.New("cannot start the mount's process")
)

// startBackground starts the second process with args and waits for its line, for at most timeout.
func startBackground(ctx context.Context, args []string, log *os.File, timeout time.Duration) error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close() // errors do not matter after reading
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(exe, append([]string{fmt.Sprintf("--%s=%d", readyFlag, readyFD)}, args...)...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.ExtraFiles = []*os.File{w}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: !isAutomounter()}
	if err := cmd.Start(); err != nil {
		w.Close() // the error of Start matters more
		return fmt.Errorf("%w: %w", errNoProcess, err)
	}
	if err := w.Close(); err != nil {
		return err
	}
	line := make(chan string, 1)
	go func() {
		s, err := bufio.NewReader(io.LimitReader(r, 64<<10)).ReadString('\n')
		if err != nil && s == "" {
			s = "the mount's process died; see " + log.Name()
		}
		line <- strings.TrimSpace(s)
	}()
	select {
	case s := <-line:
		if s == readyOK {
			return nil
		}
		return errors.New(s)
	case <-time.After(timeout):
		err = fmt.Errorf("not mounted after %s; see %s", timeout, log.Name())
	case <-ctx.Done():
		err = errInterrupted
	}
	// The second process could still mount after this one has reported a failure. Stop it and wait
	// for it.
	return errors.Join(err, stop(cmd))
}

// stop ends a second process that has not mounted yet.
func stop(cmd *exec.Cmd) error {
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return nil // it has ended already
	}
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // the exit status of a killed process does not matter
		close(ended)
	}()
	select {
	case <-ended:
		return nil
	case <-time.After(5 * time.Second):
		return cmd.Process.Kill()
	}
}

// ready reports the result of mounting to the first process. It does nothing in the foreground (fd
// 0).
type ready struct{ fd int }

func (r *ready) report(err error) {
	if r.fd == 0 {
		return
	}
	f := os.NewFile(uintptr(r.fd), "ready")
	r.fd = 0
	line := readyOK
	if err != nil {
		line = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	_, _ = f.WriteString(line + "\n") // fails only if the first process has ended
	_ = f.Close()
}

// openLog opens the log of the mount on dir. Without a name, that is the journal if this process logs there.
func openLog(name, dir string) (_ *os.File, err error) {
	if toJournal, _ := journal.StderrIsJournalStream(); name == "" && toJournal {
		fd, err := unix.FcntlInt(os.Stderr.Fd(), unix.F_DUPFD_CLOEXEC, 0)
		return os.NewFile(uintptr(fd), "the journal"), err
	}
	if name == "" {
		if name, err = defaultLogFile(dir); err != nil {
			return nil, err
		}
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			return nil, fmt.Errorf("log file: %w (choose another with --log-file)", err)
		}
	}
	f, err := logfile.Open(name)
	if err != nil {
		return nil, fmt.Errorf("log file: %w (choose another with --log-file)", err)
	}
	return f, nil
}

func defaultLogFile(dir string) (string, error) {
	name := "mount-" + strings.Trim(strings.ReplaceAll(dir, "/", "-"), "-") + ".log"
	if os.Geteuid() == 0 {
		return filepath.Join("/var/log/dfs", name), nil
	}
	base := os.Getenv("XDG_STATE_HOME")
	if base == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("cannot choose a log file: %w (set one with --log-file)", err)
		}
		base = filepath.Join(home, ".local", "state")
	}
	return filepath.Join(base, "dfs", name), nil
}
