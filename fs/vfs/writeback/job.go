package writeback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"dfs/fs"
	"dfs/fs/spans"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/session"
)

var errClosing = fmt.Errorf("the mount was closed before the data could be flushed: %w", fs.ErrClosed)

// abortsMax bounds how often a job is built again after an operator has aborted its transaction.
const abortsMax = 8

// job is one flush transaction: data and operations of several inodes, and at most one blob. If it
// touches too many extents for one transaction, it takes several, one after the other, each with a
// blob of its own.
//
// While a job can take more, journal.mu guards needs, and packMu the rest. Its batch is changed
// under both journal.mu and the lock of the cache. That ends when a job with data only is started,
// and when a job of the journal is sealed. Then the job belongs to the goroutine that runs it.
// Others still read started, sealed and born, and Names and Creates of the batch.
type job struct {
	session *session.Session  // nil if the job was packed while there was none
	parts   []*part           // those that are neither committed nor refused
	after   []*job            // these must finish before this job is committed
	bytes   int64             // of all parts
	ops     int               // how many operations the parts need at least
	sync    bool              // a program waits for it
	started bool              // a goroutine runs it
	parent  trace.SpanContext // the request that started the job, if that is traced
	spanMax uint64            // the longest run that one Write operation may map, bytes; 0: any
	opsMax  int               // how many Write operations fit in one transaction; 0: any number
	done    chan struct{}

	// Only jobs of the journal have these.
	batch  *journal.Batch // the operations, which come before the data
	born   time.Time
	sealed bool
	needs  Data  // must be durable before the operations
	lost   error // why operations were lost; read it only when done is closed

	mu    sync.Mutex
	delay error // why the job has not finished yet
}

// part is what a job carries of one inode.
type part struct {
	n      *Inode
	flight *flight
	size   uint64 // of the file when it was packed
	small  bool   // the data goes into the transaction instead of a blob
	// committed says up to which offset the flight's data is committed, if the job takes several
	// transactions.
	committed uint64
}

func newJob(s *session.Session) *job { return &job{session: s, done: make(chan struct{})} }

// journalOps returns the operations of the journal that are neither committed nor dropped.
func (j *job) journalOps() []fs.Op {
	if j.batch == nil {
		return nil
	}
	return j.batch.Ops
}

// start has a job run, as a part of the request that ctx belongs to. It may be called more than
// once.
func (w *Writer) start(ctx context.Context, j *job) {
	w.packMu.Lock()
	defer w.packMu.Unlock()
	if !j.started {
		j.parent = spans.Parent(ctx)
	}
	w.startLocked(j)
}

// startLocked starts a job and those that must come before it; packMu is held.
func (w *Writer) startLocked(j *job) {
	if j.started {
		return
	}
	j.started = true
	for _, earlier := range j.after {
		w.startLocked(earlier)
	}
	if !w.tasks.Go(func() { w.run(j) }) {
		w.journal.seal(j)
		w.finish(j, errClosing)
	}
}

// run runs a job to its end.
func (w *Writer) run(j *job) {
	if j.batch != nil {
		w.sealInTurn(j)
		_ = j.awaitEarlier(w.life) // if life has ended, commitAll fails
		w.dropNamesOfLostData(j)
	}
	err := w.commitAll(w.life, j)
	if w.life.Err() != nil && err != nil {
		err = errClosing
	}
	w.finish(j, err)
}

// commitAll works on a job until nothing of it is left. An error concerns all that is left.
func (w *Writer) commitAll(ctx context.Context, j *job) (err error) {
	if j.session == nil {
		if j.session, err = w.client.AwaitSession(ctx); err != nil {
			return err
		}
	}
	wait := client.Backoff()
	for aborts := 0; len(j.parts)+len(j.journalOps()) > 0; {
		a := w.build(j)
		o, staged := w.send(ctx, j, a)
		switch {
		case errors.Is(o.Err, fs.ErrAborted) && aborts < abortsMax:
			aborts++
			w.log.Warn("a flush was aborted by somebody else; flushing under a new id", "err", o.Err)
		case errors.Is(o.Err, fs.ErrFenced):
			w.client.Fenced(j.session)
			return o.Err
		case !staged && len(j.journalOps()) > 0 && ctx.Err() == nil:
			w.loseBlob(j, a, o.Err)
		case o.Err != nil:
			return o.Err
		case o.Result.Err == fs.CodeOK:
			w.committed(j, a, o.Result)
		case o.Result.Failed < len(a.ops):
			w.refused(j, a, o.Result)
		case o.Result.Err == fs.CodeConflict:
			// A storage node was removed since it voted, or one was added and more votes are
			// needed. The leader will tell soon.
			w.delayed(j, fmt.Errorf("too few votes count, the blob is staged anew: %w", fs.ErrConflict))
			_ = wait.SleepOr(ctx, j.session.Over())
		case o.Result.Err == fs.CodeNoXattr:
			// The leader was to remove capabilities that another client has removed first. It does
			// not try that again.
		default:
			return fmt.Errorf("the flush was refused: %w", fs.FromCode(o.Result.Err))
		}
	}
	return nil
}

// awaitEarlier waits until everything is finished that must come before j, which takes nothing
// more.
func (j *job) awaitEarlier(ctx context.Context) error {
	earlier := slices.Clone(j.after)
	for _, fl := range j.needs {
		if fl.job != j {
			earlier = append(earlier, fl.job)
		}
	}
	return awaitJobs(ctx, earlier)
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

// awaitDone waits until j is finished. If ctx times out first, the error says what has delayed j.
func (j *job) awaitDone(ctx context.Context) error {
	err := awaitJobs(ctx, []*job{j})
	if err != nil && !errors.Is(err, context.Canceled) {
		j.mu.Lock()
		defer j.mu.Unlock()
		err = cmp.Or(j.delay, err)
	}
	return fs.Unavailable(err)
}

// delayed records why j has not finished yet, for those who wait for it.
func (w *Writer) delayed(j *job, cause error) {
	j.mu.Lock()
	level := slog.LevelDebug
	if j.delay == nil { // one warning for each job is enough
		level = slog.LevelWarn
	}
	j.delay = cause
	j.mu.Unlock()
	w.log.Log(w.life, level, "a flush fails and is tried again", "bytes", j.bytes, "err", cause)
}
