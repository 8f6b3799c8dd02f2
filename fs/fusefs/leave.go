package fusefs

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/fusefs/dispatch"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/internal/ledger"
	"dfs/fs/retry"
)

// This file prepares for the next process of the mount; see fs/internal/ledger/DESIGN.md.

const (
	// pauseFirst is how long programs wait at most in the first attempt to leave. If calls in flight take
	// longer, or depend on others, the mount goes on for pauseRest, and tries again with twice the time.
	pauseFirst = 500 * time.Millisecond
	pauseLast  = 4 * time.Second
	pauseRest  = 100 * time.Millisecond
	// pagesHeldMax is how long the kernel's requests for pages are held back. It is less than the time for
	// which the release of a lease waits for a page.
	pagesHeldMax = 500 * time.Millisecond
)

var errRepeating = fmt.Errorf("programs keep racing with other mounts for names: %w", fs.ErrBusy)

// Descriptors returns what another process needs to take the mount over, also after this one has died; see
// Inherit. The Server closes them when it is done. There are none unless Config.FS is inheritable.
func (s *Server) Descriptors() []*os.File { return s.descriptors }

// duplicate returns no files for a private ledger.
func duplicate(device, state int) (files []*os.File, err error) {
	if state < 0 {
		return nil, nil
	}
	for _, fd := range []int{device, state} {
		// os.NewFile would add the device to Go's poller, which the kernel would then wake at each request.
		f, err := os.Open("/")
		if err != nil {
			return files, err
		}
		files = append(files, f)
		if err := unix.Dup3(fd, int(f.Fd()), unix.O_CLOEXEC); err != nil {
			return files, os.NewSyscallError("dup3", err)
		}
	}
	return files, nil
}

func (s *Server) recordMount() {
	s.cfg.FS.Ledger().Mount.Set(&ledger.Mount{Dir: s.point.Dir, Device: s.point.Device(), Block: s.point.Block,
		Init: s.fuse.Agreed(), Options: s.asked})
}

// record keeps the permissions of the root, so that the next process can serve the status files even if it
// never reaches the cluster.
func (o *rootCache) record(l *ledger.Ledger) {
	a := o.last.Load()
	if a == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	now, was := ledger.Root{Attr: *a, ACL: *cmp.Or(o.acl.Load(), new([]byte))}, &o.recorded.Attr
	if was.Ino == 0 || was.Mode != a.Mode || was.UID != a.UID || was.GID != a.GID || !bytes.Equal(o.recorded.ACL, now.ACL) {
		o.recorded = now
		l.Root.Set(&now)
	}
}

func (f *handler) recordLosses() {
	f.losses.mu.Lock()
	defer f.losses.mu.Unlock()
	f.FS.Ledger().Losses.Set(new(ledger.Losses(f.losses.all)))
}

// Leave commits all changes, stops serving, and leaves the mount to another process; see Inherit. Programs
// wait meanwhile. After an error the mount goes on. Otherwise the caller closes Config.FS, and should exit.
func (s *Server) Leave(ctx context.Context) error {
	if s.descriptors == nil {
		return fmt.Errorf("no other process can take over this mount: %w", fs.ErrNotSupported)
	}
	if _, gone := s.cfg.FS.SinceContact(); gone {
		return fmt.Errorf("the cluster does not answer: %w", fs.ErrUnavailable)
	}
	for limit := pauseFirst; ; limit *= 2 {
		_ = s.cfg.FS.Commit(ctx) // shortens the pause, which reports what is left
		err := s.pause(ctx, limit)
		if err == nil {
			break
		}
		s.fuse.Resume()
		if limit == pauseLast || retry.Sleep(ctx, pauseRest) != nil {
			return fmt.Errorf("the mount is too busy to pause; try again later: %w", err)
		}
	}
	if s.claimed.Swap(true) {
		return fmt.Errorf("the mount has ended: %w", fs.ErrClosed)
	}
	s.handOver()
	return nil
}

// pause returns when no request is being served, and everything is committed.
func (s *Server) pause(ctx context.Context, limit time.Duration) error {
	defer s.handler.Delays.Hurry(protocol.AllFiles)()
	step := func(p dispatch.Pause, limit time.Duration) error {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		if err := s.fuse.Pause(ctx, p); err != nil {
			return err
		}
		return s.cfg.FS.Settle(ctx)
	}
	if err := s.pauseBetweenRepeats(ctx, limit); err != nil {
		return err
	}
	if err := step(dispatch.PauseCalls, limit); err != nil {
		return err
	}
	if err := step(dispatch.PauseAll, pagesHeldMax); err != nil || !s.handler.checked.AnyRepeat() {
		return err
	}
	return errRepeating // a LOOKUP has begun one meanwhile
}

// pauseBetweenRepeats holds calls back at a moment when the kernel is repeating none after an ESTALE. The
// next process would not know what such a call has looked up, and the program would get a second ESTALE.
func (s *Server) pauseBetweenRepeats(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		if err := s.fuse.Pause(ctx, dispatch.PauseCalls); err != nil || !s.handler.checked.AnyRepeat() {
			return err
		}
		s.fuse.Resume()
		if retry.Sleep(ctx, time.Millisecond) != nil {
			return errRepeating
		}
	}
}

// handOver waits for nothing that may wait for the kernel, because requests are held back.
func (s *Server) handOver() {
	defer close(s.done)
	s.fuse.Stop()
	<-s.served
	if s.replay != nil {
		s.replay.Abandon()
	}
	h := s.cfg.FS.Leave()
	h.Requests, h.Cached = s.fuse.Held(), s.handler.cache.Save()
	l := s.cfg.FS.Ledger()
	l.Handover.Set(h)
	l.Close()
	s.handler.Device.Mute()
}
