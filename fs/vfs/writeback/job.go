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
	"dfs/fs/vfs/internal/losses"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/session"
)

var errClosing = fmt.Errorf("the mount was closed before the data could be flushed: %w", fs.ErrClosed)

// job is the unit of a flush: data and operations of several inodes, committed in one transaction
// with at most one blob. A job that touches too many extents takes several transactions in
// sequence, each with its own blob.
//
// Until a data job is started or a journal job is sealed, journal.mu guards needs, packMu guards
// the other fields, and changing the batch takes both journal.mu and the lock of the cache.
// Afterwards the goroutine that runs the job owns it. Other goroutines still read started, sealed
// and openedAt, and Names and Creates of the batch. Its operations need journal.mu, because an earlier
// job may drop some.
type job struct {
	session *session.Session  // nil if the job was packed while there was none
	parts   []*part           // the parts that are neither committed nor refused
	after   []*job            // these must finish before this job is committed
	bytes   int64             // of all parts
	ops     int               // how many operations the parts need at least
	sync    bool              // a program waits for the job
	started bool              // a goroutine runs the job
	parent  trace.SpanContext // the request that started the job, if that is traced
	spanMax uint64            // the longest run that one Write operation may map, bytes; 0: any
	opsMax  int               // how many Write operations fit in one transaction; 0: any number
	done    chan struct{}

	// Only journal jobs have these fields.
	batch    *journal.Batch // the operations, which come before the data
	openedAt time.Time
	sealed   bool
	authors  losses.Authors       // of the operations; guarded by journal.mu
	madeBy   map[fs.Op]losses.Job // the same
	needs    Data                 // must be durable before the operations
	lost     error                // why operations were lost; read it only when done is closed

	// These fields are for shortage.go.
	waitsFor    atomic.Pointer[job]       // the earlier job for which this one is waiting
	foundFullAt atomic.Pointer[time.Time] // of the last attempt that has found the cluster full
	urgentCalls atomic.Int32              // how many wait for the job, or for one behind it
	wake        chan struct{}             // a token ends spacePause
	spacePause  retry.Backoff
	lackedSpace bool
	rescued     bool // Config.Rescue has got its changes; always guarded by packMu

	mu       sync.Mutex
	retryErr error // the last failure after which the job tried again
}

// part is the share of one inode in a job: data, attributes, or both. It is in flight from the
// moment it is packed until it is committed or lost.
type part struct {
	n         *Inode
	job       *job
	authors   losses.Authors // guarded by the inode's mu
	segs      dirty.Segments // immutable
	mtime     fs.Time        // of the last write in segs
	removes   Privileges     // that the commit of segs removes from the file
	set       *fs.Setattr    // attributes set after segs were written, for the same transaction; may be nil
	dirtiedAt time.Time      // of the oldest change in the part
	size      uint64         // of the file when the part was packed
	small     bool           // the data goes into the transaction instead of a blob
	committed uint64         // the offset up to which segs are committed, if the job takes several transactions
	lost      error          // why the data was dropped; guarded by the inode's mu

	unreserved bool // see changes.unreserved
	refused    bool // by the leader
}

func newJob(s *session.Session) *job {
	return &job{session: s, done: make(chan struct{}), wake: make(chan struct{}, 1),
		spacePause: retry.Backoff{Min: 10 * time.Millisecond, Max: spacePauseMax}}
}

// start starts a job, unless it is started already. The job joins the trace of ctx.
func (f *flusher) start(ctx context.Context, j *job) {
	f.packMu.Lock()
	defer f.packMu.Unlock()
	if !j.started {
		j.parent = spans.Parent(ctx)
	}
	f.startLocked(j)
}

// startLocked starts a job and the jobs that must precede it; packMu is held.
func (f *flusher) startLocked(j *job) {
	if j.started {
		return
	}
	j.started = true
	for _, earlier := range j.after {
		f.startLocked(earlier)
	}
	if !f.tasks.Go(func() { f.run(j) }) {
		f.journal.seal(j)
		f.committer.finish(j, errClosing)
	}
}

func (f *flusher) run(j *job) {
	if j.batch != nil {
		f.sealAfterEarlier(j)
		_ = j.awaitEarlier(f.life) // if life has ended, commitAll fails
		f.committer.dropNamesOfLostData(j)
	}
	err := f.committer.commitAll(f.life, j)
	_ = j.awaitEarlier(f.life) // also after a failure, because later jobs wait only for this one
	if f.life.Err() != nil && err != nil {
		err = errClosing
	}
	f.committer.finish(j, err)
}

// awaitEarlier waits for all jobs that must finish before j is committed. j must be started or
// sealed.
func (j *job) awaitEarlier(ctx context.Context) error {
	earlier := slices.Clone(j.after)
	for _, p := range j.needs {
		if p.job != j {
			earlier = append(earlier, p.job)
		}
	}
	return j.waitFor(ctx, earlier)
}

// waitFor is awaitJobs for the goroutine that runs j.
func (j *job) waitFor(ctx context.Context, earlier []*job) error {
	defer j.waitsFor.Store(nil)
	for _, e := range earlier {
		j.waitsFor.Store(e)
		if err := awaitJobs(ctx, []*job{e}); err != nil {
			return err
		}
	}
	return nil
}

func awaitJobs(ctx context.Context, jobs []*job) error {
	for _, j := range jobs {
		select {
		case <-j.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// awaitDone is awaitUnlessFull. If ctx times out first, the error says why j was retried.
func (j *job) awaitDone(ctx context.Context) error {
	err := j.awaitUnlessFull(ctx)
	if err == errFull {
		return err
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		j.mu.Lock()
		defer j.mu.Unlock()
		err = cmp.Or(j.retryErr, err)
	}
	return fs.Unavailable(err)
}
