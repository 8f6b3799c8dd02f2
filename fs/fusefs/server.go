package fusefs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/dispatch"
	"dfs/fs/fusefs/internal/inotify"
	"dfs/fs/fusefs/internal/mounthelper"
	"dfs/fs/fusefs/internal/mountpoint"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/fusefs/internal/randomreads"
	"dfs/fs/fusefs/internal/virtual"
	"dfs/fs/internal/ledger"
	"dfs/fs/retry"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// Server is a mount, with the goroutines that serve it.
type Server struct {
	cfg     Config
	point   *mountpoint.Point
	handler *handler
	helpers []*mounthelper.Helper
	fuse    *dispatch.Server
	replay  *inotify.Replayer // nil: no inotify replay
	leaving atomic.Bool       // Unmount has been called
	claimed atomic.Bool       // the connection has ended, or Leave has stopped serving it
	served  chan struct{}     // closed when no request is served any more
	done    chan struct{}     // closed when the mount has ended and all calls are served, or after Leave

	descriptors []*os.File
	asked       map[string]string // the fixedOptions of the caller's Config
}

// Mount mounts cfg.FS at cfg.Dir and serves it until it is unmounted. When Mount returns, programs
// can use the mount. If a dfs process was killed and left a dead mount at cfg.Dir, Mount removes
// that. Any other FUSE mount there is an error (ErrBusy).
func Mount(cfg Config) (*Server, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("mount: %w", err)
	}
	s := &Server{cfg: cfg, served: make(chan struct{}), done: make(chan struct{}), asked: cfg.fixedOptions()}
	if squash := cfg.FS.Squash(); squash.On() {
		s.cfg.Inotify = nil // the cluster reports no changes to such a certificate
		// The kernel would check the local user, who may not even use the files that he has just created.
		s.cfg.NoPermissionChecks = cfg.NoPermissionChecks || squash.All
	}
	if cfg.Predecessor != nil {
		err = s.takeOver(cfg.Predecessor)
	} else {
		err = s.mount()
	}
	if err != nil {
		return nil, err
	}
	go s.serve()
	if s.replay != nil {
		s.replay.Start(s.point.Dir, s.point.Dev())
	}
	return s, nil
}

// mount makes a new connection, and replies to the kernel's first request (INIT).
func (s *Server) mount() (err error) {
	var fd int
	if s.point, fd, err = mountpoint.Mount(s.cfg.Dir, s.cfg.mountOptions()); err != nil {
		return err
	}
	err = s.assemble(fd, nil, func(raw fuse.RawFileSystem) (*dispatch.Server, error) {
		return dispatch.NewIn(s.cfg.FS.Ledger(), fd, raw, s.options())
	})
	if err != nil {
		return errors.Join(err, s.point.Detach())
	}
	s.recordMount()
	return nil
}

