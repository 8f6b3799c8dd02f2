package raftmeta

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

const (
	decisionsQueued = 4096 // decisions that the local blob store has not read yet
	decisionsKept   = 1024 // decided transactions that dfs tx can show
	opsKept         = 16   // described operations of each
	blobsKept       = 64   // listed blobs of each
)

// Decision is the outcome of a transaction with blobs that this node has just applied. The same one
// may come more than once. If Tx is zero, this node has been removed from the replicas of the
// blobs.
type Decision struct {
	Tx        fs.TxID
	Epoch     fs.Epoch
	Index     uint64 // of the log entry with the decision, or with its repetition
	Committed bool
	Blobs     []fs.BlobID
}

// decisions are the transactions decided last: a queue for the local blob store, and a list for
// operators.
type decisions struct {
	self    fs.NodeID
	staged  func() []fs.TxStatus // see Config.Staged
	decided func()               // see Observer.Decided
	queue   chan Decision
	missed  atomic.Bool

	mu   sync.Mutex
	ring []fs.TxStatus // when it is full, the oldest is at next
	next int
}

// Decisions returns the outcomes of transactions with blobs that this node has applied, so that the
// blob store makes staged blobs permanent without asking. The queue is bounded. If it is full,
// decisions are dropped, and MissedDecisions reports that.
func (d *decisions) Decisions() <-chan Decision { return d.queue }

// MissedDecisions reports whether decisions were dropped, or the whole state was replaced, since
// the last call. If so, the caller must compare the staged blobs with the state.
func (d *decisions) MissedDecisions() bool { return d.missed.Swap(false) }

// onDecided is called by the FSM after it has applied a command.
func (d *decisions) onDecided(index uint64, cmd command.Command, reply *state.Reply) {
	// partial: the other commands change nothing about the blobs that this node stores
	switch m := cmd.(type) {
	case *command.Tx:
		if reply.Err == fs.CodeBusy { // it waits for a tail, and is still undecided
			return
		}
		if d.add(index, m, reply); d.decided != nil {
			d.decided()
		}
	case *command.SetReplicas:
		d.onReplicasSet(index, []command.SetReplicas{*m}, reply)
	case *command.MakeStripe:
		d.onReplicasSet(index, m.Data, reply)
	}
}

// onReplicasSet tells the blob store from which replicas this node has been removed.
func (d *decisions) onReplicasSet(index uint64, list []command.SetReplicas, reply *state.Reply) {
	for i := range list {
		if reply.Err == fs.CodeOK && slices.Contains(list[i].Remove, d.self) {
			d.send(Decision{Index: index, Blobs: []fs.BlobID{list[i].Blob}})
		}
	}
}

func (d *decisions) add(index uint64, cmd *command.Tx, reply *state.Reply) {
	committed := reply.Tx != nil && reply.Tx.Err == fs.CodeOK
	if len(cmd.Blobs) > 0 && reply.Err != fs.CodeUnavailable {
		e := Decision{Tx: cmd.ID, Epoch: cmd.Epoch, Index: index, Committed: committed}
		for _, b := range cmd.Blobs {
			e.Blobs = append(e.Blobs, b.ID)
		}
		d.send(e)
	}
	d.keep(describe(index, cmd, reply))
}

// send passes a decision to the local blob store. It does not block.
func (d *decisions) send(e Decision) {
	select {
	case d.queue <- e:
	default:
		d.missed.Store(true)
	}
}

func describe(index uint64, cmd *command.Tx, reply *state.Reply) fs.TxStatus {
	s := fs.TxStatus{ID: cmd.ID, State: fs.TxDecided, Index: index, Err: reply.Err, OpCount: len(cmd.Ops),
		Time: fs.TimeOf(time.Now())}
	if reply.Tx != nil {
		s.Index, s.Err = reply.Tx.Index, reply.Tx.Err
	}
	if s.Err != fs.CodeOK {
		s.State = fs.TxAborted
	}
	for i, op := range cmd.Ops {
		if i == opsKept {
			s.Ops = append(s.Ops, fmt.Sprintf("… and %d more", len(cmd.Ops)-i))
			break
		}
		s.Ops = append(s.Ops, op.Describe())
	}
	s.Blobs = append(s.Blobs, cmd.Blobs[:min(blobsKept, len(cmd.Blobs))]...)
	return s
}

func (d *decisions) keep(s fs.TxStatus) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.ring) < decisionsKept {
		d.ring = append(d.ring, s)
		return
	}
	d.ring[d.next] = s
	d.next = (d.next + 1) % decisionsKept
}

// last returns the newest decisions, newest first.
func (d *decisions) last(limit int) []fs.TxStatus {
	d.mu.Lock()
	defer d.mu.Unlock()
	var list []fs.TxStatus
	for i := range min(limit, len(d.ring)) {
		list = append(list, d.ring[(d.next+len(d.ring)-1-i)%len(d.ring)])
	}
	return list
}

// Transactions implements fs.Admin.
func (d *decisions) Transactions(_ context.Context, limit int) ([]fs.TxStatus, error) {
	if limit < 1 {
		return nil, fmt.Errorf("list %d transactions: %w", limit, fs.ErrInvalid)
	}
	list := d.undecided()
	list = append(list, d.last(decisionsKept)...)
	return list[:min(limit, len(list))], nil
}

// undecided returns transactions whose blobs are staged on this node, and that are not among the
// last decisions.
func (d *decisions) undecided() []fs.TxStatus {
	decided := map[fs.TxID]bool{}
	for _, tx := range d.last(decisionsKept) {
		decided[tx.ID] = true
	}
	return slices.DeleteFunc(slices.Clone(d.staged()), func(s fs.TxStatus) bool { return decided[s.ID] })
}

// Transaction implements fs.Admin.
func (d *decisions) Transaction(ctx context.Context, id fs.TxID) (*fs.TxStatus, error) {
	var staged []fs.NodeID
	for _, s := range d.staged() {
		if s.ID == id {
			staged = s.Staged
		}
	}
	list, err := d.Transactions(ctx, decisionsKept+len(d.staged()))
	if err != nil {
		return nil, err
	}
	for i := range list {
		if list[i].ID == id {
			list[i].Staged = staged
			return &list[i], nil
		}
	}
	return nil, fmt.Errorf("transaction %v: %w", id, fs.ErrNotExist)
}
