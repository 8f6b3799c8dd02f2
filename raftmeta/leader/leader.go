package leader

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/internal/refusal"
	"dfs/raftmeta/internal/votewatch"
	"dfs/raftmeta/leader/internal/flushes"
	"dfs/raftmeta/leader/internal/freeing"
	"dfs/raftmeta/leader/internal/trash"
	"dfs/raftmeta/leader/internal/turns"
	"dfs/raftmeta/reservations"
	"dfs/raftmeta/state"
)

// Config has the leader's clocks. All durations but Expiry are required.
type Config struct {
	Operation     time.Duration // deadline of every operation that needs a majority
	Retry         time.Duration // pause before a failed proposal is repeated
	Expiry        time.Duration // added to a session's timeout before the leader ends it; 0: a quarter of the timeout
	NodesInterval time.Duration // longest pause between two events with the state of the nodes
	Reap          time.Duration // how long an orphan is left alone after the leader has first seen it
	Steps         time.Duration // how often the leader looks for work that takes many commands

	Trash   bool    // start to keep deleted files when the feature level allows it
	Backlog Backlog // nil: mounts write all small fsyncs to storage nodes

	LeaseBytes int64 // memory for the leases of all sessions, about; 0: leases.BytesDefault

	// Compacts says that the node frees the dead bytes in blobs when CompactionNeed asks for that.
	Compacts bool
	// RepairStuck reports whether blobs lack a copy that no node can take. It may be nil, and must not
	// block.
	RepairStuck func() bool
	// Relocation returns what the repair has yet to copy. It may be nil, and must not block.
	Relocation func() fs.Relocation

	Faults fs.Faults
	Logger *slog.Logger
}

// Backlog moves the data of small fsyncs from the metadata to storage nodes. Its methods must not block.
type Backlog interface {
	Add(committed *fs.Write)
	HasRoom() bool
}

// Leader is a node's leadership during one term. Its methods may be called from any goroutine. The
// contexts of its calls must have a deadline.
//
// Locks are taken in this order: sessionTable.mu, the lock of the lease manager, that of an outbox.
// No method of Log but NotLeader is called under these, because the functions given to Local and
// Read take sessionTable.mu. The lock of the reservations is taken under none of them, nor in such a
// function. Under it, only Local is called.
type Leader struct {
	cfg    Config
	logger *slog.Logger
	log    Log
	term   uint64
	ctx    context.Context // ends with the term

	sessions      *sessionTable
	reservations  *reservations.Table
	announcer     announcer
	logSpace      logSpace
	barrier       barrier
	tidying       tidying
	space         *freeing.Estimator
	lastStuck     atomic.Pointer[time.Time] // when isRepairStuck last was true
	tightWrite    atomic.Pointer[time.Time] // when a write last found the disks too full for a reservation
	witnessRelief trash.WitnessRelief
	trashSpent    atomic.Uint64 // the last cookie of trash.Keeper.Spent
	recent        recentBlobs
	flushes       *flushes.Table
	removals      trash.Gate
	turns         turns.Table
	snapshotNames *snapshotNames
	votes         votewatch.Table
	longWaits     *semaphore.Weighted // see limitWait
	levelHolds    *semaphore.Weighted // see RaiseLevel
	isNewestLevel atomic.Bool         // the level never falls, so commits need not read it any more
	treeRemoved   chan struct{}       // wakes pruneTrees
	loops         sync.WaitGroup
}

// New begins a term, which ends with ctx. The node must have applied everything that earlier
// leaders have committed. The Leader serves calls at once, but Run must be called as well.
func New(ctx context.Context, term uint64, log Log, cfg Config) (*Leader, error) {
	l := &Leader{cfg: cfg, logger: cfg.Logger, log: log, term: term, ctx: ctx, reservations: reservations.NewTable()}
	l.sessions, l.treeRemoved = newSessionTable(l), make(chan struct{}, 1)
	l.flushes = flushes.New(ctx, l.flushFor)
	l.levelHolds = semaphore.NewWeighted(math.MaxInt32)
	l.longWaits = semaphore.NewWeighted(longWaitsBytes)
	l.space = &freeing.Estimator{Nodes: log.Nodes, IsOpen: l.sessions.pins.isPinned, Compacts: cfg.Compacts}
	if err := l.sessions.takeOver(); err != nil {
		return nil, err
	}
	l.reservations.Inherit(l.sessions.ids(), time.Now())
	if l.snapshotNames = newSnapshotNames(); len(l.sessions.ids()) > 0 {
		l.snapshotNames.inherited = time.Now().Add(nameLeaseTerm)
	}
	l.announcer.l, l.logSpace.l, l.tidying.reaping = l, l, make(chan struct{}, 1)
	l.logSpace.update()
	return l, nil
}

