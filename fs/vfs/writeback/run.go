package writeback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/spans"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/redo"
	"dfs/fs/vfs/session"
)

var errClosing = fmt.Errorf("the mount was closed before the data could be flushed: %w", fs.ErrClosed)

// flush is data and operations of several inodes, committed in one transaction
// with at most one blob. A flush that touches too many extents takes several transactions in
// sequence, each with its own blob.
//
// Until a data flush is started or a journal flush is sealed, journal.mu guards needs, packMu
// guards the other fields, and changing the batch takes both journal.mu and the lock of the cache.
// Afterwards the goroutine that runs the flush owns it. Other goroutines still read started, sealed
// and openedAt, and Names and Creates of the batch. Its operations need journal.mu, because an
// earlier flush may drop some.
type flush struct {
	session *session.Session  // nil if the flush was packed while there was none
	parts   []*part           // the parts that are neither committed nor refused
	after   []*flush          // these must finish before this flush is committed
	bytes   int64             // of all parts
	ops     int               // how many operations the parts need at least
	storage storage           // where the data goes
	sync    bool              // a program waits for the flush
	started bool              // a goroutine runs the flush
	parent  trace.SpanContext // the request that started the flush, if that is traced
	spanMax uint64            // the longest run that one Write operation may map, bytes; 0: any
	opsMax  int               // how many Write operations fit in one transaction; 0: any number
	done    chan struct{}

	// Only journal flushes have these fields.
	batch    *journal.Batch // the operations, which come before the data
	openedAt time.Time
	sealed   bool
	jobs     []session.Job   // that have made the operations; guarded by journal.mu
	madeBy   map[fs.Op]maker // the same
	needs    Data            // must be durable before the operations
	lost     error           // why operations were lost; read it only when done is closed

	// These fields are for nospace.go.
	waitsFor    atomic.Pointer[flush]     // the earlier flush for which this one is waiting
	foundFullAt atomic.Pointer[time.Time] // of the last attempt that has found the cluster full
	urgentCalls atomic.Int32              // how many wait for the flush, or for one behind it
	wake        chan struct{}             // a token ends spacePause, or the wait in commitPaced
	spacePause  retry.Backoff
	lackedSpace bool
	rescued     bool // Config.Rescue has got its changes; always guarded by packMu

	mu       sync.Mutex
	retryErr error // the last failure after which the flush tried again
}

// part is the share of one inode in a flush: data, attributes, or both. It is in flight from the
// moment it is packed until it is committed or lost.
type part struct {
	n         *Inode
	flush     *flush
	segs      dirty.Segments // immutable
	entries   []*redo.Entry  // that its commit makes unnecessary; also those of the parts that were packed with it
	mtime     fs.Time        // of the last write in segs
	removes   Privileges     // that the commit of segs removes from the file
	set       *fs.Setattr    // attributes set after segs were written, for the same transaction; may be nil
	rightsBy  fs.Actor       // has set the mode and the owner in set
	dirtiedAt time.Time      // of the oldest change in the part
	size      uint64         // of the file when the part was packed
	small     bool           // the data goes into the transaction instead of a blob
	committed uint64         // the offset up to which segs are committed, if the flush takes several transactions
	lost      error          // why the data was dropped; guarded by the inode's mu

	unreserved bool // see changes.unreserved
	refused    bool // by the leader
}

func newFlush(s *session.Session) *flush {
	return &flush{session: s, done: make(chan struct{}), wake: make(chan struct{}, 1),
		spacePause: retry.Backoff{Min: 10 * time.Millisecond, Max: spacePauseMax}}
}

// start starts a flush, unless it is started already. The flush joins the trace of ctx.
func (f *flusher) start(ctx context.Context, fl *flush) {
	f.packMu.Lock()
	defer f.packMu.Unlock()
	if !fl.started {
		fl.parent = spans.Parent(ctx)
	}
	f.startLocked(fl)
}

// startLocked starts a flush and the flushes that must precede it; packMu is held.
func (f *flusher) startLocked(fl *flush) {
	if fl.started {
		return
	}
	fl.started = true
	for _, earlier := range fl.after {
		f.startLocked(earlier)
	}
	if !f.tasks.Go(func() { f.run(fl) }) {
		f.journal.seal(fl)
		f.committer.finish(fl, errClosing)
	}
}

func (f *flusher) run(fl *flush) {
	if fl.batch != nil {
		f.sealAfterEarlier(fl)
		_ = fl.awaitEarlier(f.life) // if life has ended, commitFlush fails
		f.committer.dropNamesOfLostData(fl)
	}
	err := f.committer.commitPaced(f.life, fl)
	_ = fl.awaitEarlier(f.life) // also after a failure, because later flushes wait only for this one
	if f.life.Err() != nil && err != nil {
		err = errClosing
	}
	f.committer.finish(fl, err)
}

// awaitEarlier waits for all flushes that must finish before fl is committed. fl must be started or
// sealed.
func (fl *flush) awaitEarlier(ctx context.Context) error {
	earlier := slices.Clone(fl.after)
	for _, p := range fl.needs {
		if p.flush != fl {
			earlier = append(earlier, p.flush)
		}
	}
	return fl.waitFor(ctx, earlier)
}

// waitFor is awaitFlushes for the goroutine that runs fl.
func (fl *flush) waitFor(ctx context.Context, earlier []*flush) error {
	defer fl.waitsFor.Store(nil)
	for _, e := range earlier {
		fl.waitsFor.Store(e)
		if err := awaitFlushes(ctx, []*flush{e}); err != nil {
			return err
		}
	}
	return nil
}

func awaitFlushes(ctx context.Context, flushes []*flush) error {
	for _, fl := range flushes {
		select {
		case <-fl.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// awaitDone is awaitUnlessFull. If ctx times out first, the error says why fl was retried.
func (fl *flush) awaitDone(ctx context.Context) error {
	err := fl.awaitUnlessFull(ctx)
	if err == errFull {
		return err
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		fl.mu.Lock()
		defer fl.mu.Unlock()
		err = cmp.Or(fl.retryErr, err)
	}
	return fs.Unavailable(err)
}
