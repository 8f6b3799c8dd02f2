package raftmeta

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/raftmeta/changes"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/audit"
	"dfs/raftmeta/internal/calls"
	"dfs/raftmeta/internal/inspect"
	"dfs/raftmeta/internal/machine"
	"dfs/raftmeta/internal/membership"
	"dfs/raftmeta/storage"
)

// Node manages the metadata on one node of the cluster. Its methods may be called from any
// goroutine.
type Node struct {
	*mountCalls // fs.Meta, fs.LockLister, fs.Quotas, fs.Snapshots
	*adminCalls // fs.Membership, fs.Accounts, fs.JoinTokens, fs.Certificates
	*inspector  // fs.Admin, fs.Auditor, fs.Watcher
	*decisions  // the transactions that were decided last

	cfg    Config
	logger *slog.Logger
	lock   *os.File // held on the directory while the Node is open

	store       *storage.Store
	fsm         *machine.FSM
	progress    *machine.Progress
	checkpoints *consensus.Checkpoints
	adapter     *consensus.Adapter // since start
	roster      *membership.Roster // since start
	divergence  *divergence
	space       *diskSpace
	proposer    *proposer
	changes     *changes.Feed
	audit       *audit.Log // nil: there is none
	cluster     *clusterID

	directory string        // the identity of cfg.Dir; see identify
	server    raft.ServerID // this node's id in Raft

	raft atomic.Pointer[consensus.Raft] // replaced once, by Bootstrap

	leaderChanges atomic.Uint64

	newcomers chan chan struct{} // to the trimmer; see shortenReplay

	notify chan bool // from Raft: whether this node leads now
	leader *leadership

	ctx    context.Context // ends when the Node fails or is closed
	cancel context.CancelFunc
	loops  sync.WaitGroup

	failOnce sync.Once
	failed   chan error // buffered; see Failed

	closeOnce sync.Once
	closeErr  error
	bootMu    sync.Mutex // held while bootstrapping
}

// These aliases keep the embedded fields of Node unexported.
type (
	mountCalls = calls.Mounts
	adminCalls = calls.Admin
	inspector  = inspect.Inspector
)

var _ interface {
	fs.Meta
	fs.LockLister
	fs.Quotas
	fs.Snapshots
	fs.Membership
	fs.Accounts
	fs.JoinTokens
	fs.Certificates
	fs.Admin
	fs.Watcher
	fs.WriterChecker
} = (*Node)(nil)

// Open opens or creates the node's directory, and starts to take part in the cluster that the node
// belongs to. A node without a state waits until Bootstrap is called, or until another node's Join
// makes the leader contact it.
//
// If the log or the snapshot is damaged, the error is fs.ErrCorrupt, and its text says what to do.
// It is fs.ErrExist if the node still runs at another address, and may be a *DroppedError.
func Open(cfg Config) (*Node, error) {
	opened := time.Now()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.setDefaults()
	n := newNode(cfg)
	if err := n.openDir(); err != nil {
		return nil, errors.Join(n.advise(err), n.closeDir(), consensus.CloseTransport(n.cfg.Transport))
	}
	if err := n.start(opened); err != nil {
		n.cancel()
		n.loops.Wait()
		return nil, errors.Join(n.advise(err), n.closeDir(), consensus.CloseTransport(n.cfg.Transport))
	}
	return n, nil
}

func newNode(cfg Config) *Node {
	cfg.Logger = cfg.Logger.With("node", cfg.ID)
	n := &Node{cfg: cfg, logger: cfg.Logger, progress: &machine.Progress{}, notify: make(chan bool, 16),
		leader: &leadership{}, failed: make(chan error, 1), changes: changes.NewFeed(), checkpoints: &consensus.Checkpoints{}}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.proposer = newProposer(n)
	n.space = &diskSpace{n: n}
	n.divergence = &divergence{n: n, verdicts: make(chan storage.Checkpoint, 1)}
	n.decisions = &decisions{self: cfg.ID, staged: cfg.Staged, decided: cfg.Observer.Decided,
		queue: make(chan Decision, decisionsQueued)}
	return n
}

