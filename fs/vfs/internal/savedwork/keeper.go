// Package savedwork looks after the saved logs on a mount's local disk: it begins them, finds those of
// earlier mounts, has them delivered, and removes them. See ../../redo/DESIGN.md, "Saved work".
//
// Each log lies in the directory of a rescue, beside the copies for people. A mount holds that
// directory from when it finds the log, so one mount at a time writes to it.
//
// Caveat: a rescue without a log is left to "dfs rescue". That includes all of dfs 0.5.0 and older.
package savedwork

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/retry"
	"dfs/fs/vfs/internal/rescuedir"
	"dfs/fs/vfs/redo"
	"dfs/fs/vfs/savedlog"
)

// Mount is what a Keeper needs of its mount.
type Mount interface {
	// Latest returns the session that the mount has opened last.
	Latest() fs.Session
	ReadOnly() bool
	SinceContact() (since time.Duration, gone bool)
}

// Config is what a Keeper needs.
type Config struct {
	Mount Mount
	Dirs  []string // as in rescuedir.Job
	Path  string   // the mount point
	// Deliver makes one attempt, and records its progress in the log. It returns nil if the cluster
	// has refused nothing.
	Deliver func(context.Context, *savedlog.Log) error
	Logger  *slog.Logger
}

// Keeper has the saved logs of one mount. Its methods may be called from any goroutine.
type Keeper struct {
	cfg     Config
	wake    chan struct{}
	skipped map[string]bool        // the directories that are left alone; only Run uses it
	held    atomic.Pointer[[]*Job] // the oldest first; a stored slice never changes
	status  atomic.Pointer[Status]

	mu     sync.Mutex // is held to change held
	newest *Job       // that Begin has returned; may be nil
	opened map[fs.Ino]bool
}

// Job is one rescue with a log.
type Job struct {
	// open creates the directory and the log of a job from Begin, once.
	open     func() error
	dir      *rescuedir.Held
	log      *savedlog.Log
	isSaving atomic.Bool // its copies are being written
	hasNews  atomic.Bool // the log has work that is not durable
	// lacksRoom says that the cluster or a quota has refused the work, when that was last sent.
	lacksRoom atomic.Bool

	// Only Run uses these.
	due     time.Time
	backoff retry.Backoff
	limit   time.Duration // of an attempt
	problem error         // of the last attempt
}

// New returns a Keeper that holds nothing. Close must follow.
func New(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg, wake: make(chan struct{}, 1), skipped: map[string]bool{}, opened: map[fs.Ino]bool{}}
	k.held.Store(new([]*Job))
	k.status.Store(new(Status))
	return k
}

func (k *Keeper) jobs() []*Job { return *k.held.Load() }

// Begin gives a rescue a log, which takes all work from now on. It does not block. The caller saves the
// copies between Prepare and Saved.
func (k *Keeper) Begin(rescue *rescuedir.Job) *Job {
	j := newJob()
	first := &savedlog.Record{Origin: savedlog.Origin{Session: k.cfg.Mount.Latest(), Time: fs.TimeOf(rescue.Time)}}
	if errors.Is(rescue.Cause, redo.ErrFatal) {
		first.Deaths = 1
	}
	j.isSaving.Store(true)
	j.lacksRoom.Store(fs.LacksRoom(rescue.Cause))
	j.due = time.Now().Add(retryDelayMin) // the flush that gives up has yet to add its work
	j.open = sync.OnceValue(func() error {
		path, err := rescue.Dir()
		if err == nil {
			j.dir, err = holdNew(path)
		}
		if err != nil {
			return err
		}
		j.log, err = savedlog.Create(j.dir.Root, first)
		if err != nil {
			return errors.Join(err, j.dir.Close())
		}
		k.add(j)
		return nil
	})
	k.mu.Lock()
	defer k.mu.Unlock()
	k.newest = j
	return j
}

