package writeback

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/lazycontext"
	"dfs/fs/vfs/client"
)

// A flush that is refused for lack of space keeps its data and tries again. It gives up only if the
// cluster is full, the flush keeps programs from freeing space, and the local disk can take the data.
// See DESIGN.md, "No space".

const (
	// fullAfter is how long a shortage lasts before the cluster counts as full. It is below the
	// default OpTimeout, so that a removal which waits for a flush does not time out.
	fullAfter = 20 * time.Second
	// reclaimWait is added when df begins to show more than usableMin bytes, because df counts
	// garbage as free. A store that was full may refuse blobs as long as it has less.
	reclaimWait = 3 * time.Minute
	usableMin   = 6 * fs.BlobMax
	// A refused flush tries again after spacePauseMax at most, or after spacePoll if a call waits.
	spacePauseMax = 10 * time.Second
	spacePoll     = 250 * time.Millisecond
)

var errFull = fmt.Errorf("the mount keeps the unsynced changes until there is space: %w", fs.ErrNoSpace)

// fullness tracks for how long flushes have been refused for lack of space.
type fullness struct {
	mu        sync.Mutex
	refusedAt time.Time // of the last refusal; zero once a refused flush has been committed
	fullAt    time.Time // from when on the cluster counts as full
	showsFree bool      // df did so when the mount last asked
}

// noteRefusal reports whether the shortage has lasted long enough to call confirm.
func (s *fullness) noteRefusal() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.refusedAt) > fullAfter {
		s.fullAt, s.showsFree = now.Add(fullAfter), false
	}
	s.refusedAt = now
	return now.After(s.fullAt)
}

// confirm reports whether the cluster is full, given what df shows.
func (s *fullness) confirm(freeBytes uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if freeBytes > usableMin && !s.showsFree {
		s.fullAt = time.Now().Add(reclaimWait)
	}
	s.showsFree = freeBytes > usableMin
	return !s.refusedAt.IsZero() && time.Now().After(s.fullAt)
}

func (s *fullness) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusedAt = time.Time{}
}

func (s *fullness) sinceRefusal() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.refusedAt)
}

// judgeRefusal records a refusal for lack of space, and reports whether the cluster is full.
func (c *committer) judgeRefusal(ctx context.Context) (full bool) {
	if !c.fullness.noteRefusal() {
		return false
	}
	df, err := client.Read(ctx, c.client, func(ctx context.Context, m fs.Meta) (fs.Statfs, error) {
		return m.Statfs(ctx, c.client.Root())
	})
	return (err == nil || retryRuleOf(err, deciding) == final) && c.fullness.confirm(df.FreeBytes)
}

// awaitSpace waits until a flush that was refused for lack of space should try again. It returns
// false if the flush must give up instead. A call that began after sentAt gets another try.
func (c *committer) awaitSpace(ctx context.Context, fl *flush, sentAt time.Time, refusal error) (again bool) {
	if c.cfg.IsGateway {
		return false
	}
	c.noteRetry(fl, refusal)
	fl.lackedSpace = true
	full := c.judgeRefusal(ctx)
	isInTheWay := fl.urgentCalls.Load() > 0 || c.journal.hasRemovalBehind(fl)
	if full && (slices.ContainsFunc(fl.parts, (*part).isDeleted) || isInTheWay && c.mayDrop(fl)) {
		return false
	}
	c.pauseForSpace(ctx, fl, sentAt, full)
	return true
}

// awaitQuota is awaitSpace for a flush that exceeds a quota, and cannot be saved.
func (c *committer) awaitQuota(ctx context.Context, fl *flush, sentAt time.Time, refusal error) {
	if !c.dropDeleted(fl, refusal) {
		c.noteRetry(fl, refusal)
		c.pauseForSpace(ctx, fl, sentAt, true)
	}
}

// pauseForSpace waits between two attempts. With isFull, the calls that wait for the flush fail.
func (c *committer) pauseForSpace(ctx context.Context, fl *flush, sentAt time.Time, isFull bool) {
	if isFull {
		fl.foundFullAt.Store(&sentAt)
		c.budget.Give(0) // wakes the writers that wait for memory
	}
	_ = fl.spacePause.SleepOr(ctx, fl.wake) // if ctx has ended, the next attempt fails
}

// canRescue reports whether the local disk can take so many bytes. Otherwise the mount must keep them.
func (s *shared) canRescue(bytes int64) bool { return s.cfg.CanRescue == nil || s.cfg.CanRescue(bytes) }

// giveUp is called when awaitSpace has returned false. It drops the data of deleted files, and the
// flush goes on without it. If there is none, giveUp has the unsynced files saved on the local
// disk, and returns the refusal.
func (c *committer) giveUp(fl *flush, refusal error) error {
	fl.lackedSpace = false // a commit of the rest does not show that there is space
	if c.dropDeleted(fl, refusal) {
		return nil
	}
	c.rescueFlush(fl, refusal)
	return refusal
}

