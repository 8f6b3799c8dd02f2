package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/replica/internal/work"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// makeStripe has a node with one of the data blobs stage the parity, and proposes the stripe.
func (e *Encoder) makeStripe(ctx context.Context, term uint64, p *stripePlan) error {
	m := &command.MakeStripe{}
	var ids []fs.BlobID
	for _, d := range p.data {
		others := slices.DeleteFunc(slices.Clone(d.Replicas), func(id fs.NodeID) bool { return id == d.node.ID })
		change := command.SetReplicas{Blob: d.ID, Remove: others}
		if !slices.Contains(d.Replicas, d.node.ID) {
			change.Add = []fs.NodeID{d.node.ID}
		}
		if err := cmp.Or(e.rate.WaitN(ctx, int(d.Length)), e.checkLive(ctx, d.ID, others)); err != nil {
			return err
		}
		m.Data, ids = append(m.Data, change), append(ids, d.ID)
	}
	if !e.claim(ids...) {
		return fmt.Errorf("a blob is being moved: %w", fs.ErrBusy)
	}
	defer e.release(ids...)
	var at catalog.Position
	if err := e.Meta.View(func(v state.View, now catalog.Position) error { at = now; return p.checkCurrent(v) }); err != nil {
		return err
	}
	t, staged := e.encodingTask(p, at, term)
	result, err := work.Send(ctx, e.Env, p.data[rand.IntN(len(p.data))].node.ID, t)
	if err != nil {
		e.Abandon(staged...)
		for _, id := range ids {
			e.Diagnose(ctx, id)
		}
		return err
	}
	m.Sums, m.Parity, m.CheckedAfter = result.Sums, result.Parity, e.checkedAfter(at.Index)
	if err = propose(ctx, e.Env, "encode.propose", term, m); err != nil {
		if errors.Is(err, errRefused) { // otherwise the stripe may still be made
			e.Abandon(staged...)
		}
		return err
	}
	e.Counters.Coded.Add(uint64(len(m.Data)))
	e.Log.Debug("coded blobs", "stripe", m.Parity[0].ID.String(), "code", p.code.String(), "first", m.Data[0].Blob.String())
	return nil
}

// checkCurrent returns ErrBusy if a data blob has left the node that is to keep it, since its record was
// read. The task would verify the old copy, and the stripe would keep another one.
func (p *stripePlan) checkCurrent(v state.View) error {
	for _, d := range p.data {
		now, exists, err := v.Blob(d.ID)
		if err != nil {
			return err
		}
		if exists && slices.Contains(d.Replicas, d.node.ID) && !slices.Contains(now.Replicas, d.node.ID) {
			return fmt.Errorf("blob %s has left node %s: %w", d.ID, d.node.ID, fs.ErrBusy)
		}
	}
	return nil
}

// encodingTask returns the task for a stripe, and the copies that it stages.
func (e *Encoder) encodingTask(p *stripePlan, at catalog.Position, term uint64) (_ *blob.Task, staged []Copy) {
	label, plan := e.labels.Next(blob.RepairSession, at, term), []blob.Shard(nil)
	for _, d := range p.data {
		plan = append(plan, blob.Shard{Blob: d.Info(), Node: d.node.ID})
		if !slices.Contains(d.Replicas, d.node.ID) {
			staged = append(staged, Copy{d.node.ID, blob.Staged{ID: d.ID, Tx: label.ID}})
		}
	}
	for _, node := range p.parity {
		label := e.parities.Next(fs.ParitySession, at, term)
		plan = append(plan, blob.Shard{Parity: label, Node: node.ID})
		staged = append(staged, Copy{node.ID, blob.Staged{ID: work.ParityID(label), Tx: label.ID}})
	}
	return &blob.Task{Term: term, Label: label, Encoding: plan}, staged
}

// checkLive returns an error if one of the nodes still has its copy staged by a recent repair. If
// that replica were removed now, the node would keep the copy until the next term; see DESIGN.md,
// "Settle". That does not hold for a copy that this leader remembers, because it drops that itself.
func (e *Encoder) checkLive(ctx context.Context, id fs.BlobID, nodes []fs.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, e.Pool.GetTimeout)
	defer cancel()
	for _, n := range e.Pool.Members() {
		if !slices.Contains(nodes, n.ID) {
			continue
		}
		store, err := e.StoreOf(n)
		if err != nil {
			return err
		}
		list, err := store.List(ctx, blob.JustBelow(id), 1)
		if err != nil {
			return fmt.Errorf("ask node %s for its copy of blob %s: %w", n.ID, id, err)
		}
		if len(list) > 0 && list[0].ID == id && list[0].Staged &&
			!e.renewAdded(Copy{n.ID, blob.Staged{ID: id, Tx: list[0].Tx.ID}}) {
			return fmt.Errorf("blob %s is not live yet on node %s: %w", id, n.ID, fs.ErrBusy)
		}
	}
	return nil
}

// renewAdded reports whether noteAdded still has a copy, and then keeps it for another settleMax.
func (c *Copier) renewAdded(added Copy) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.added, func(a addedCopy) bool { return a.Copy == added })
	if i >= 0 {
		c.added[i].at = time.Now()
	}
	return i >= 0
}
