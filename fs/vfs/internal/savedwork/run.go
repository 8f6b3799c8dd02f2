package savedwork

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs/internal/rescuedir"
	"dfs/fs/vfs/redo"
	"dfs/fs/vfs/savedlog"
)

const (
	// scanPeriod is how often the mount looks for logs. A predecessor that was unmounted during an
	// outage saves its work only a minute later.
	scanPeriod = 20 * time.Second
	// After a failure, the time until the next attempt grows from retryDelayMin to retryDelayMax.
	// An attempt may send much before it fails, so the mount also rests for restFactor times as
	// long, up to restMax.
	retryDelayMin = 2 * time.Second
	retryDelayMax = time.Minute
	restFactor    = 10
	restMax       = 10 * time.Minute
	// attemptLimitFirst bounds the first attempt, so that one log cannot hold up all others. The limit
	// doubles each time that it is reached.
	attemptLimitFirst = 2 * time.Minute
	// watchPeriod is how often an attempt checks whether the cluster still answers.
	watchPeriod = 200 * time.Millisecond
)

var (
	errReadOnly = errors.New("the mount is read-only")
	errPaused   = errors.New("the delivery must wait")
	errTooSlow  = errors.New("the attempt has taken too long")
	errBehind   = errors.New("earlier saved work on the same files is not delivered")
	errManual   = errors.New("it has only copies, and no log")
	errPartial  = errors.New("its log is delivered, but had no room for all that the copies have")
	errApplied  = errors.New(`"dfs rescue apply" has put its files back`)
)

// Status names the directories of the logs that are not delivered. Their names contain no names of
// files, so every user may see them.
type Status struct {
	Waiting, Failed []string
	IsReadOnly      bool // that is why they have failed
}

// Status returns the status after the last attempt.
func (k *Keeper) Status() Status { return *k.status.Load() }

func newJob() *Job {
	return &Job{backoff: retry.Backoff{Min: retryDelayMin, Max: retryDelayMax}, limit: attemptLimitFirst}
}

// Run delivers logs until ctx ends. It calls idle each time that it has tried all which are due. One
// goroutine may run it at a time.
func (k *Keeper) Run(ctx context.Context, idle func()) {
	for ctx.Err() == nil {
		wait := k.round(ctx)
		idle()
		select {
		case <-time.After(wait):
		case <-k.wake:
		case <-ctx.Done():
		}
	}
}

// round makes the attempts that are due. It returns the time until the next round.
func (k *Keeper) round(ctx context.Context) (wait time.Duration) {
	k.find()
	for _, j := range k.jobs() {
		if j.hasNews.Swap(false) {
			_ = j.log.Sync() // Close tries again, and reports an error
		}
	}
	for _, j := range k.jobs() {
		if began := time.Now(); ctx.Err() == nil && !j.isSaving.Load() && !began.Before(j.due) {
			k.publishStatus()
			k.note(j, k.attempt(ctx, j), time.Since(began))
		}
	}
	k.publishStatus()
	wait = scanPeriod
	for _, j := range k.jobs() {
		switch {
		case j.isSaving.Load():
		case j.problem == errReadOnly: // a writable mount may deliver it
			_ = k.release(j) // this mount has written nothing
		default:
			wait = min(wait, time.Until(j.due))
		}
	}
	return wait
}

// find holds the logs of the mount's filesystem that no mount holds yet.
func (k *Keeper) find() {
	for _, top := range k.cfg.Dirs {
		paths, err := rescuedir.List(top, k.cfg.Path)
		k.skip(top, err)
		for _, path := range paths {
			if !k.skipped[path] {
				k.skip(path, k.hold(path))
			}
		}
	}
}

// skip logs once that a directory is left alone, unless the cause passes.
func (k *Keeper) skip(path string, cause error) {
	if cause == nil || errors.Is(cause, fs.ErrBusy) || errors.Is(cause, os.ErrNotExist) || k.skipped[path] {
		return
	}
	k.cfg.Logger.Warn("the mount leaves saved files alone; see dfs rescue", "dir", path, "err", cause)
	k.skipped[path] = true
}

