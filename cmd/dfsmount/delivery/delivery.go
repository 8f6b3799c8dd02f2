// Package delivery lets a mount deliver the files that earlier mounts have saved on the local disk.
//
// A goroutine looks for rescues of the mount's filesystem. It locks the directory of one user at a
// time, and starts a helper process (helper.go) that applies the files through the mount, with
// package rescue. The helper may be killed at any moment, and the next one goes on. So the mount
// simply kills it when it ends, is upgraded, or loses the cluster.
//
// Caveat: the process that serves the mount must make no system call on it. If it were killed during
// one, it would wait for its own reply.
package delivery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/rescue"
	"dfs/fs"
	"dfs/fs/mounttable"
	"dfs/fs/retry"
	"dfs/fs/vfs"
)

const (
	// scanPeriod is how often the mount looks for rescues. A predecessor that was unmounted during an
	// outage saves its files only a minute later.
	scanPeriod = 20 * time.Second
	// After a failure, the time until the next attempt grows from retryDelayMin to retryDelayMax.
	// An attempt may write much before it fails, so the mount also rests for restFactor times as
	// long, up to restMax.
	retryDelayMin = 2 * time.Second
	retryDelayMax = time.Minute
	restFactor    = 10
	restMax       = 10 * time.Minute
	// attemptLimitFirst bounds the first attempt, so that the files of one user cannot hold up all
	// others. The limit doubles each time that it is reached.
	attemptLimitFirst = 2 * time.Minute
	// watchPeriod is how often the mount checks whether a running helper must end.
	watchPeriod = 200 * time.Millisecond
	// stopMax bounds the wait for a killed helper, which may be in a call that no signal ends.
	stopMax = 2 * time.Second
)

var (
	errReadOnly = errors.New("the mount is read-only")
	errPaused   = errors.New("the mount is unmounted, or its cluster does not answer")
	errNotDue   = errors.New("the next attempt is not due yet")
	errTooSlow  = errors.New("the attempt has taken too long")
)

// FS has the methods of vfs.FS that a Deliverer needs.
type FS interface {
	Cluster() string
	Root() fs.Ino
	ReadOnly() bool
	SinceContact() (since time.Duration, gone bool)
	Rescues() []vfs.Rescue
	NextRescue() <-chan struct{}
	SupersededIn(ctx context.Context, dir string) []fs.Ino
}

// Mount is the mount through which files are delivered.
type Mount struct {
	FS     FS
	Dir    string // the mount point, without symlinks
	Device uint64 // st_dev
}

// Deliverer delivers saved files for one process of a mount.
type Deliverer struct {
	rescueDirs []string
	log        *slog.Logger
	status     status

	// Tests replace these.
	mounts    func() ([]mounttable.Mount, error)
	runHelper func(ctx context.Context, a attempt, report func(rescue.Report)) error
}

// New returns a Deliverer for the files in some values of --rescue-dir.
func New(rescueDirs []string, log *slog.Logger) *Deliverer {
	return &Deliverer{rescueDirs: rescueDirs, log: log, runHelper: runHelper,
		mounts: func() ([]mounttable.Mount, error) { return mounttable.Read(mounttable.Self) }}
}

// Start delivers in the background. stop kills the helper, and waits for it for at most stopMax.
// Afterwards Start may be called again.
func (d *Deliverer) Start(ctx context.Context, m Mount) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		l := &loop{Deliverer: d, Mount: m, skipped: map[string]bool{}, own: map[string]bool{}}
		for ctx.Err() == nil {
			saved := m.FS.NextRescue()
			select {
			case <-time.After(l.round(ctx)):
			case <-saved:
			case <-ctx.Done():
			}
		}
	}()
	return func() {
		cancel()
		select {
		case <-done:
		case <-time.After(stopMax):
		}
	}
}

// loop is the state of the goroutine that Start starts.
type loop struct {
	*Deliverer
	Mount
	tasks   []*task
	skipped map[string]bool // the directories that the log has named as not delivered
	own     map[string]bool // the names of the rescues that this mount has made, and leaves alone
}

// task is the directory of one user that is not delivered yet.
type task struct {
	path    string
	rescue  *rescue.Rescue // open during a round
	uid     uint32
	due     time.Time
	backoff retry.Backoff
	limit   time.Duration // of an attempt
	problem error         // of the last attempt that has failed
	isDone  bool
}

// round makes all attempts that are due. It returns the time until the next round.
func (l *loop) round(ctx context.Context) (wait time.Duration) {
	rescues := l.find()
	l.updateTasks(rescues)
	for _, t := range l.tasks {
		if began := time.Now(); ctx.Err() == nil {
			err := l.deliver(ctx, t)
			l.note(t, err, time.Since(began))
		}
	}
	for _, r := range rescues {
		if err := errors.Join(r.RemoveIfEmpty(), r.Close()); err != nil {
			l.skip(r.Path, fmt.Errorf("remove the directory: %w", err))
		}
	}
	l.tasks = slices.DeleteFunc(l.tasks, func(t *task) bool { return t.isDone })
	l.status.setTasks(l.tasks)
	wait = scanPeriod
	for _, t := range l.tasks {
		wait = min(wait, time.Until(t.due))
	}
	return wait
}