// advise adds to an error about stored data what the operator can do.
func (n *Node) advise(err error) error {
	if e := fs.AsSystemError(err); e != nil && fs.CodeOf(err) == fs.CodeInternal { // errors with a code have their own advice
		return e
	}
	if !errors.Is(err, fs.ErrCorrupt) {
		return err
	}
	return fmt.Errorf("node %s must not serve from %s: %w; if the other nodes have a majority without it (see \"dfs doctor\"), "+
		"delete that directory and start this node again: it joins them as a new member and gets the metadata from them",
		n.cfg.ID, n.cfg.Dir, err)
}

// openDir opens the data on disk.
func (n *Node) openDir() (err error) {
	if err := os.MkdirAll(n.cfg.Dir, 0o700); err != nil {
		return err
	}
	if n.lock, err = durable.Lock(filepath.Join(n.cfg.Dir, "LOCK")); err != nil {
		return err
	}
	if n.cluster, err = openClusterID(n.cfg.Dir); err != nil {
		return err
	}
	n.store, err = storage.Open(storage.Config{Dir: n.cfg.Dir, Disk: n.cfg.Space, Logger: n.logger, Faults: n.cfg.Faults,
		Keys: n.cfg.Keys, Fail: n.fail, Synced: n.cfg.Observer.Synced, IsLeader: n.isRaftLeader,
		SegmentBytes: n.cfg.segmentSize, MemtableBytes: n.cfg.stateTableSize, LogCacheBytes: n.cfg.logCacheBytes})
	if err != nil {
		return err
	}
	n.cfg.fit(n.store.Disk.Unit())
	if n.cfg.AuditLog != "" {
		n.audit, err = audit.Open(n.cfg.AuditLog, filepath.Join(n.cfg.Dir, "audited"), n.store.State.Applied(), n.logger)
		if err != nil {
			return err
		}
	}
	n.fsm = newFSM(n)
	n.progress.Advance(n.store.State.Applied())
	n.checkpoints.Add(n.store.State.Checkpoint())
	if err := n.checkLevel(); err != nil {
		return fmt.Errorf("open the metadata in %s: %w", n.cfg.Dir, err)
	}
	var correctErr error
	// fails if the state is damaged, too
	_ = n.withClusterID(func(id string) error { correctErr = n.cluster.correct(id); return nil })
	return errors.Join(correctErr, n.divergence.suspected())
}

// NoteAct adds an operator's act that concerns only this node to the history, and to its audit log if
// there is one.
func (n *Node) NoteAct(ctx context.Context, event, name string) {
	line := audit.OfAct(fs.OperatorOf(ctx), event, name, "on node "+string(n.cfg.ID))
	if line.Time = time.Now(); n.audit != nil {
		n.audit.Add(0, line)
	}
	if n.cfg.Noted != nil {
		n.cfg.Noted(line.ForHistory(fs.TimeOf(line.Time)))
	}
}

// AuditError returns fs.Status.AuditError.
func (n *Node) AuditError() string {
	if n.audit != nil {
		if err := n.audit.Failure(); err != nil {
			return err.Error()
		}
	}
	return ""
}

func (n *Node) isRaftLeader() bool {
	r := n.raft.Load()
	return r != nil && r.State() == raft.Leader
}

func (n *Node) closeDir() error {
	var errs []error
	if n.fsm != nil {
		n.fsm.ApplyPostponed()
	}
	if n.audit != nil {
		n.audit.Close()
	}
	if n.store != nil {
		errs = append(errs, n.store.Close())
	}
	if n.lock != nil {
		errs = append(errs, durable.Unlock(n.lock))
	}
	return errors.Join(errs...)
}

