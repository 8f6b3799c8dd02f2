package writeback

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"dfs/fs"
)

// Programs that call fsync at the same time share a flush. See DESIGN.md, "Group commit".

const (
	// busyCalls is how many calls must be in flight before the next ones form a group. So two
	// programs never wait for each other.
	busyCalls = 2
	// crowdCalls is the size of a group whose programs are expected to sync again at once.
	crowdCalls = 8
	// groupWaitMax is the longest that a group waits, because earlier flushes may be stuck.
	groupWaitMax = 20 * time.Millisecond
	// groupedBytesMax is the most unflushed data with which a file joins a group.
	groupedBytesMax = 1 << 20
)

// syncKind says what the flush of a file waits for. Only files of one kind form a group, so that a
// small append waits neither for large files nor for the journal.
type syncKind struct {
	needsBlob    bool
	needsJournal bool
}

// syncGroup is files that are packed together.
type syncGroup struct {
	// inodes lists each file once. If a launch packed a file twice, a write in between would add
	// unsorted segments to its part.
	inodes []*Inode
	calls  int
	began  time.Time
	parts  []*part
	// wake is closed when all flushes of parts have ended, or are slow. So most calls sleep only once.
	wake chan struct{}
}

// syncQueue forms the groups of one kind.
type syncQueue struct {
	f    *flusher
	kind syncKind

	mu       sync.Mutex  // no other lock is taken under it
	inFlight int         // calls whose flush has begun
	next     *syncGroup  // takes further calls; may be nil
	timer    *time.Timer // calls launchIfDue; may be nil
	// After a large group, the next one waits for so many calls, but not beyond a time.
	expected   int
	expectedBy time.Time
}

func newSyncQueues(f *flusher) map[syncKind]*syncQueue {
	queues := map[syncKind]*syncQueue{}
	for _, kind := range []syncKind{{false, false}, {false, true}, {true, false}, {true, true}} {
		queues[kind] = &syncQueue{f: f, kind: kind}
	}
	return queues
}

// Fsync is Flush for fsync(2). If other programs wait for flushes, it may share one with them. Like a
// flush in the background, a shared one may have a part of a write that has not returned yet.
func (n *Inode) Fsync(ctx context.Context) error {
	n.fsyncs.Add(1)
	defer n.fsyncs.Add(-1)
	earlierLoss := n.lastLoss.Load()
	q := n.syncQueue()
	if q == nil {
		return n.Flush(ctx)
	}
	if !q.kind.needsJournal {
		n.w.noteSmallSync(ctx)
	}
	g := q.join(n)
	if g == nil {
		defer q.leave(1)
		return n.Flush(ctx)
	}
	q.launchIfDue()
	select {
	case <-g.wake:
	case <-ctx.Done():
		return fs.Unavailable(ctx.Err())
	}
	own := slices.DeleteFunc(slices.Clone(g.parts), func(p *part) bool { return p.n != n })
	lost, err := n.awaitCommitted(ctx, own)
	// The group has no part for data that was lost while it waited. The descriptor reports that loss
	// to only one of its callers.
	if loss := n.lastLoss.Load(); loss != earlierLoss {
		lost = cmp.Or(lost, *loss)
	}
	return cmp.Or(err, lost)
}

// syncQueue returns nil if the file has no dirty data, or if its flush could delay or fail that of
// other files.
func (n *Inode) syncQueue() *syncQueue {
	w := n.w
	n.mu.Lock()
	dirty := n.dirty.Bytes()
	unflushed, isSmall := dirty, w.isSmall(n.size())
	for _, p := range n.inFlight {
		unflushed += p.segs.Bytes()
	}
	followsBulk := slices.ContainsFunc(n.inFlight, func(p *part) bool { return p.flush.batch == nil && !p.flush.sync })
	n.mu.Unlock()
	if dirty == 0 || followsBulk || unflushed > groupedBytesMax || !w.mayFlushInBulk() ||
		!w.cache.IsAlone(n.ino) || n.HasHadStores() {
		return nil
	}
	return w.syncQueues[syncKind{!isSmall && unflushed > w.inlineSyncMax(), w.cache.Pending(n.ino) != nil}]
}

// join adds a file to the next group. It returns nil if there is no reason to wait. The caller then
// flushes the file itself, and calls leave.
func (q *syncQueue) join(n *Inode) *syncGroup {
	othersWrite := q.f.inodes.dirty.count() > 1
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == nil {
		now := time.Now()
		if expectsMore := othersWrite && now.Before(q.expectedBy); q.inFlight < busyCalls && !expectsMore {
			q.inFlight++
			return nil
		}
		q.next = &syncGroup{began: now, wake: make(chan struct{})}
	}
	if q.next.calls++; !slices.Contains(q.next.inodes, n) {
		q.next.inodes = append(q.next.inodes, n)
	}
	return q.next
}

func (q *syncQueue) leave(calls int) {
	q.countEnded(calls, 0)
	q.launchIfDue()
}

// countEnded is called when the flush of some calls has ended after some time.
func (q *syncQueue) countEnded(calls int, took time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.inFlight -= calls; calls >= crowdCalls {
		q.expected, q.expectedBy = calls, time.Now().Add(min(2*took, groupWaitMax))
		if q.next != nil {
			q.expected += q.next.calls
		}
	}
}

// launchIfDue packs and starts the next group, unless that should wait. It waits for no flush.
func (q *syncQueue) launchIfDue() {
	g := q.takeIfDue()
	if g == nil {
		return
	}
	began := time.Now()
	g.parts = (&packer{f: q.f, sync: true}).launch(g.inodes, takeAll)
	wake := sync.OnceFunc(func() { close(g.wake) })
	await := func() {
		defer time.AfterFunc(groupWaitMax, wake).Stop()
		for _, p := range g.parts {
			<-p.flush.done // each flush ends with the mount
		}
		q.countEnded(g.calls, time.Since(began))
		wake()
		q.launchIfDue()
	}
	if !q.f.tasks.Go(await) {
		q.leave(g.calls)
		wake()
	}
}

// takeIfDue closes the next group and returns it, or else sets the timer for it.
func (q *syncQueue) takeIfDue() *syncGroup {
	q.mu.Lock()
	defer q.mu.Unlock()
	g := q.next
	if g == nil {
		return nil
	}
	wait := groupWaitMax - time.Since(g.began)
	if q.inFlight < busyCalls {
		if wait = min(wait, time.Until(q.expectedBy)); g.calls+q.inFlight >= q.expected {
			wait = 0
		}
	}
	switch {
	case wait <= 0:
		q.next, q.inFlight, q.expectedBy = nil, q.inFlight+g.calls, time.Time{}
		return g
	case q.timer == nil:
		q.timer = time.AfterFunc(wait, q.launchIfDue)
	default:
		q.timer.Reset(wait)
	}
	return nil
}