// dropDeleted drops the data of deleted files, and reports whether there is any.
func (c *committer) dropDeleted(fl *flush, refusal error) bool {
	deleted := slices.DeleteFunc(slices.Clone(fl.parts), func(p *part) bool { return !p.isDeleted() })
	for _, p := range deleted {
		fl.failPart(p, refusal)
	}
	if len(deleted) > 0 {
		c.dropNamesOfLostData(fl)
	}
	return len(deleted) > 0
}

// isDeleted reports whether the part's file has neither names nor handles. The part pins that file,
// so the leader cannot free its space.
func (p *part) isDeleted() bool {
	p.n.mu.Lock()
	defer p.n.mu.Unlock()
	return p.n.handles == 0 && p.n.attr.Nlink == 0
}

// hasRemovalBehind reports whether an operation that frees space waits for fl.
func (q *journalFlushes) hasRemovalBehind(fl *flush) bool {
	return slices.ContainsFunc(q.all(), func(later *flush) bool {
		return later.blocker() == fl && slices.ContainsFunc(q.opsOf(later), freesSpace)
	})
}

func freesSpace(op fs.Op) bool {
	// partial: programs do not use the other operations to free space
	switch op := op.(type) {
	case *fs.Unlink, *fs.Rmdir, *fs.RemoveTree, *fs.EmptyTrash:
		return true
	case *fs.Setattr:
		return op.Set&fs.SetSize != 0 && op.Size == 0 // another size may make the file longer
	case *fs.Setxattr:
		return op.Name == fs.XattrEmptyTrash
	}
	return false
}

const urgentKey lazycontext.Key = "urgent"

// Urgent returns the context for a call without which programs cannot free space. If the call waits
// for a flush on a full cluster, the flush gives up. Other calls fail with ErrNoSpace then.
func Urgent(ctx context.Context) context.Context { return context.WithValue(ctx, urgentKey, true) }

// CommitForRead is CommitJournal before a request that reads. It is urgent, because programs must
// find files before they can remove them.
func (f *flusher) CommitForRead(ctx context.Context, inos ...fs.Ino) error {
	return f.CommitJournal(Urgent(ctx), inos...)
}

// CommitUnlessShort is CommitJournal for a request that can do without it. It reports false if the
// journal stays uncommitted because of a shortage.
func (f *flusher) CommitUnlessShort(ctx context.Context, ino fs.Ino) (committed bool, err error) {
	if f.fullness.sinceRefusal() <= fullAfter {
		return f.pendingFlush(ino) == nil, nil
	}
	err = f.CommitJournal(ctx, ino)
	if errors.Is(err, errFull) {
		return false, nil
	}
	return err == nil, err
}

// blocker returns the flush that fl waits for, directly or through others, or else fl.
func (fl *flush) blocker() *flush {
	for next := fl; next != nil; next = fl.waitsFor.Load() {
		fl = next
	}
	return fl
}

// hasFoundFull reports whether fl has found the cluster full after some time.
func (fl *flush) hasFoundFull(after time.Time) bool {
	at := fl.foundFullAt.Load()
	return at != nil && at.After(after)
}

// awaitUnlessFull waits until fl is finished. It returns errFull if an attempt during the call
// finds the cluster full, unless the call is urgent.
func (fl *flush) awaitUnlessFull(ctx context.Context) error {
	var urged *flush
	urge := func(next *flush) {
		if next != nil {
			next.urgentCalls.Add(1)
		}
		if urged != nil {
			urged.urgentCalls.Add(-1)
		}
		urged = next
	}
	defer urge(nil)
	for began := time.Now(); ; {
		select {
		case <-fl.done:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(spacePoll):
		}
		blocker := fl.blocker()
		if ctx.Value(urgentKey) != nil {
			urge(blocker)
		} else if blocker.hasFoundFull(began) {
			return errFull
		}
		broadcast.Notify(blocker.wake)
	}
}

// awaitMemory takes memory for dirty data. It returns errFull if a flush finds the cluster full
// meanwhile.
func (f *flusher) awaitMemory(ctx context.Context, bytes int64) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	began := time.Now()
	isStuck := func(n *Inode) bool {
		return slices.ContainsFunc(n.flushesInFlight(), func(fl *flush) bool { return fl.blocker().hasFoundFull(began) })
	}
	err := f.budget.Take(ctx, bytes, func() {
		f.flushForMemory()
		if f.committer.IsRetrying() && slices.ContainsFunc(f.inodes.dirty.all(), isStuck) {
			cancel(errFull)
		}
	})
	if err != nil {
		return context.Cause(ctx)
	}
	return nil
}
