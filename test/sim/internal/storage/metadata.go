package storage

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
)

// This file has a node's replica of the metadata. It implements replica.Metadata and catalog.Source.

// entry returns the last log entry that the node has applied.
func (p *process) entry() *entry { return p.s.at(p.applied) }

func (p *process) applyUpTo(index uint64) {
	for p.applied < index && !time.Now().Before(p.lagUntil) {
		p.applied++
		// partial: the other commands change nothing about the copies of this node
		switch cmd := p.entry().Command.(type) {
		case *command.Tx:
			for _, b := range cmd.Blobs {
				p.keeper.Decided(blob.Tx{ID: cmd.ID, Epoch: cmd.Epoch}, []fs.BlobID{b.ID})
			}
		case *command.SetReplicas:
			p.noteRemovals(*cmd)
		case *command.MakeStripe:
			p.noteRemovals(cmd.Data...)
		}
	}
	p.advanced.Announce()
}

func (p *process) noteRemovals(changes ...command.SetReplicas) {
	for _, c := range changes {
		if p.entry().Succeeded && slices.Contains(c.Remove, p.id) {
			p.keeper.Decided(blob.Tx{}, []fs.BlobID{c.Blob})
		}
	}
}

func (p *process) View(fn func(state.View, catalog.Position) error) error {
	return p.s.show(p.entry(), fn)
}

func (s *Nodes) show(e *entry, fn func(state.View, catalog.Position) error) error {
	return fn(e.View, catalog.Position{Index: e.Index, Term: s.raftTerm(e.Term)})
}

// source is the metadata behind a node's catalog.
type source struct{ *process }

// View asks any node if this one has no metadata of its own. So it may go back, and the catalog must notice.
func (s source) View(fn func(state.View, catalog.Position) error) error {
	from := s.process
	if s.borrows && s.leads == nil && len(s.s.members) > 0 {
		from = s.s.members[s.s.Dice("source").IntN(len(s.s.members))].proc
	}
	return from.View(fn)
}

func (p *process) AppliedNotify() (uint64, <-chan struct{}) { return p.applied, p.advanced.Next() }

func (p *process) Leader() (term uint64, leads bool) {
	if p.leads == nil || p.leads.HasEnded() || p.leads.Number() < p.entry().Term || p.ctx.Err() != nil {
		return p.s.raftTerm(p.entry().Term), false
	}
	return p.s.raftTerm(p.leads.Number()), true
}

func (p *process) ProposeIn(ctx context.Context, term uint64, cmd command.Command) (state.Reply, error) {
	p.checkProposal(cmd)
	dice, isSlow := p.s.Dice("proposal"), time.Now().Before(p.s.slowLogUntil)
	givesUp := isSlow && dice.IntN(3) == 0
	if isSlow {
		time.Sleep(cluster.Between(dice, 10*time.Millisecond, 5*time.Second))
	}
	if now, leads := p.Leader(); !leads || now != term {
		return state.Reply{}, fs.ErrNotLeader
	}
	if givesUp { // and the command is applied all the same
		expired, cancel := context.WithTimeout(ctx, 0)
		defer cancel()
		ctx = expired
	}
	o := p.leads.Propose(ctx, command.EncodeTagged(cmd), nil)
	return o.Answer, o.Err
}

// checkProposal fails the run if a command of the upkeep names no index. The state machine would trust it.
func (p *process) checkProposal(cmd command.Command) {
	checkedAfter := p.applied
	// partial: the other commands rely on no copies
	switch cmd := cmd.(type) {
	case *command.SetReplicas:
		checkedAfter = cmd.CheckedAfter
	case *command.MakeStripe:
		checkedAfter = cmd.CheckedAfter
	case *command.DissolveStripe:
		checkedAfter = cmd.CheckedAfter
	}
	if checkedAfter == 0 {
		p.s.cfg.Failf("void vote: the leader proposes %T %+v without an index", cmd, cmd)
	}
}

func (p *process) Committed(ctx context.Context) (uint64, error) {
	return cluster.Call(ctx, p.peers.conn, "Committed", "", func(context.Context, *leader.Leader) (uint64, error) {
		return p.s.index(), nil
	})
}

func (p *process) GiveUpReplicas(ctx context.Context, blobs []fs.BlobID) error {
	for _, id := range blobs {
		p.checkGivingUp(id)
		err := p.atLeader(ctx, &command.SetReplicas{Blob: id, Remove: []fs.NodeID{p.id}})
		if err != nil && !errors.Is(err, fs.ErrInvalid) && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (p *process) atLeader(ctx context.Context, cmd command.Command) error {
	return p.peers.conn.Command(ctx, "Propose", func(ctx context.Context, _ *leader.Leader) error { return p.s.Propose(ctx, cmd) })
}

func (p *process) isFenced(epoch fs.Epoch, s fs.SessionID) bool {
	return !catalog.IsReserved(s) && must.Get(p.entry().Outcome(fs.TxID{Session: s, Seq: math.MaxUint64}, epoch)) != state.Undecided
}
