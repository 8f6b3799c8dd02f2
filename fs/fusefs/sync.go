package fusefs

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const (
	// lostPathsMax is how many paths Losses has. The log has all.
	lostPathsMax = 20
	// oneLoss is the time within which further reports about an inode belong to the same loss.
	oneLoss = 10 * time.Second
)

// LostPrefix begins the line of the status file that tells of losses.
const LostPrefix = "LOST: "

// WaitsPrefix begins the value of "cluster" in the status file while calls wait for the cluster.
const WaitsPrefix = "DOES NOT ANSWER, still trying: "

// RescuePrefix begins the lines of the status file that say where unsynced files are saved.
const RescuePrefix = "RESCUE: "

// Losses describes the unsynced changes that have not arrived as programs made them, because the
// cluster has refused them, or because of a conflict with another mount.
type Losses struct {
	Count uint64    // of files and directories, since the mount began
	Paths []string  // the last ones, from the root of the mount; a directory ends with a slash
	Last  time.Time // of the last loss
	// Copies has, for some of Paths, where the version of this mount is: a name in the same
	// directory, or a path.
	Copies map[string]string
}

// String lists the paths, with quotes because they may contain any byte.
func (l Losses) String() string {
	quoted := make([]string, len(l.Paths))
	for i, path := range l.Paths {
		quoted[i] = fmt.Sprintf("%q", path)
		if l.Copies[path] != "" {
			quoted[i] += fmt.Sprintf(" (a conflict; this mount's version is %q)", l.Copies[path])
		}
	}
	if more := l.Count - uint64(len(l.Paths)); more > 0 {
		quoted = append(quoted, fmt.Sprintf("and %d more, which the log of the mount names", more))
	}
	return strings.Join(quoted, ", ")
}

type lossRecord struct {
	mu       sync.Mutex
	all      Losses
	reported protocol.RecentMap[fs.Ino, time.Time]
	unknown  error // the last loss, until reportToUnknown has returned it
}

// noteLoss is the function for vfs.FS.OnLoss.
func (f *handler) noteLoss(ino fs.Ino, err error) {
	if errors.Is(err, fs.ErrStale) { // the file was removed
		return
	}
	path, message, copyName := f.pathOf(ino), "changes that were not synced are lost", ""
	if c, is := errors.AsType[*vfs.Conflict](err); is {
		message = "changes that were not synced conflict with those of another mount"
		if ino == c.Name.Dir { // the report for the file has the same path
			return
		}
		if c.Name.Dir != 0 {
			path = strings.TrimSuffix(cmp.Or(c.DirPath, f.pathOf(c.Name.Dir)), "/") + "/" + c.Name.Name
		}
		copyName = c.Copy
		if c.StandIn != "" {
			copyName = "/" + c.StandIn + "/" + c.Copy
		}
	}
	if f.losses.add(ino, path, copyName, err) {
		f.recordLosses()
		f.Logger.Error(message, "path", path, "ino", ino, "err", err)
	}
}

// pathOf is the function for vfs.FS.SetPaths.
func (f *handler) pathOf(ino fs.Ino) string {
	path, _ := f.moves.PathOf(ino)
	return path
}

// add reports whether the loss is a new one.
func (l *lossRecord) add(ino fs.Ino, path, copyName string, err error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unknown = err
	now := time.Now()
	if last, ok := l.reported.Get(ino); ok && now.Sub(last) < oneLoss && (copyName == "" || l.all.Copies[path] == copyName) {
		return false
	}
	l.reported.Put(ino, now)
	kept := l.all.Paths[max(0, len(l.all.Paths)+1-lostPathsMax):]
	copies := map[string]string{}
	for _, earlier := range kept {
		copies[earlier] = l.all.Copies[earlier]
	}
	copies[path] = cmp.Or(copyName, copies[path])
	l.all = Losses{Count: l.all.Count + 1, Paths: append(kept[:len(kept):len(kept)], path), Last: now, Copies: copies}
	return true
}

// reportToUnknown returns the last loss, once, to a caller that may ignore it.
func (l *lossRecord) reportToUnknown() (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	err, l.unknown = l.unknown, nil
	return err
}

func (l *lossRecord) get() Losses {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all
}

// Losses returns what the mount has lost so far. The caller must not change the paths.
func (s *Server) Losses() Losses { return s.handler.losses.get() }

// describe returns the line for the status file, if there are losses. The paths may lie in private
// directories, so not every reader gets them.
func (l Losses) describe(withPaths bool) string {
	if l.Count == 0 {
		return ""
	}
	line := LostPrefix + fmt.Sprintf("unsynced changes of %d files and directories, last at %s",
		l.Count, l.Last.Format(time.RFC3339))
	if withPaths {
		line += ": " + l.String()
	}
	return line + "\n"
}

// syncfs replies to SYNCFS, which the kernel sends for sync(2) and syncfs(2) after it has written back
// the pages of shared mappings.
func (f *handler) syncfs(in *fuse.InHeader) fuse.Status {
	return f.Do(OpFsync, nil, in, func(r *protocol.Request) error {
		// sync(2) returns no error, so it must leave a loss for the next caller.
		switch call := procfs.SystemCallOf("/proc", in.Pid); {
		case !call.Known:
			return cmp.Or(f.FS.Commit(r), f.losses.reportToUnknown())
		case call.Number == unix.SYS_SYNC:
			return f.FS.Commit(r)
		}
		return f.FS.Sync(r)
	})
}

// syncAll commits all changes of this mount. It fails if that is not possible, or if changes were
// lost since the last call.
func (s *Server) syncAll(r *protocol.Request) error {
	if s.handler.Can.LateWriteBack() { // syncfs(2) has only queued the WRITEs of mapped pages
		if err := s.fuse.AwaitWriteBack(r); err != nil {
			return err
		}
	}
	return s.cfg.FS.Sync(r)
}

// destroy is called before the reply to DESTROY, for which umount(2) waits if the type is fuseblk.
// It has no way to fail, and the kernel does not say who waits, so a signal cannot end it.
func (s *Server) destroy(in *fuse.InHeader) {
	if !s.leaving.Load() { // Unmount has tried already, within its caller's time limit
		s.handler.Do(OpFsync, nil, in, func(r *protocol.Request) error { return s.cfg.FS.CommitOrGiveUp(r) })
	}
}
