package memleader

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader"
	"dfs/test/must"
)

// hookedLog lets a test act in the middle of the leader's calls.
type hookedLog struct {
	lateLog
	intercept atomic.Pointer[func(proposal) leader.Outcome]
	deposed   atomic.Bool // proofs of leadership fail
	space     atomic.Pointer[[]leader.LogSpace]
	nodes     atomic.Pointer[fs.Event]
}

// proposal is a command that is not decided yet.
type proposal struct {
	ctx     context.Context
	cmd     command.Command
	apply   func() leader.Outcome
	settled func(leader.Outcome)
}

// inDoubt is the outcome of a proposal that may still be applied.
var inDoubt = leader.Outcome{Err: fs.ErrUnavailable}

// hook begins a term with a hookedLog, and attaches both mounts.
func (s *scene) hook() *hookedLog {
	log := s.hookAlone()
	s.laptop.wake()
	synctest.Wait()
	return log
}

// hookAlone is hook while the laptop sleeps.
func (s *scene) hookAlone() *hookedLog {
	s.laptop.sleep()
	s.other.sleep()
	synctest.Wait()
	s.end()
	s.term++
	log := &hookedLog{lateLog: lateLog{memLog{s.Cluster, s.term}, new(atomic.Pointer[func()])}}
	ctx, cancel := context.WithCancel(context.Background())
	s.leader = must.Get(leader.New(ctx, s.term, log, leader.Config{Operation: time.Minute, Retry: 100 * time.Millisecond,
		NodesInterval: time.Second, Reap: time.Second, Steps: never, Logger: slog.New(slog.DiscardHandler)}))
	var run sync.WaitGroup
	run.Go(s.leader.Run)
	s.end = func() { cancel(); run.Wait() }
	s.other.wake()
	return log
}

// onEach has fn decide all proposals of a C, until stop is called.
func onEach[C command.Command](l *hookedLog, fn func(proposal) leader.Outcome) (stop func()) {
	l.intercept.Store(new(func(p proposal) leader.Outcome {
		if _, is := p.cmd.(C); is {
			return fn(p)
		}
		return p.apply()
	}))
	return func() { l.intercept.Store(nil) }
}

// withhold leaves all proposals of a C in doubt, until stop is called.
func withhold[C command.Command](l *hookedLog) (stop func()) {
	return onEach[C](l, func(proposal) leader.Outcome { return inDoubt })
}

// beforeNext calls fn before the next C is applied. The test fails if none is proposed.
func beforeNext[C command.Command](s *scene, l *hookedLog, fn func(proposal)) {
	var called atomic.Bool
	onEach[C](l, func(p proposal) leader.Outcome {
		if !called.Swap(true) {
			fn(p)
		}
		return p.apply()
	})
	s.t.Cleanup(func() {
		if !called.Load() {
			s.t.Errorf("no %T was proposed", *new(C))
		}
	})
}

// postpone leaves the next proposal of a C in doubt, and returns the function that applies it.
func postpone[C command.Command](l *hookedLog) (apply func()) {
	next := make(chan proposal, 1)
	onEach[C](l, func(p proposal) leader.Outcome {
		l.intercept.Store(nil)
		next <- p
		return inDoubt
	})
	return func() { (<-next).apply() }
}

func (l *hookedLog) Propose(ctx context.Context, cmd []byte, settled func(leader.Outcome)) leader.Outcome {
	apply := func() leader.Outcome { return l.memLog.Propose(ctx, cmd, settled) }
	if intercept := l.intercept.Load(); intercept != nil {
		return (*intercept)(proposal{ctx, must.Get(command.Decode(cmd)), apply, settled})
	}
	return apply()
}

func (l *hookedLog) ProveLeader(ctx context.Context, since time.Time) error {
	if l.deposed.Load() {
		return fs.ErrNotLeader
	}
	return l.memLog.ProveLeader(ctx, since)
}

func (l *hookedLog) AwaitProof(ctx context.Context, since time.Time) error {
	return l.ProveLeader(ctx, since)
}

func (l *hookedLog) LogSpace() []leader.LogSpace {
	if space := l.space.Load(); space != nil {
		return *space
	}
	return nil
}

func (l *hookedLog) Nodes() fs.Event {
	if nodes := l.nodes.Load(); nodes != nil {
		return *nodes
	}
	return l.memLog.Nodes()
}

// errOf drops the result of a call.
func errOf[T any](_ T, err error) error { return err }

// blocked begins a call that must still wait after half a second.
func (s *scene) blocked(call func() error) <-chan error {
	s.t.Helper()
	done := make(chan error, 1)
	go func() { done <- call() }()
	time.Sleep(time.Second / 2)
	if synctest.Wait(); len(done) > 0 {
		s.t.Fatalf("the call has not waited: %v", <-done)
	}
	return done
}

// result returns the error of a blocked call that must have ended.
func (s *scene) result(done <-chan error) error {
	s.t.Helper()
	if synctest.Wait(); len(done) == 0 {
		s.t.Fatal("the call still waits")
	}
	return <-done
}

// release gives up all leases of a mount.
func (s *scene) release(p *peer) {
	var list []fs.LeaseRelease
	for _, l := range p.held.Leases {
		list = append(list, fs.LeaseRelease{Ino: l.Ino, Seq: l.Seq})
	}
	p.held.Leases = nil
	s.present().Probe().Leases().Ack(p.s.ID, list)
}

// wantWaitFor expects a call to wait until a mount releases its leases, and then to succeed.
func (s *scene) wantWaitFor(p *peer, call func() error) {
	s.t.Helper()
	done := s.blocked(call)
	s.release(p)
	must.Succeed(s.t, s.result(done))
}

// isGranted asks for a lease, and reports whether the mount gets it.
func (p *peer) isGranted(ino fs.Ino, mode fs.LeaseMode) bool {
	call := &fs.LeaseCall{Want: mode}
	must.Get(p.Getattr(p.wanting(call), ino))
	return len(call.Got) > 0 && call.Got[0].Mode >= mode
}

// try commits a transaction, and returns its refusal as an error.
func (c *client) try(ctx context.Context, ops ...fs.Op) error {
	r, err := c.Commit(ctx, c.tx(ops...))
	if err != nil {
		return err
	}
	return fs.FromCode(r.Err)
}

// add creates an inode that all users may use.
func (p *peer) add(dir fs.Ino, name string, typ fs.FileType) fs.Ino {
	ino := p.newIno()
	p.must(&fs.Create{Parent: dir, Name: name, Ino: ino, Type: typ, Mode: 0o777, Time: 1})
	return ino
}

// takeStream attaches a mount of the present version, and leaves its keepalives to the test.
func (p *peer) takeStream() fs.Stream {
	p.sleep()
	p.held.CanResume = true
	st := p.wake()
	p.sleep()
	synctest.Wait()
	return st
}
