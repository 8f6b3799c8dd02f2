package vfs

import (
	"context"
	"sync/atomic"
	"time"

	"dfs/fs/retry"
)

const (
	// outagePoll is how often a hard mount checks whether it waits for the cluster.
	outagePoll = 500 * time.Millisecond
	// outageMin is for how long reads or flushes must fail before that counts as an outage. An
	// outage is over when nothing has failed for outageQuiet: the nodes come back one by one.
	outageMin   = 3 * time.Second
	outageQuiet = time.Second
)

// Outage is a time in which a hard mount waits for the cluster.
type Outage struct {
	Since time.Time
	Cause string // for people
}

// outageWatch knows whether a hard mount waits for the cluster.
type outageWatch struct {
	reads   atomic.Int32 // that wait for storage nodes
	current atomic.Pointer[Outage]
}

// IsHard returns Config.Hard.
func (f *FS) IsHard() bool { return f.cfg.Hard }

// Outage returns the present outage of a hard mount, and false if there is none.
func (f *FS) Outage() (Outage, bool) {
	if o := f.outage.current.Load(); o != nil {
		return *o, true
	}
	return Outage{}, false
}

// watchOutage logs the beginning and the end of each outage of a hard mount, until ctx ends.
func (f *FS) watchOutage(ctx context.Context) {
	if !f.cfg.Hard {
		return
	}
	var began, last time.Time // of the failures; began is zero while all is well
	retry.Every(ctx, outagePoll, func() {
		if f.client.Refused() { // calls fail at once, and the log says why
			return
		}
		cause, lasted := f.outageCause()
		if cause == "" {
			if time.Since(last) >= outageQuiet {
				if f.outage.current.Swap(nil) != nil {
					f.cfg.Logger.Warn("cluster OK", "after", last.Sub(began).Round(time.Second))
				}
				began = time.Time{}
			}
			return
		}
		if last = time.Now(); began.IsZero() {
			began = last.Add(-lasted)
		}
		if last.Sub(began) >= outageMin && f.outage.current.Swap(&Outage{began, cause}) == nil {
			f.cfg.Logger.Warn("cluster not responding, still trying", "cause", cause)
		}
	})
}

// outageCause says what the mount waits for, and for how long it has done so at least. It returns
// "" if it waits for nothing.
func (f *FS) outageCause() (cause string, lasted time.Duration) {
	switch since, gone := f.client.SinceContact(); {
	case gone:
		return "no leader replies", since
	case f.outage.reads.Load() > 0:
		return "the storage nodes that have some data do not reply", 0
	case f.writer.IsRetrying():
		return "written data cannot be stored", 0
	}
	return "", 0
}

// CommitOrGiveUp is Commit for a caller that cannot be cancelled. It gives up after an outage of
// Config.OpTimeout, also on a hard mount.
func (f *FS) CommitOrGiveUp(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	f.tasks.Go(func() {
		retry.Every(ctx, outagePoll, func() {
			if o, is := f.Outage(); is && time.Since(o.Since) >= f.cfg.softTimeout {
				cancel()
			}
		})
	})
	defer context.AfterFunc(f.tasks.Context(), cancel)()
	return f.Commit(ctx)
}
