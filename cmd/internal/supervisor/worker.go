package supervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/logfile"
	"dfs/fs/durable"
)

// Worker is a worker's connection to its supervisor.
type Worker struct {
	Settings Settings
	// Inherited are the descriptors that the predecessor gave to Serving. They are close-on-exec,
	// and the caller owns them. The first worker has none.
	Inherited []*os.File
	Previous  Settings // those of the predecessor
	Upgrade   bool     // the predecessor still serves, until Prepared returns
	Crashes   int      // of earlier workers
	LastCrash time.Time

	conn    atomic.Pointer[conn]
	serving atomic.Pointer[service] // nil before Serving, and after Left or Ending
	start   event
	leave   chan time.Duration
}

// Attach connects a process that was started with WorkerFlag to its supervisor. It calls stop when
// the mount is to be unmounted. The connection lasts until the process exits.
func Attach(stop func()) (*Worker, error) {
	c, err := newConn(socketFD)
	if err != nil {
		return nil, fmt.Errorf("%s is only for processes that dfsmount starts: %w", WorkerFlag, err)
	}
	descriptors{programFD}.close()
	setName(os.Args[0])
	hello, err := c.expect(kindHello)
	if err = errors.Join(err, pinNamespace()); err != nil {
		return nil, err
	}
	w := &Worker{Settings: hello.Settings, Previous: hello.Previous, Upgrade: hello.Upgrade, Crashes: hello.Crashes,
		LastCrash: hello.LastCrash, start: make(event), leave: make(chan time.Duration, 1)}
	w.conn.Store(&c)
	for _, fd := range hello.fds {
		w.Inherited = append(w.Inherited, os.NewFile(uintptr(fd), "inherited"))
	}
	go w.read(stop)
	return w, nil
}

// setName sets the name that ps(1) shows. The kernel has taken the number of programFD for it.
func setName(name string) {
	threads, _ := filepath.Glob("/proc/self/task/*/comm") // the pattern is valid
	for _, comm := range threads {
		_ = os.WriteFile(comm, []byte(name), 0) // the mount also works under the wrong name
	}
}

func (w *Worker) read(stop func()) {
	for {
		m, err := w.conn.Load().receive()
		if err != nil {
			w.replaceSupervisor()
			continue
		}
		if m.Kind == kindLog && len(m.fds) > 0 {
			_ = logfile.Use(m.fds[0]) // otherwise the log stays in the old file
		}
		m.fds.close()
		switch m.Kind {
		case kindStart:
			w.start.set()
		case kindStop:
			stop()
		case kindLeave:
			w.AskToLeave(m.Timeout)
		}
	}
}

// AskToLeave has Leave deliver a request. If the worker leaves, the supervisor starts another one.
func (w *Worker) AskToLeave(timeout time.Duration) {
	select {
	case w.leave <- timeout:
	default: // the answer to the waiting request serves for both
	}
}

// IsSupervised reports whether a supervisor would start a successor.
func (w *Worker) IsSupervised() bool { return w.conn.Load().send(message{}) == nil }

// Prepared reports that a successor is ready, and waits until its predecessor has left or died.
func (w *Worker) Prepared(ctx context.Context) error {
	if err := w.conn.Load().send(message{Kind: kindPrepared}); err != nil {
		return err
	}
	select {
	case <-w.start:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Serving reports that the mount on dir answers. The supervisor keeps copies of files for the next
// worker.
func (w *Worker) Serving(version, dir string, files []*os.File) error {
	device, _, err := deviceOf(unix.AT_FDCWD, dir)
	if err != nil && w.Inherited == nil { // only the first worker's device counts
		return fmt.Errorf("find the device number of %s: %w", dir, err)
	}
	s := &service{version, device, files}
	w.serving.Store(s)
	return s.sendTo(w.conn.Load())
}

// service is what a supervisor must know of a worker that serves.
type service struct {
	version string
	device  uint64
	files   []*os.File
}

func (s *service) sendTo(c *conn) error {
	m := message{Kind: kindServing, Version: s.version, Device: s.device}
	defer func() { m.fds.close() }()
	for _, f := range s.files {
		fd, err := durable.Dup(f)
		if err != nil {
			return fmt.Errorf("give %s to the supervisor: %w", f.Name(), err)
		}
		m.fds = append(m.fds, fd)
	}
	return c.send(m)
}

// Leave delivers requests to stop serving within a time. The worker answers each with Left or Refuse.
func (w *Worker) Leave() <-chan time.Duration { return w.leave }

// The following messages fail only if the supervisor has died.

// Refuse reports that the worker goes on serving.
func (w *Worker) Refuse(why error) {
	_ = w.conn.Load().send(withError(message{Kind: kindRefused}, why))
}

// Left reports that the worker has freed everything that its successor needs. It must exit then.
func (w *Worker) Left() { w.stopServing(kindLeft) }

// Ending reports that the mount ends. From then on the supervisor starts no other worker.
func (w *Worker) Ending() { w.stopServing(kindEnding) }

func (w *Worker) stopServing(k kind) {
	w.serving.Store(nil)
	_ = w.conn.Load().send(message{Kind: k})
}

// Exit reports the result of the worker, which must exit then. The supervisor shows the error.
func (w *Worker) Exit(err error) { _ = w.conn.Load().send(withError(message{Kind: kindResult}, err)) }