func (k *Keeper) hold(path string) (err error) {
	j := newJob()
	if j.dir, err = rescuedir.Hold(path); err != nil {
		return err
	}
	if j.log, err = savedlog.Open(j.dir.Root); err != nil {
		if errors.Is(err, os.ErrNotExist) && j.dir.HasCopies() {
			err = errManual
		}
		return errors.Join(err, j.dir.Close())
	}
	theirs, ours := j.log.Origin().Session, k.cfg.Mount.Latest()
	switch {
	case theirs.Cluster != ours.Cluster || max(theirs.Root, fs.RootIno) != max(ours.Root, fs.RootIno):
		k.skipped[path] = true // a mount of that filesystem deals with it
	case theirs.Squash != ours.Squash:
		err = errors.New("a mount with a certificate for other users has saved them")
	case !j.log.HasHadWork() && j.dir.HasCopies(): // its mount has died before it wrote the log
		err = errManual
	default:
		if j.log.Deaths() > 0 { // the mount finishes its start first, because this work may kill it
			j.due = time.Now().Add(retryDelayMin)
		}
		k.add(j)
		return nil
	}
	return errors.Join(err, j.log.Close(), j.dir.Close())
}

// attempt returns nil if the log is delivered, and its directory removed.
func (k *Keeper) attempt(ctx context.Context, j *Job) error {
	if _, err := j.dir.Stat(savedlog.Name); err != nil { // a user has discarded it
		return errors.Join(err, k.release(j))
	}
	users, err := j.dir.LockUsers()
	if err != nil {
		return err
	}
	defer users.Unlock()
	if users.AreApplied {
		k.skip(j.dir.Name(), errApplied)
		return k.release(j)
	}
	entries := j.log.Len()
	if entries > 0 {
		err := k.deliver(ctx, j)
		if errors.Is(err, fs.ErrWrongCluster) { // later attempts could not tell, because each opens a session
			k.skip(j.dir.Name(), errors.Join(err, j.dir.Rename(savedlog.Name, savedlog.Name+".refused")))
			return k.release(j)
		}
		if err != nil {
			return err
		}
	}
	if !j.log.CloseIfEmpty() { // the mount has added work meanwhile
		return errPaused
	}
	if j.dir.KeepsCopies() {
		k.skip(j.dir.Name(), errors.Join(errPartial, j.dir.Remove(savedlog.Name)))
		return k.release(j)
	}
	k.cfg.Logger.Info("saved work is delivered, and its directory is removed", "dir", j.dir.Name(), "changes", entries)
	k.skip(j.dir.Name(), users.RemoveJob())
	return k.release(j)
}

func (k *Keeper) deliver(ctx context.Context, j *Job) error {
	switch earlier := k.jobs()[:max(0, slices.Index(k.jobs(), j))]; {
	case k.cfg.Mount.ReadOnly():
		return errReadOnly
	case k.isAway():
		return errPaused
	case j.log.Deaths() > redo.DeathsMax:
		return redo.ErrFatal
	case slices.ContainsFunc(earlier, func(e *Job) bool { return slices.ContainsFunc(e.log.Inodes(), j.log.Has) }):
		return errBehind
	}
	deaths := 1
	if j.log.Append(&savedlog.Record{Deaths: deaths}) != nil { // the local disk may be full
		deaths = 0
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := time.AfterFunc(j.limit, func() { cancel(errTooSlow) })
	go retry.Every(ctx, watchPeriod, func() {
		if k.isAway() {
			cancel(errPaused)
		}
	})
	err := k.cfg.Deliver(ctx, j.log)
	if !limit.Stop() {
		j.limit *= 2
	}
	_ = j.log.Append(&savedlog.Record{Deaths: -deaths}) // not deferred: a panic counts as a death
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (k *Keeper) isAway() bool {
	_, gone := k.cfg.Mount.SinceContact()
	return gone
}

// note takes the result of an attempt. It logs a problem only when that is new.
func (k *Keeper) note(j *Job, err error, took time.Duration) {
	switch {
	case err == nil || !slices.Contains(k.jobs(), j):
	case err == errPaused, errors.Is(err, fs.ErrBusy), errors.Is(err, context.Canceled):
		j.due = time.Now().Add(retryDelayMin)
	case err == errReadOnly: // the job is released, so only the status remembers it
		j.problem = err
	default:
		if fmt.Sprint(j.problem) != err.Error() {
			k.cfg.Logger.Error("cannot deliver all saved work; it stays on the local disk, and the mount tries again",
				"dir", j.dir.Name(), "err", err)
		}
		j.lacksRoom.Store(fs.LacksRoom(err))
		j.problem, j.due = err, time.Now().Add(max(j.backoff.Next(), min(restFactor*took, restMax)))
	}
}

func (k *Keeper) publishStatus() {
	var s Status
	for _, j := range k.jobs() {
		if j.problem == nil {
			s.Waiting = append(s.Waiting, j.dir.Name())
		} else {
			s.Failed, s.IsReadOnly = append(s.Failed, j.dir.Name()), j.problem == errReadOnly
		}
	}
	k.status.Store(&s)
}