// holdNew is rescuedir.Hold for a new directory. Another mount may be looking for a log in it.
func holdNew(path string) (dir *rescuedir.Held, err error) {
	for range 100 {
		dir, err = rescuedir.Hold(path)
		if !errors.Is(err, fs.ErrBusy) {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	return dir, err
}

// Prepare creates the directory and the log.
func (j *Job) Prepare() error { return j.open() }

// Saved is called when the copies of a job from Begin are written. It makes the log durable, too.
func (k *Keeper) Saved(j *Job) error {
	defer broadcast.Notify(k.wake)
	defer j.isSaving.Store(false)
	if err := j.open(); err != nil {
		return err
	}
	return j.log.Sync()
}

// Keep adds work to the log of the last Begin. The error is fs.ErrClosed if there is none, or if that
// is delivered.
func (k *Keeper) Keep(work savedlog.Work) error {
	k.mu.Lock()
	j := k.newest
	k.mu.Unlock()
	if j == nil {
		return fs.ErrClosed
	}
	if err := j.open(); err != nil {
		return err
	}
	for i, b := range work.Bases { // a file lacks no data that a log has, because that is delivered first
		work.Bases[i].LacksData = b.LacksData && !k.Has(b.Ino)
	}
	err := j.log.Append(&savedlog.Record{Work: work})
	if err != nil && !errors.Is(err, fs.ErrClosed) {
		return errors.Join(err, j.dir.KeepCopies())
	}
	j.hasNews.Store(true)
	broadcast.Notify(k.wake)
	return err
}

// Has reports whether a log has work on a file, or the creation of a directory.
func (k *Keeper) Has(ino fs.Ino) bool {
	return slices.ContainsFunc(k.jobs(), func(j *Job) bool { return j.log.Has(ino) })
}

// NoteOpened is called when a program opens a file for reading; see NoteRemoved.
func (k *Keeper) NoteOpened(ino fs.Ino) {
	if k.Has(ino) {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.opened[ino] = true
	}
}

// NoteRemoved drops the work on a removed file that waits for room, because the user probably wants to
// make room. The work stays if it gives the file another name, or if a program has read the file
// without that work, as mv does. It then arrives as a conflict copy.
func (k *Keeper) NoteRemoved(ino fs.Ino) {
	for _, j := range k.jobs() {
		if j.lacksRoom.Load() && j.log.Has(ino) && !j.log.GivesName(ino) && !k.wasOpened(ino) {
			_ = j.log.Append(&savedlog.Record{Removed: ino}) // otherwise it arrives as a conflict copy
			k.cfg.Logger.Info("the saved work on a removed file is dropped", "ino", ino, "dir", j.dir.Name())
		}
	}
}

func (k *Keeper) wasOpened(ino fs.Ino) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.opened[ino]
}

func (k *Keeper) add(j *Job) {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := append(slices.Clone(k.jobs()), j)
	slices.SortStableFunc(all, func(a, b *Job) int { return a.log.Origin().Compare(b.log.Origin()) })
	k.held.Store(&all)
}

// release closes a job, and leaves its directory as it is. It may be repeated.
func (k *Keeper) release(j *Job) error {
	k.mu.Lock()
	isHeld := slices.Contains(k.jobs(), j)
	rest := slices.DeleteFunc(slices.Clone(k.jobs()), func(other *Job) bool { return other == j })
	k.held.Store(&rest)
	if len(rest) == 0 {
		clear(k.opened)
	}
	k.mu.Unlock()
	if !isHeld {
		return nil
	}
	return errors.Join(j.log.Close(), j.dir.Close())
}

// Close makes all logs durable, and leaves them to other mounts. Run and the rescues have ended. If
// the mount has ended, too, it names its sessions. The delivery then closes them, so that nobody waits
// for their locks.
func (k *Keeper) Close(ended ...fs.Session) {
	for _, j := range k.jobs() {
		var err error
		if j == k.newest && len(ended) > 0 {
			err = j.log.Append(&savedlog.Record{Ended: ended})
		}
		if err = errors.Join(err, k.release(j)); err != nil {
			k.cfg.Logger.Error("cannot finish the saved work on the local disk", "dir", j.dir.Name(), "err", err)
		}
	}
}
