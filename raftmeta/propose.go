package raftmeta

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/trace"

	"dfs/fs"
	"dfs/fs/spans"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/audit"
	"dfs/raftmeta/internal/machine"
	"dfs/raftmeta/internal/refusal"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
)

const (
	batchCommands   = 256
	batchBytes      = 1 << 20
	proposalsQueued = 4096 // commands that wait for a batch; then callers wait, too
	// entriesInFlight bounds the log entries for which Raft has no outcome yet. With two, one can be
	// replicated while the other is applied. With more, batches stay small, and each follower syncs
	// its disk for each of them in turn.
	entriesInFlight = 2
)

// proposal is one command for the log.
type proposal struct {
	data   []byte
	queued time.Time
	term   uint64              // the only term in which it may be applied; 0 for all
	reply  chan leader.Outcome // buffered, because the caller may not wait any more
	// decided is called once, unless the node stops: when the command was applied, or when it can
	// no longer be applied in its term. This happens before the reply is sent, and also if the
	// caller does not wait any more. It must not block.
	decided func(leader.Outcome)
}

// finish reports the outcome of a proposal.
func (one *proposal) finish(a leader.Outcome) {
	if one.decided != nil {
		one.decided(a)
	}
	one.reply <- a
}

// proposer packs the commands that wait at the same time into one log entry. A command is sent at
// once, unless entriesInFlight entries await their outcome. Then the next commands gather here.
type proposer struct {
	n        *Node
	queue    chan *proposal
	inFlight chan struct{}
	turn     chan struct{}             // full while a batch is passed to Raft, and during a pause
	refused  atomic.Pointer[time.Time] // when Raft last returned an error for an entry
}

func newProposer(n *Node) *proposer {
	return &proposer{n: n, queue: make(chan *proposal, proposalsQueued), inFlight: make(chan struct{}, entriesInFlight),
		turn: make(chan struct{}, 1)}
}