// Run runs the leader's background loops. It returns when the term has ended and the loops have
// stopped.
func (l *Leader) Run() {
	policies := &policyScanner{l: l}
	loops := []func(){l.sessions.arbitrate, l.reapLoop, l.doLongWork, policies.run, l.followSchedule, l.logSpace.watch,
		l.announcer.run, l.keepTrash, l.pruneTrees}
	for _, loop := range loops {
		l.loops.Go(loop)
	}
	<-l.ctx.Done()
	l.sessions.close()
	l.sessions.leases.Close(l.log.NotLeader())
	l.flushes.Wait()
	l.loops.Wait()
}

// readView is the state at one moment.
type readView struct {
	state.View
	index uint64 // of the last log entry in it
}

// local calls fn with the state as this node has applied it.
func (l *Leader) local(fn func(*readView) error) error {
	return l.log.Local(func(v state.View, index uint64) error { return fn(&readView{v, index}) })
}

// localValue is local for a function with a result.
func localValue[T any](l *Leader, fn func(state.View) (T, error)) (result T, err error) {
	err = l.local(func(s *readView) (err error) {
		result, err = fn(s.View)
		return err
	})
	return result, err
}

// read calls fn with a state that holds every change that was acknowledged before the call.
func (l *Leader) read(ctx context.Context, fn func(*readView) error) error {
	return l.log.Read(ctx, func(v state.View, index uint64) error { return fn(&readView{v, index}) })
}

// readValue is read for a function with a result.
func readValue[T any](ctx context.Context, l *Leader, fn func(*readView) (T, error)) (T, error) {
	var result T
	err := l.read(ctx, func(s *readView) (err error) {
		result, err = fn(s)
		return err
	})
	return result, err
}

// level returns the feature level of the cluster.
func (l *Leader) level() (level uint64, err error) {
	if l.isNewestLevel.Load() {
		return state.NewestLevel, nil
	}
	err = l.local(func(s *readView) (err error) {
		level, err = s.Level()
		return err
	})
	if level == state.NewestLevel {
		l.isNewestLevel.Store(true)
	}
	return level, err
}

// propose is Log.Propose for a command, which it encodes for the present feature level.
func (l *Leader) propose(ctx context.Context, cmd command.Command, decided func(Outcome)) Outcome {
	level, err := l.level()
	if err == nil {
		return l.log.Propose(ctx, state.EncodeCommand(cmd, level), decided)
	}
	if decided != nil {
		decided(Outcome{Err: err})
	}
	return Outcome{Err: err}
}

// RaiseLevel raises the feature level. All members must support the new level.
//
// A transaction that was encoded without StagedAfter must not follow this command in the log.
// levelHolds is the read-write lock that ensures this. Such a transaction holds it shared while it
// is encoded and proposed. RaiseLevel holds it exclusively until the command's outcome is known.
func (l *Leader) RaiseLevel(ctx context.Context, level uint64) error {
	if err := l.levelHolds.Acquire(ctx, math.MaxInt32); err != nil {
		return context.Cause(ctx)
	}
	cmd := &command.RaiseLevel{Level: level}
	o := l.propose(ctx, cmd, func(Outcome) { l.levelHolds.Release(math.MaxInt32) })
	if o.Err != nil {
		return o.Err
	}
	return refusal.Of(cmd, o.Answer.Err)
}

// WatchVotes begins to observe whether transactions give a node new blobs.
func (l *Leader) WatchVotes(id fs.NodeID) *votewatch.Watch { return l.votes.Watch(id) }

// change proposes a command that is not a transaction, and waits until it is applied. A refusal by
// the state machine is an error.
func (l *Leader) change(ctx context.Context, cmd command.Command) (state.Reply, error) {
	if err := state.CheckKnown(cmd, l.level); err != nil {
		return state.Reply{}, err
	}
	ctx, cancel := l.withDeadline(ctx)
	defer cancel()
	o := l.propose(ctx, cmd, nil)
	if o.Err == nil {
		o.Err = refusal.Of(cmd, o.Answer.Err)
	}
	return o.Answer, o.Err
}

// withDeadline adds the time-out of one call to ctx.
func (l *Leader) withDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	return WithTimeout(ctx, l.cfg.Operation)
}

// WithTimeout adds the time-out of one call at the leader to ctx. The cause wraps
// fs.ErrUnavailable.
func WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, d, fmt.Errorf("the call has not ended within %v, because a majority of the "+
		"voters or another mount did not answer: %w", d, fs.ErrUnavailable))
}