// find returns the rescues to deliver, the newest first: the newest copy of a file gets its name.
//
// It leaves out those of this mount, unless only room was lacking. The cluster would refuse them
// again.
func (l *loop) find() (found []*rescue.Rescue) {
	for _, dir := range l.rescueDirs {
		if vfs.CheckRescueDir(dir, l.Dir) == nil { // a default may be in a dfs mount
			found = append(found, rescue.Find(dir, vfs.Identity{Cluster: l.FS.Cluster(), Ino: l.FS.Root()}, l.skip)...)
		}
	}
	isSaving := false // then any of them may be this mount's
	for _, r := range l.FS.Rescues() {
		l.own[filepath.Base(r.Dir)] = !r.LacksRoom
		isSaving = isSaving || !r.Done
	}
	found = slices.DeleteFunc(found, func(r *rescue.Rescue) bool {
		if !isSaving && !l.own[filepath.Base(r.Path)] {
			return false
		}
		_ = r.Close() // nothing is written
		return true
	})
	slices.SortFunc(found, func(a, b *rescue.Rescue) int { return strings.Compare(filepath.Base(b.Path), filepath.Base(a.Path)) })
	return found
}

func (l *loop) skip(dir string, why error) {
	if !l.skipped[dir] {
		l.log.Warn("the mount leaves saved files alone; see dfs rescue", "dir", dir, "err", why)
	}
	l.skipped[dir] = true
}

// updateTasks makes a task for each user in the rescues. Root comes first in each, because it can
// give lost directories their owners.
func (l *loop) updateTasks(rescues []*rescue.Rescue) {
	known := map[string]*task{}
	for _, t := range l.tasks {
		known[t.path] = t
	}
	l.tasks = nil
	for _, r := range rescues {
		for _, uid := range r.Users {
			path := fmt.Sprint(r.Path, "/", uid)
			t := known[path]
			if t == nil {
				t = &task{path: path, uid: uid, limit: attemptLimitFirst}
				t.backoff = retry.Backoff{Min: retryDelayMin, Max: retryDelayMax}
			}
			t.rescue = r
			l.tasks = append(l.tasks, t)
		}
	}
}

// deliver makes one attempt. It returns nil if the mount has nothing more to do for the task.
func (l *loop) deliver(ctx context.Context, t *task) error {
	dir, err := t.rescue.Lock(t.uid)
	if errors.Is(err, os.ErrNotExist) { // another mount was faster
		return nil
	}
	if err != nil {
		return err
	}
	defer dir.Close()
	if dir.IsApplied() || t.rescue.RemoveEmptied(t.uid, dir) {
		return nil
	}
	if time.Now().Before(t.due) {
		return errNotDue
	}
	if err := l.checkMount(); err != nil {
		return err
	}
	if err := t.rescue.HandOver(t.uid, dir); err != nil {
		return fmt.Errorf("give the files to user %d: %w", t.uid, err)
	}
	l.status.setTasks(l.tasks)
	if err := l.runWatched(ctx, t, dir); err != nil {
		return err
	}
	if !t.rescue.RemoveEmptied(t.uid, dir) {
		return errors.New("all saved files are delivered, but the directory has other files")
	}
	l.log.Info("all saved files of a user are delivered, and their directory is removed", "dir", t.path)
	return nil
}

// runWatched runs a helper for as long as the mount can be used. After an unmount, the helper would
// keep the filesystem alive. During an outage, it would keep the lock.
func (l *loop) runWatched(ctx context.Context, t *task, dir rescue.UserDir) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ended := make(chan error, 1)
	go func() {
		a := attempt{l.Dir, t.rescue, dir, l.FS.SupersededIn(ctx, t.rescue.Path)}
		ended <- l.runHelper(ctx, a, func(r rescue.Report) { l.report(t, r) })
	}()
	watch, limit := time.NewTicker(watchPeriod), time.After(t.limit)
	defer watch.Stop()
	for {
		select {
		case <-watch.C:
			if err := l.checkMount(); err != nil {
				cancel(err)
			}
		case <-limit:
			t.limit *= 2
			cancel(errTooSlow)
		case err := <-ended:
			if err != nil && ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return err
		}
	}
}

// checkMount returns nil if files can be written through the mount point now.
func (l *loop) checkMount() error {
	mounts, err := l.mounts()
	if err != nil {
		return err
	}
	var top mounttable.Mount
	for _, m := range mounts {
		if m.Mountpoint == l.Dir {
			top = m
		}
	}
	_, isGone := l.FS.SinceContact()
	switch {
	case unix.Mkdev(uint32(top.Major), uint32(top.Minor)) != l.Device || isGone:
		return errPaused
	case l.FS.ReadOnly() || slices.Contains(strings.Split(top.Options, ","), "ro"):
		return errReadOnly
	}
	return nil
}

// note takes the result of an attempt. It logs a problem only when that is new.
func (l *loop) note(t *task, err error, took time.Duration) {
	switch {
	case err == nil:
		t.isDone = true
	case time.Now().Before(t.due), errors.Is(err, errNotDue):
	case errors.Is(err, rescue.ErrInUse), errors.Is(err, errPaused), errors.Is(err, context.Canceled):
		t.due = time.Now().Add(retryDelayMin)
	default:
		if t.problem == nil || t.problem.Error() != err.Error() {
			l.log.Error("cannot deliver all saved files; they stay on the local disk, and the mount tries again",
				"dir", t.path, "err", err)
		}
		t.problem, t.due = err, time.Now().Add(max(t.backoff.Next(), min(restFactor*took, restMax)))
	}
}

func (l *loop) report(t *task, r rescue.Report) {
	switch {
	case r.Note != "":
		l.log.Warn("saved files need attention", "dir", t.path, "note", r.Note)
		return
	case r.To == "":
		l.log.Info("a saved file is not delivered, because it has been stored or removed since", "path", "/"+r.Path,
			"from", t.path)
		return
	case r.To == r.Path:
		l.log.Info("delivered a saved file", "path", "/"+r.Path, "from", t.path)
	default:
		l.log.Warn("delivered a saved file beside its name", "path", "/"+r.Path, "as", "/"+r.To, "because", r.Obstacle,
			"from", t.path)
	}
	l.status.count(r)
}