// assemble makes the layers that serve a connection. The Server owns fd afterwards. past has the places
// of inodes in snapshots, from earlier processes.
func (s *Server) assemble(fd int, past []*ledger.Place, connect func(fuse.RawFileSystem) (*dispatch.Server, error)) error {
	conn := protocol.NewConn(s.cfg.FS, fd, s.cfg.Logger)
	conn.DeviceNumber = s.point.Device()
	s.handler = newHandler(&s.cfg, conn, conn.Device)
	raw := virtual.Wrap(conn, s.handler, &virtual.Config{
		StatusFiles: s.statusFiles(), Sync: s.syncAll, Copy: s.handler.copyRange, Places: past,
		PastName: s.handler.pastName, SnapshotDirs: s.cfg.SnapshotDirs, Private: !s.cfg.AllowOther,
		Losses: func(withPaths bool) string { return s.Losses().describe(withPaths) },
	})
	if s.cfg.Inotify != nil {
		s.replay, raw = inotify.New(conn, raw, s.handler.sameAttr, s.cfg.Inotify.Watcher, s.cfg.Helper)
	}
	var err error
	if s.descriptors, err = duplicate(fd, s.cfg.FS.Ledger().Descriptor()); err == nil {
		s.fuse, err = connect(raw)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("start serving %s: %w", s.point.Dir, err), s.closeDevice())
	}
	conn.IsServing = s.fuse.IsServing
	conn.MayWait, conn.PathOf, conn.Delays.Crowd = s.fuse.MayWait, s.handler.pathOf, s.cfg.MaxBackground/2
	s.cfg.FS.SetQueue(hurriedQueue{s.fuse, &conn.Delays})
	if s.cfg.Helper != nil {
		hello := mounthelper.Hello{Mount: s.point.Dir, Dev: s.point.Dev(), Generation: s.handler.Generation}
		s.helpers = []*mounthelper.Helper{mounthelper.New(s.cfg.Helper, hello), mounthelper.New(s.cfg.Helper, hello)}
		s.handler.moves.Mover, s.handler.moves.ByPath = s.helpers[0], !s.cfg.HelperOpensHandles
		if s.cfg.HelperOpensHandles {
			s.handler.reader = randomreads.NewReader(conn, s.helpers[1]) // its own, so that moves do not wait for it
		}
		conn.IsHelper = func(pid uint32) bool {
			return pid != 0 && (pid == s.helpers[0].Pid.Load() || pid == s.helpers[1].Pid.Load())
		}
	}
	s.fuse.Destroy, s.fuse.Answered = s.destroy, s.cfg.FS.Answered
	if !s.cfg.OldKernel { // a new kernel sends SYNCFS to every mount of the type fuseblk
		s.fuse.Syncfs = s.handler.syncfs
	}
	s.handler.Can = s.detectFeatures()
	if s.handler.Can.LateWriteBack() {
		dev := s.point.Dev()
		s.cfg.FS.SetLateWriteBack(func(pid uint32, ino fs.Ino) bool { return procfs.MapsForWriting(pid, dev, uint64(ino)) })
	}
	for _, limit := range s.limits() {
		s.cfg.Logger.Info("this mount has a limit: " + limit)
	}
	s.handler.inheritNames()
	s.cfg.FS.SetKernel(s.handler.cache)
	s.cfg.FS.OnLoss(s.handler.noteLoss)
	s.cfg.FS.SetPaths(s.handler.pathOf)
	s.cfg.FS.Ledger().SetNamer(s.handler.moves.Name)
	return nil
}

// hurriedQueue keeps a rate limit from delaying the answer to another mount's request for a lock.
type hurriedQueue struct {
	*dispatch.Server
	delays *protocol.Delays
}

func (q hurriedQueue) AwaitReleases(ctx context.Context, ino fs.Ino) error {
	defer q.delays.Hurry(ino)()
	return q.Server.AwaitReleases(ctx, ino)
}

func (s *Server) closeDevice() error {
	for _, f := range s.descriptors {
		_ = f.Close() // a duplicate
	}
	return s.handler.Device.Close()
}

// serve runs until the kernel closes the connection, because the mount has ended, or until Leave.
func (s *Server) serve() {
	stop := s.startLoops()
	s.fuse.Serve()
	stop()
	if close(s.served); s.claimed.Swap(true) {
		return
	}
	defer close(s.done)
	if s.replay != nil {
		s.replay.Close()
	}
	for _, h := range s.helpers {
		h.Close()
	}
	if err := s.closeDevice(); err != nil {
		s.cfg.Logger.Warn("close the FUSE device", "err", err)
	}
	s.handler.close()
	s.removeAborted()
}

func (s *Server) startLoops() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var loops sync.WaitGroup
	loops.Go(func() { s.commitWhenUnmounted(ctx) })
	return func() {
		cancel()
		loops.Wait()
	}
}

// removeAborted unmounts if somebody has aborted the FUSE connection. Otherwise every call on the
// mount point would fail with ENOTCONN.
func (s *Server) removeAborted() {
	if s.leaving.Load() || !s.point.Mounted() {
		return
	}
	s.cfg.Logger.Error("the FUSE connection was aborted; unmounting", "dir", s.point.Dir)
	if err := s.point.Detach(); err != nil {
		s.cfg.Logger.Error("unmount", "dir", s.point.Dir, "err", err)
	}
}

// Done returns a channel that is closed when the mount has ended, for whatever reason, and all
// calls have been served.
func (s *Server) Done() <-chan struct{} { return s.done }

