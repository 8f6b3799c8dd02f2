package storage

import (
	"context"
	"errors"
	"math"
	"slices"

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
func (p *process) entry() *cluster.Entry { return &p.s.log[p.applied-1] }

func (p *process) applyUpTo(index uint64) {
	for p.applied < index {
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
	e := p.entry()
	return fn(e.View, catalog.Position{Index: e.Index, Term: e.Term})
}

func (p *process) AppliedNotify() (uint64, <-chan struct{}) { return p.applied, p.advanced.Next() }

func (p *process) Leader() (term uint64, leads bool) {
	if p.leads == nil || p.leads.HasEnded() || p.leads.Number() < p.entry().Term || p.ctx.Err() != nil {
		return p.entry().Term, false
	}
	return p.leads.Number(), true
}

func (p *process) ProposeIn(ctx context.Context, term uint64, cmd command.Command) (state.Reply, error) {
	if now, leads := p.Leader(); !leads || now != term {
		return state.Reply{}, fs.ErrNotLeader
	}
	o := p.leads.Propose(ctx, command.Encode(cmd), nil)
	return o.Answer, o.Err
}

func (p *process) Committed(ctx context.Context) (uint64, error) {
	return cluster.Call(ctx, p.peers.conn, "Committed", "", func(context.Context, *leader.Leader) (uint64, error) {
		return uint64(len(p.s.log)), nil
	})
}

func (p *process) GiveUpReplicas(ctx context.Context, blobs []fs.BlobID) error {
	for _, id := range blobs {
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