// start starts Raft and the loops.
func (n *Node) start(opened time.Time) error {
	if err := n.divergence.checkDropped(); err != nil {
		return err
	}
	recovery, err := n.store.Recover()
	if err != nil {
		return err
	}
	if err := n.identify(recovery.HasState); err != nil {
		return err
	}
	replayEnd, err := n.store.Log.LastIndex()
	if err != nil {
		return err
	}
	n.connect(replayEnd)
	if err := n.checkNotClone(recovery); err != nil {
		return err
	}
	if n.Restored() {
		n.logger.Warn("the metadata directory is a copy, which may be old: " +
			"until this node has caught up with a leader, it votes only while all other voters answer")
	}
	if recovery.HasState {
		// Before it was restarted, this node may have promised to vote for no other leader for one heartbeat
		// time-out. It does not know when, so it waits for the whole time. See consensus/DESIGN.md, "Read leases".
		time.Sleep(time.Until(opened.Add(n.cfg.Timings.Heartbeat)))
	}
	if err := n.startRaft(recovery); err != nil {
		return err
	}
	n.loops.Go(n.adapter.Run)
	n.learnClusterID()
	n.loops.Go(n.watchLeadership)
	n.loops.Go(n.divergence.handleVerdicts)
	n.loops.Go(n.proposer.run)
	n.loops.Go(n.watchDisk)
	n.loops.Go((&trimmer{n: n}).run)
	n.loops.Go(func() { n.store.Log.VerifyRest(n.ctx) })
	n.loops.Go(func() { n.store.State.Scrub(n.ctx, n.cfg.scrubPause) })
	return nil
}

// Restored reports whether this node runs on a copy of its metadata directory, and has not caught
// up with a leader since; see consensus/DESIGN.md, "Old copies of a voter".
func (n *Node) Restored() bool {
	applied, _ := n.progress.Now()
	last, err := n.store.Log.LastIndex()
	return n.store.Log.Restored() && (applied > 0 || err == nil && last > 0) // a node without metadata has no vote
}

// fail stops the node permanently. It does not block, and may be called from Raft's goroutines.
func (n *Node) fail(err error) {
	n.failOnce.Do(func() {
		err = n.advise(err)
		n.logger.Error("the metadata node stops", "err", err)
		n.failed <- err
		n.cancel()
		if r := n.raft.Load(); r != nil {
			r.Shutdown() // without waiting, because the caller may be one of Raft's goroutines
		}
	})
}

// Failed returns a channel that receives one error if the node has stopped because of it. The
// process should then end, because the node serves no more calls.
func (n *Node) Failed() <-chan error { return n.failed }

// Close transfers the leadership, stops the node, and waits until everything has stopped. Each step
// has a time-out.
func (n *Node) Close() error {
	n.closeOnce.Do(func() { n.closeErr = n.close() })
	return n.closeErr
}

func (n *Node) close() error {
	if n.ctx.Err() == nil {
		n.transferLeadership()
	}
	n.cancel()
	n.changes.Close()
	n.leader.set(nil)
	n.raft.Load().Shutdown()
	errTransport := consensus.CloseTransport(n.cfg.Transport) // first, because Raft waits for messages that are being sent
	if err := n.stopRaft(); err != nil {
		return errors.Join(err, errTransport) // part of Raft still runs and uses the files
	}
	n.loops.Wait()
	return errors.Join(errTransport, n.closeDir())
}

// stopTimeout is how long Raft may take to stop. It is longer than any message that Raft waits for.
const stopTimeout = 2 * consensus.TransportTimeout

// stopRaft waits until Raft's goroutines have ended. One of them may hang because of the disk, so
// there is a time-out.
func (n *Node) stopRaft() error {
	done := make(chan error, 1)
	r := n.raft.Load()
	go func() { // ends with Raft or the process
		err := r.Shutdown().Error()
		n.adapter.AwaitHeartbeats()
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-time.After(stopTimeout):
		return fmt.Errorf("raft does not stop within %v: %w", stopTimeout, fs.ErrTimeout)
	}
}
