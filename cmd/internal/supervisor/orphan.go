package supervisor

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A worker whose supervisor has died goes on serving, and starts a new supervisor, which adopts it. Both are
// the same program, so these messages are no contract between versions.

// AdoptFlag is the first argument of a supervisor that a worker starts.
const AdoptFlag = "--adopt"

// orphanDelay is how long a worker waits before it starts a supervisor. An operator who kills both processes
// one after the other must not get a third.
const orphanDelay = 2 * time.Second

// OutliveSupervisor must be the first call of a worker's main, while that still runs on the first
// thread. A supervisor of version 0.1.0 has the kernel kill its workers with it, and only that
// thread can undo this.
func OutliveSupervisor() {
	_ = unix.Prctl(unix.PR_SET_PDEATHSIG, 0, 0, 0, 0) // 0 is always valid
}

// replaceSupervisor is called when the connection to the supervisor has ended.
func (w *Worker) replaceSupervisor() {
	serving := w.serving.Load()
	if serving == nil { // the predecessor goes on, or a second signal has cut the unmount short
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL) // cannot fail
	}
	time.Sleep(orphanDelay)
	if serving = w.serving.Load(); serving == nil {
		select {} // the mount has ended meanwhile; the process flushes and exits
	}
	if err := w.startSupervisor(serving); err != nil {
		fmt.Fprintf(os.Stderr, "dfsmount: the supervisor has died, and no other can be started yet: %v\n", err)
	}
}

func (w *Worker) startSupervisor(serving *service) error {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	theirs := os.NewFile(uintptr(pair[1]), "socket")
	defer theirs.Close() // the supervisor has its own descriptor
	c, err := newConn(pair[0])
	if err != nil {
		return err
	}
	_ = w.conn.Swap(&c).Close() // it is broken
	hello := message{Kind: kindHello, Settings: w.Settings, Crashes: w.Crashes, LastCrash: w.LastCrash}
	if err := errors.Join(c.send(hello), serving.sendTo(&c)); err != nil {
		return err
	}
	if w.serving.Load() == nil { // Ending may have used the old connection
		w.Ending()
	}
	cmd := &exec.Cmd{Path: "/proc/self/exe", Args: append([]string{os.Args[0], AdoptFlag}, os.Args[2:]...),
		Stdout: os.Stdout, Stderr: os.Stderr, ExtraFiles: []*os.File{theirs}}
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }() // the connection tells of its end
	return nil
}

// Orphan is the worker that has started this process with AdoptFlag.
type Orphan struct {
	Settings Settings

	hello message
	conn  conn
}

// FindOrphan returns the value for Config.Orphan.
func FindOrphan() (*Orphan, error) {
	c, err := newConn(socketFD)
	if err != nil {
		return nil, fmt.Errorf("%s is only for processes that dfsmount starts: %w", AdoptFlag, err)
	}
	setName(os.Args[0])
	hello, err := c.expect(kindHello)
	return &Orphan{hello.Settings, hello, c}, err
}

// adopt is spawn for a worker that runs already. That is no child, so a pidfd tells of its end.
func (s *supervisor) adopt(o *Orphan) (*child, error) {
	peer, err := o.conn.peer()
	if err != nil {
		return nil, fmt.Errorf("find the worker: %w", err)
	}
	pidfd, err := unix.PidfdOpen(int(peer.Pid), 0)
	if err != nil && !errors.Is(err, unix.ESRCH) {
		return nil, fmt.Errorf("watch the worker (process %d): %w", peer.Pid, err)
	}
	c := newChild(o.conn)
	s.reaper.mu.Lock()
	c.process = s.reaper.add(int(peer.Pid))
	s.reaper.mu.Unlock()
	go func() {
		for ready := 0; ready <= 0 && pidfd >= 0; {
			ready, _ = unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, -1) // only EINTR is possible
		}
		descriptors{pidfd}.close()
		s.reaper.mu.Lock()
		defer s.reaper.mu.Unlock()
		s.reaper.ended(c.pid, syscall.WaitStatus(syscall.SIGKILL)) // only its parent learns the real status
	}()
	s.crashes, s.lastCrash = o.hello.Crashes, o.hello.LastCrash
	s.Logger.Warn("the supervisor of the mount has died; this process takes its place", "process", os.Getpid())
	go c.watch(&s.kept)
	return c, nil
}
