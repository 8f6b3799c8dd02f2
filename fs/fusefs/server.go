package fusefs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/dispatch"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// Server is a mount, with the goroutines that serve it.
type Server struct {
	cfg     Config
	dir     string // absolute, no symlinks
	id      string // device number (major:minor), which distinguishes mounts at the same place
	block   bool   // the mount has the type fuseblk
	mounter mounter
	front   *front
	dev     *device
	fuse    *dispatch.Server
	replay  *replayer     // nil: no inotify replay
	leaving atomic.Bool   // Unmount has been called
	done    chan struct{} // closed when the mount has ended and all calls are answered
}

// Mount mounts cfg.FS at cfg.Dir and serves it until it is unmounted. When Mount returns, programs
// can use the mount. If a dfs process was killed and left a dead mount at cfg.Dir, Mount removes
// that. Any other FUSE mount there is an error (ErrBusy).
func Mount(cfg Config) (*Server, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("mount: %w", err)
	}
	dir, err := resolve(cfg.Dir)
	if err != nil {
		return nil, err
	}
	s := &Server{cfg: cfg, dir: dir, mounter: newMounter(), done: make(chan struct{})}
	if err := prepare(dir, &cfg, s.mounter); err != nil {
		return nil, err
	}
	fd, err := s.mounter.mount(dir, &cfg)
	if err != nil {
		return nil, err
	}
	if err := s.start(fd); err != nil {
		return nil, errors.Join(err, s.mounter.unmount(dir, true))
	}
	if s.replay != nil {
		if err := s.replay.start(s.dir); err != nil {
			return nil, errors.Join(err, s.mounter.unmount(dir, true))
		}
	}
	return s, nil
}

// start answers the kernel's first request (INIT) and begins to serve. The Server owns fd afterwards.
func (s *Server) start(fd int) error {
	s.dev = &device{fd: fd}
	s.front = newFront(&s.cfg, s.dev)
	raw := withSnapshots(s.front, withStatus(s.front, s.statusFiles()))
	if s.cfg.Inotify != nil {
		s.replay = newReplayer(*s.cfg.Inotify, s.cfg.Helper, newReplayFront(s.front, raw), s.cfg.Logger)
		raw = s.replay.front
	}
	top, _, err := mountAt(s.dir)
	if err != nil {
		return errors.Join(err, s.dev.close())
	}
	s.id, s.block = top.device, strings.HasPrefix(top.fsType, blockType)
	if s.block {
		s.mounter = byUmount{}
	}
	if s.fuse, err = dispatch.New(fd, raw, s.options()); err != nil {
		return errors.Join(fmt.Errorf("start serving %s: %w", s.dir, err), s.dev.close())
	}
	s.front.mayWait, s.front.awaitWriteBack = s.fuse.MayWait, s.fuse.AwaitWriteBack
	s.cfg.FS.SetQueue(s.fuse)
	if s.cfg.Helper != nil {
		hello := helperHello{Mount: s.dir, Dev: deviceNumber(s.id), Generation: s.front.generation}
		s.front.mover = &mover{helper: newHelper(s.cfg.Helper, hello), front: s.front, logger: s.cfg.Logger}
		s.front.reader = newRegionReader(newHelper(s.cfg.Helper, hello))
	}
	s.fuse.Syncfs, s.fuse.Destroy = s.front.syncfs, s.destroy
	s.front.can = s.detectFeatures()
	if s.front.can.lateWriteBack() {
		s.cfg.FS.SetLateWriteBack()
	}
	for _, limit := range s.limits() {
		s.cfg.Logger.Info("this mount has a limit: " + limit)
	}
	s.cfg.FS.SetKernel(s.front)
	s.cfg.FS.OnLoss(s.front.noteLoss)
	go s.serve()
	return nil
}

// serve runs until the kernel closes the connection, because the mount has ended.
func (s *Server) serve() {
	defer close(s.done)
	s.fuse.Serve()
	if s.replay != nil {
		s.replay.close()
	}
	if s.front.mover != nil {
		s.front.mover.close()
		s.front.reader.close()
	}
	if err := s.dev.close(); err != nil {
		s.cfg.Logger.Warn("close the FUSE device", "err", err)
	}
	s.front.close()
	s.removeAborted()
}

// removeAborted unmounts if somebody has aborted the FUSE connection. Otherwise every call on the
// mount point would fail with ENOTCONN.
func (s *Server) removeAborted() {
	if s.leaving.Load() || !s.mounted() {
		return
	}
	s.cfg.Logger.Error("the FUSE connection was aborted; unmounting", "dir", s.dir)
	if err := s.mounter.unmount(s.dir, true); err != nil {
		s.cfg.Logger.Error("unmount", "dir", s.dir, "err", err)
	}
}

// mounted reports whether this mount is still at the mount point.
func (s *Server) mounted() bool {
	top, ok, err := mountAt(s.dir)
	return err == nil && ok && top.device == s.id
}

// Done returns a channel that is closed when the mount has ended, for whatever reason, and all
// calls have been answered.
func (s *Server) Done() <-chan struct{} { return s.done }

// Stats returns the counters of the mount.
func (s *Server) Stats() Stats {
	st := s.front.stats.snapshot()
	st.Files, st.Dirs = s.front.files.count(), s.front.dirs.count()
	return st
}

