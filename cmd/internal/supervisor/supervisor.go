// Package supervisor lets a mount outlive its process. The supervisor (Run) keeps the descriptors
// of the mount. A child process, the worker (Attach), serves it. The supervisor starts a new worker
// after a crash, and when a client asks for an upgrade (Upgrade). See DESIGN.md.
//
// Caveat: a supervisor is never upgraded. It must work with the workers and clients of all later
// versions, so it knows nothing about the descriptors or the options.
package supervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Config is what Run needs.
type Config struct {
	Program   string // the executable of the first worker
	Name, Dir string // for the command line of the workers
	Settings  Settings
	Env       []string // of all workers
	FirstEnv  []string // more variables for the first worker
	// Mounted is called when the first worker serves. If it fails, the mount ends.
	Mounted func() error
	Logger  *slog.Logger
	NewLog  <-chan struct{} // tells that standard error is another file; may be nil
	Orphan  *Orphan         // the first worker, if that runs already

	delayMin time.Duration // for tests; 0: restartDelayMin
}

// The rules for restarts. A failure is a worker that ends before it serves, or by its own fault
// within stableAfter. SIGKILL is not the worker's fault: it comes from an operator or from the kernel.
const (
	failuresMax     = 10 // in a row; then the supervisor gives up
	stableAfter     = 10 * time.Second
	restartDelayMin = 50 * time.Millisecond // doubles with each failure
	delayDoublesMax = 5
	restartTimeout  = time.Minute // until a restarted worker must serve
)

// supervisor is used by the goroutine of Run only, apart from reaper and kept.
type supervisor struct {
	Config
	reaper reaper
	kept   store

	current   *child
	launch    launch   // of current
	control   *control // nil: upgrades are not possible
	failures  int
	crashes   int
	lastCrash time.Time
}

// Run starts a worker and supervises it until the mount has ended. The end of ctx tells the worker
// to unmount. Run returns the error of the last worker. It reaps all children of the process, so
// the caller must not start any.
func Run(ctx context.Context, cfg Config) error {
	if err := pinNamespace(); err != nil {
		return err
	}
	program, err := openProgram(cfg.Program)
	if err != nil {
		return err
	}
	s := &supervisor{Config: cfg, launch: launch{program, cfg.Settings}}
	s.reaper.running = map[int]chan<- syscall.WaitStatus{}
	over := make(chan struct{})
	var reaping sync.WaitGroup
	reaping.Go(func() { s.reaper.run(over) })
	defer func() {
		s.release()
		descriptors{s.launch.program}.close()
		close(over)
		reaping.Wait()
	}()
	if cfg.Orphan != nil {
		s.current, err = s.adopt(cfg.Orphan)
	} else {
		s.current, err = s.spawn(s.launch, cfg.FirstEnv, message{})
	}
	if err != nil {
		return err
	}
	if err := s.awaitMount(ctx); err != nil {
		return err
	}
	return s.supervise(ctx)
}

func openProgram(path string) (int, error) {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, fmt.Errorf("open the program %s: %w", path, err)
	}
	return fd, nil
}

// awaitMount waits until the first worker serves. After an error the worker is gone.
func (s *supervisor) awaitMount(ctx context.Context) (err error) {
	c := s.current
	defer context.AfterFunc(ctx, func() { c.tell(message{Kind: kindStop}) })()
	select {
	case <-c.serving:
	case <-c.gone:
		if !c.serving.happened() {
			return c.failure()
		}
	}
	if s.control, err = listen(c.device); err != nil {
		s.Logger.Warn("this mount cannot be upgraded in place", "err", err)
	}
	if err := s.Mounted(); err != nil && s.Orphan != nil {
		s.Logger.Warn("cannot announce the new supervisor", "err", err)
	} else if err != nil {
		c.tell(message{Kind: kindStop})
		<-c.gone
		return errors.Join(err, c.err())
	}
	return nil
}

func (s *supervisor) supervise(ctx context.Context) error {
	var stopped *child // has been told to stop
	for {
		c, stop, requests := s.current, ctx.Done(), s.control.requests()
		if c == stopped {
			stop = nil
		}
		select {
		case <-stop:
			c.tell(message{Kind: kindStop})
			stopped = c
		case <-s.NewLog:
			c.tell(message{Kind: kindLog, fds: descriptors{unix.Stderr}})
		case r := <-requests:
			r.answer(s.upgrade(ctx, r))
		case <-c.ending:
		case <-c.gone:
		}
		if c = s.current; c.ending.happened() {
			s.release()
			<-c.gone
			return c.err()
		}
		if c.gone.happened() && !c.ending.happened() {
			if err := s.restart(ctx); err != nil {
				return err
			}
		}
	}
}

// restart replaces the current worker, which is gone.
func (s *supervisor) restart(ctx context.Context) error {
	old := s.current
	err := old.failure()
	switch killed := old.status.Signaled() && old.status.Signal() == syscall.SIGKILL; {
	case killed || old.left.happened() || time.Since(old.servingFrom) > stableAfter:
		s.failures = 0
	default:
		s.failures++
	}
	if !old.left.happened() {
		s.crashes, s.lastCrash = s.crashes+1, time.Now()
		s.Logger.Error("the mount's process has crashed; starting it again", "err", err, "crashes", s.crashes)
	}
	for ; s.failures < failuresMax; s.failures++ {
		if s.failures > 0 {
			time.Sleep(cmp.Or(s.delayMin, restartDelayMin) << min(s.failures-1, delayDoublesMax))
		}
		var c *child
		if c, err = s.spawn(s.launch, nil, message{Previous: s.launch.settings}); err == nil {
			err = c.takeOver(restartTimeout)
		}
		if err == nil {
			s.current = c
			return nil
		}
		if ctx.Err() != nil {
			break
		}
		s.Logger.Error("the mount's process has failed to start", "err", err)
	}
	s.abortIfStuck(old.device)
	return fmt.Errorf("giving up: the mount's process keeps failing, and programs get \"Transport endpoint is not connected\" "+
		"until %s is mounted again; the last failure: %v", s.Dir, err)
}

// abortIfStuck aborts the FUSE connection if a killed worker cannot exit. That worker keeps the
// connection open, so programs would wait for ever.
func (s *supervisor) abortIfStuck(device uint64) {
	s.reaper.mu.Lock()
	defer s.reaper.mu.Unlock()
	if len(s.reaper.running) == 0 {
		return
	}
	if err := abortConnection(device); err != nil {
		s.Logger.Error("cannot abort the FUSE connection; if programs hang, use umount -f", "dir", s.Dir, "err", err)
	}
}

// release closes the control socket and the kept descriptors. It may be repeated.
func (s *supervisor) release() {
	s.control.close()
	s.control = nil
	s.kept.swap(nil).close()
}

// overlay returns env with the variables of more, which replace those of the same name.
func overlay(env, more []string) []string {
	kept := slices.DeleteFunc(slices.Clone(env), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		return slices.ContainsFunc(more, func(m string) bool { return strings.HasPrefix(m, name+"=") })
	})
	return append(kept, more...)
}