// pause holds commands back until resume is called. It returns when Raft has added the earlier ones to
// its log, which may wait for a slow disk, or with an error after Timings.Operation.
func (p *proposer) pause(ctx context.Context) (resume func(), err error) {
	ctx, cancel := p.n.bound(ctx)
	defer cancel()
	select {
	case p.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	resume = func() { <-p.turn }
	// Raft's main goroutine handles this after the last batch that it has taken.
	if err := consensus.Await(ctx, p.n.raft.Load().VerifyLeader()); err != nil {
		resume()
		return nil, err
	}
	return resume, nil
}

func (p *proposer) noteRefusal() { p.refused.Store(new(time.Now())) }

// isRefused reports whether Raft has recently refused an entry. A Raft that takes none does that at
// least once in Timings.Operation, as long as callers try.
func (p *proposer) isRefused() bool {
	at := p.refused.Load()
	return at != nil && time.Since(*at) < 2*p.n.cfg.Timings.Operation
}

// waiting reports whether a command that this node has proposed awaits its outcome.
func (p *proposer) waiting() bool { return len(p.inFlight) > 0 }

// propose proposes one command. If term is not 0, the command can only be applied in this term.
func (p *proposer) propose(ctx context.Context, cmd command.Command, term uint64) (state.Reply, error) {
	level, err := machine.Level(p.n.store.State)
	if err != nil {
		return state.Reply{}, err
	}
	a := p.submit(ctx, &proposal{data: state.EncodeCommand(cmd, level), term: term, reply: make(chan leader.Outcome, 1)})
	return a.Answer, a.Err
}

// submit proposes one command and waits for the outcome. After an error the command may still be
// applied later; proposal.decided reports that.
func (p *proposer) submit(ctx context.Context, one *proposal) (a leader.Outcome) {
	ctx, s := spans.Start(ctx, "commit and apply", trace.SpanKindInternal)
	defer func() { s.End(a.Err) }()
	if err := p.enqueue(ctx, one); err != nil {
		one.finish(leader.Outcome{Err: err})
		return leader.Outcome{Err: err}
	}
	select {
	case a := <-one.reply:
		if err := p.n.cfg.Faults.At("propose.after"); err != nil {
			return leader.Outcome{Err: err}
		}
		if a.Err == nil && a.Answer.Err == fs.CodeOK && a.Answer.Tx == nil && fs.OperatorOf(ctx) != (fs.Operator{}) {
			p.noteAct(one.data)
		}
		return a
	case <-ctx.Done():
		return leader.Outcome{Err: context.Cause(ctx)}
	case <-p.n.ctx.Done():
		return leader.Outcome{Err: fmt.Errorf("the node has stopped: %w", fs.ErrUnavailable)}
	}
}

// noteAct tells the history of a command that an operator has given.
func (p *proposer) noteAct(data []byte) {
	cmd, by, err := command.DecodeWithOperator(data)
	if err != nil || p.n.cfg.Noted == nil || !audit.IsNews(cmd) {
		return
	}
	if line, ok := audit.OfCommand(cmd, by); ok {
		p.n.cfg.Noted(line.ForHistory(fs.TimeOf(time.Now())))
	}
}

// enqueue passes a proposal to the packing goroutine. After an error it has not done so.
func (p *proposer) enqueue(ctx context.Context, one *proposal) error {
	if by := fs.OperatorOf(ctx); by != (fs.Operator{}) {
		if level, err := machine.Level(p.n.store.State); err == nil && level >= state.LevelActors {
			one.data = command.WithOperator(by, one.data)
		}
	}
	if len(one.data) > fs.TxBytesMax {
		return fmt.Errorf("a command of %d bytes, at most %d: %w", len(one.data), fs.TxBytesMax, fs.ErrTooLarge)
	}
	if p.n.ctx.Err() != nil {
		return fmt.Errorf("the node has stopped: %w", fs.ErrUnavailable)
	}
	if p.n.raft.Load().State() != raft.Leader {
		return p.n.notLeader()
	}
	if err := p.n.cfg.Faults.At("propose.before"); err != nil {
		return err
	}
	one.queued = time.Now()
	select {
	case p.queue <- one:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// run packs proposals into batches until the node stops.
func (p *proposer) run() {
	var carry *proposal
	for {
		first := carry
		if first == nil {
			select {
			case first = <-p.queue:
			case <-p.n.ctx.Done():
				return
			}
		}
		select {
		case p.inFlight <- struct{}{}:
		case <-p.n.ctx.Done():
			return
		}
		var batch []*proposal
		batch, carry = p.gather(first)
		p.send(batch)
	}
}

// gather collects the waiting proposals that fit into one batch with first. carry is the first one
// that does not fit.
func (p *proposer) gather(first *proposal) (batch []*proposal, carry *proposal) {
	batch = []*proposal{first}
	size := len(first.data)
	for len(batch) < batchCommands {
		select {
		case next := <-p.queue:
			if size += len(next.data); size > batchBytes || next.term != first.term {
				return batch, next
			}
			batch = append(batch, next)
		default:
			return batch, nil
		}
	}
	return batch, nil
}

// send passes a batch to Raft. It returns when Raft has written the entries before it. Another
// goroutine waits for the outcome.
func (p *proposer) send(batch []*proposal) {
	encoded := make(command.Batch, len(batch))
	for i, one := range batch {
		encoded[i] = one.data
	}
	entry := raft.Log{Data: command.EncodeBatch(encoded)}
	if term := batch[0].term; term != 0 {
		entry.Extensions = machine.EncodeTerm(term)
	}
	p.turn <- struct{}{} // a pause is short, and ends with the node
	future := p.n.raft.Load().ApplyLog(entry, p.n.cfg.Timings.Operation)
	<-p.turn
	p.n.loops.Go(func() {
		p.reply(batch, future)
		<-p.inFlight
	})
}

// reply waits for the outcome of a batch, and reports it to the callers.
func (p *proposer) reply(batch []*proposal, future raft.ApplyFuture) {
	err := consensus.Await(p.n.ctx, future)
	var response *machine.Applied
	if err != nil {
		p.noteRefusal()
	} else {
		response, _ = future.Response().(*machine.Applied)
		switch {
		case response == nil:
			err = fmt.Errorf("no answer from the state machine: %w", fs.ErrInternal)
		case response.Err != nil:
			err = fmt.Errorf("%w: %w", response.Err, fs.ErrUnavailable)
		}
	}
	if err == nil {
		p.n.cfg.Observer.committed(time.Since(batch[0].queued))
	}
	for i, one := range batch {
		if err != nil {
			one.finish(leader.Outcome{Err: p.n.raftError(err)})
			continue
		}
		one.finish(leader.Outcome{Answer: response.Replies[i], Index: future.Index()})
	}
}

// raftError converts an error of Raft to one of package fs. If the entry may still be committed, it
// is fs.ErrUnavailable.
func (n *Node) raftError(err error) error {
	if errors.Is(err, raft.ErrNotLeader) {
		return n.notLeader()
	}
	if fs.CodeOf(err) != fs.CodeInternal {
		return err
	}
	return fmt.Errorf("%w: %w", err, fs.ErrUnavailable)
}

// ProposeIn proposes a maintenance command in a term in which this node has led (see Leader).
// Transactions use Commit instead. If the state machine refuses the command, that is in the reply.
//
// The command enters the log in that term or is refused, also after an error: the log entry
// contains the term, and every node compares it with Raft's. If the term ends first, the next
// leader may still apply the command, but only before it serves calls.
func (n *Node) ProposeIn(ctx context.Context, term uint64, cmd command.Command) (state.Reply, error) {
	ctx, cancel := n.bound(ctx)
	defer cancel()
	r, _ := n.leader.get() // do not wait for a new term: the caller does not know it
	if r == nil || r.term != term {
		return state.Reply{}, n.notLeader()
	}
	return n.proposer.propose(ctx, cmd, term)
}

// change proposes a command that is not a transaction. If a leader term has just begun, it waits
// until the term is ready. If the state machine refuses the command, that is an error.
func (n *Node) change(ctx context.Context, cmd command.Command) (state.Reply, error) {
	ctx, cancel := n.bound(ctx)
	defer cancel()
	r, err := n.leading(ctx)
	if err != nil {
		return state.Reply{}, err
	}
	if err := state.CheckKnown(cmd, func() (uint64, error) { return machine.Level(n.store.State) }); err != nil {
		return state.Reply{}, err
	}
	reply, err := n.proposer.propose(ctx, cmd, r.term)
	if err == nil {
		err = refusal.Of(cmd, reply.Err)
	}
	return reply, err
}