// statusFiles returns the status files of the caller and of this package.
func (s *Server) statusFiles() map[string]func() string {
	if s.cfg.StatusFiles == nil {
		return nil
	}
	files := maps.Clone(s.cfg.StatusFiles)
	files["stats"] = func() string {
		stats := s.Stats()
		return stats.String()
	}
	files[SyncFile] = func() string { return "fsync of this file commits all changes of the mount\n" }
	if status := files["status"]; status != nil {
		files["status"] = func() string { return status() + describeLimits(s.limits()) }
	}
	return files
}

// busyPoll is the time between two attempts to unmount a busy mount.
const busyPoll = 100 * time.Millisecond

// Unmount flushes all data, unmounts, and waits until all calls have been answered.
//
// If the mount is in use, Unmount tries again until ctx ends, and then detaches it (umount -l): the
// mount disappears from the directory tree, but programs can go on using their open files as long
// as this process lives. The returned error says so (ErrBusy). An error is also returned if data
// could not be flushed, but the mount is unmounted nevertheless.
func (s *Server) Unmount(ctx context.Context) error {
	s.leaving.Store(true)
	if s.replay != nil {
		s.replay.close() // a working helper keeps the mount busy
	}
	if s.front.reader != nil {
		s.front.reader.end()
	}
	flushed := s.cfg.FS.Sync(ctx)
	if flushed != nil {
		flushed = fmt.Errorf("flush before unmounting %s: %w", s.dir, flushed)
	}
	err := s.unmountOnce()
	for errors.Is(err, fs.ErrBusy) && ctx.Err() == nil {
		select {
		case <-time.After(busyPoll):
			err = s.unmountOnce()
		case <-ctx.Done():
		}
	}
	if errors.Is(err, fs.ErrBusy) {
		return errors.Join(flushed, s.detach())
	}
	if err != nil {
		return errors.Join(flushed, err)
	}
	select {
	case <-s.done:
	case <-ctx.Done():
		err = fmt.Errorf("calls on %s are still being answered: %w", s.dir, ctx.Err())
	}
	return errors.Join(flushed, err)
}

// unmountOnce unmounts if this mount is still at the mount point.
func (s *Server) unmountOnce() error {
	if !s.mounted() {
		return nil
	}
	return s.mounter.unmount(s.dir, false)
}

func (s *Server) detach() error {
	if err := s.mounter.unmount(s.dir, true); err != nil {
		return err
	}
	return fmt.Errorf("%s was in use and has been detached: %w", s.dir, fs.ErrBusy)
}

// options returns the options for go-fuse. Two features stay off on purpose: the kernel's
// write-back cache, which would hide data that other mounts append, and explicit invalidation only
// (EXPLICIT_INVAL_DATA), because the kernel must compare mtime and size itself.
func (s *Server) options() *fuse.MountOptions {
	level := slog.LevelWarn
	if s.cfg.Debug {
		level = slog.LevelDebug
	}
	return &fuse.MountOptions{
		MaxBackground:        s.cfg.MaxBackground,
		MaxWrite:             s.cfg.MaxWrite,
		FsName:               s.cfg.FsName,
		Name:                 s.cfg.Subtype,
		EnableSymlinkCaching: true,
		EnableLocks:          true,
		// The kernel would cache the names of such a listing even if they were invalidated after
		// the request.
		DisableReadDirPlus:   true,
		EnableAcl:            s.front.acl, // this also makes the kernel check permissions
		ExtraCapabilities:    extraCapabilities,
		DisabledCapabilities: s.unusedCapabilities(),
		PanicHandler:         s.front.panicked,
		Debug:                s.cfg.Debug,
		Logger:               slog.NewLogLogger(s.cfg.Logger.Handler(), level),
	}
}

// extraCapabilities are the FUSE capabilities that go-fuse does not request by itself:
//
//   - ATOMIC_O_TRUNC: OPEN includes O_TRUNC, instead of a SETATTR after it.
//   - HANDLE_KILLPRIV_V2: this package clears set-id bits; see privileges.go.
//   - ASYNC_DIO: the kernel sends direct I/O requests in parallel.
//   - DIRECT_IO_ALLOW_MMAP: files that are open for writing bypass the page cache, and can still be
//     mapped.
//   - DONT_MASK: requests contain the umask, because a default ACL replaces it.
//   - SETXATTR_EXT: SETXATTR says whether the set-gid bit must be cleared.
//   - EXPORT_SUPPORT: file handles (name_to_handle_at(2)) stay valid after the mount has ended.
//   - HAS_SYNCFS: sync(2) and syncfs(2) reach the mount.
const extraCapabilities = fuse.CAP_ATOMIC_O_TRUNC | fuse.CAP_HANDLE_KILLPRIV_V2 | fuse.CAP_ASYNC_DIO |
	fuse.CAP_DIRECT_IO_ALLOW_MMAP | fuse.CAP_DONT_MASK | fuse.CAP_SETXATTR_EXT | fuse.CAP_EXPORT_SUPPORT | capSyncfs

// setReadAhead sets how far the kernel reads ahead. The FUSE handshake allows at most 128 KiB, so
// it is set in /sys. Only root can do that; without it, the mount works, but reads sequentially at
// a lower speed. setReadAhead returns false then.
func (s *Server) setReadAhead() bool {
	if s.cfg.ReadAhead < 0 || s.id == "" {
		return true
	}
	name := s.id
	if s.block {
		name += "-" + blockType
	}
	knob := "/sys/class/bdi/" + name + "/read_ahead_kb"
	return os.WriteFile(knob, []byte(strconv.Itoa(s.cfg.ReadAhead>>10)), 0) == nil
}