// Stats returns the counters of the mount.
func (s *Server) Stats() Stats {
	st := s.handler.Stats.Load()
	st.Files, st.Dirs = s.handler.files.Count(), s.handler.dirs.Count()
	st.Direct = s.handler.FS.DirectChanges()
	return st
}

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
		files["status"] = func() string { return status() + s.describeRates() + describeLimits(s.limits()) }
	}
	return files
}

func (s *Server) describeRates() (text string) {
	for _, l := range s.cfg.FS.Gate().Limits() {
		if l.Bytes > 0 {
			text += fmt.Sprintf("rate limit: %d bytes a second, set by \"dfs limit\"\n", l.Bytes)
		}
		if l.Calls > 0 {
			text += fmt.Sprintf("rate limit: %d calls a second, set by \"dfs limit\"\n", l.Calls)
		}
	}
	return text
}

// busyPoll is the time between two attempts to unmount a busy mount.
const busyPoll = 100 * time.Millisecond

// Unmount flushes all data, unmounts, and waits until all calls have been served.
//
// If the mount is in use, Unmount tries again until ctx ends, and then detaches it (umount -l): the
// mount disappears from the directory tree, but programs can go on using their open files as long
// as this process lives. The returned error says so (ErrBusy). An error is also returned if data
// could not be flushed, but the mount is unmounted nevertheless.
func (s *Server) Unmount(ctx context.Context) error {
	s.leaving.Store(true)
	if s.replay != nil {
		s.replay.Close() // a working helper keeps the mount busy
	}
	if s.handler.reader != nil {
		s.handler.reader.Stop()
	}
	flushed := s.cfg.FS.Sync(ctx)
	if flushed != nil {
		flushed = fmt.Errorf("flush before unmounting %s: %w", s.point.Dir, flushed)
	}
	err := s.point.Unmount()
	for errors.Is(err, fs.ErrBusy) && retry.Sleep(ctx, busyPoll) == nil {
		err = s.point.Unmount()
	}
	if errors.Is(err, fs.ErrBusy) {
		err = cmp.Or(s.point.Detach(), fmt.Errorf("%s was in use and has been detached: %w", s.point.Dir, fs.ErrBusy))
	}
	if err != nil {
		return errors.Join(flushed, err)
	}
	select {
	case <-s.done:
	case <-ctx.Done():
		err = fmt.Errorf("calls on %s are still being answered: %w", s.point.Dir, ctx.Err())
	}
	return errors.Join(flushed, err)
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
		EnableAcl:            s.handler.ACL, // this also makes the kernel check permissions
		IDMappedMount:        s.mapsIDs(),
		ExtraCapabilities:    extraCapabilities,
		DisabledCapabilities: s.unusedCapabilities(),
		PanicHandler:         s.handler.Panicked,
		Debug:                s.cfg.Debug,
		Logger:               slog.NewLogLogger(s.cfg.Logger.Handler(), level),
	}
}

// extraCapabilities are the FUSE capabilities that go-fuse does not request by itself:
//
//   - ATOMIC_O_TRUNC: OPEN includes O_TRUNC, instead of a SETATTR after it.
//   - HANDLE_KILLPRIV_V2: this package clears set-id bits; see DESIGN.md, "Privileges and permissions".
//   - ASYNC_DIO: the kernel sends direct I/O requests in parallel.
//   - DIRECT_IO_ALLOW_MMAP: files that are open for writing bypass the page cache, and can still be
//     mapped.
//   - DONT_MASK: requests contain the umask, because a default ACL replaces it.
//   - SETXATTR_EXT: SETXATTR says whether the set-gid bit must be cleared.
//   - EXPORT_SUPPORT: file handles (name_to_handle_at(2)) stay valid after the mount has ended.
//   - HAS_SYNCFS: sync(2) and syncfs(2) reach the mount.
const extraCapabilities = fuse.CAP_ATOMIC_O_TRUNC | fuse.CAP_HANDLE_KILLPRIV_V2 | fuse.CAP_ASYNC_DIO |
	fuse.CAP_DIRECT_IO_ALLOW_MMAP | fuse.CAP_DONT_MASK | fuse.CAP_SETXATTR_EXT | fuse.CAP_EXPORT_SUPPORT | capSyncfs
