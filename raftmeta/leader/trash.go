package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader/internal/trash"
	"dfs/raftmeta/space"
)

// keepTrash purges the trash until the term ends.
func (l *Leader) keepTrash() {
	k := trash.Keeper{Local: l.log.Local, Logger: l.logger, NamesMax: trash.NamesMax, Shortage: l.trashShortage,
		BatchOps: l.ownBatchOps, Spent: l.noteTrashSpent, Start: l.cfg.Trash && l.cfg.Faults.At("trash.start") == nil}
	k.Change = func(ctx context.Context, m command.Command) error {
		names := 0
		if tend, ok := m.(*command.TendTrash); ok {
			names = len(tend.Purge)
		}
		_, err := l.changeInTurn(ctx, m, names)
		return err
	}
	for l.ctx.Err() == nil {
		did, err := k.Step(l.ctx)
		if err != nil && l.ctx.Err() == nil {
			l.logger.Warn("cannot purge the trash; trying again", "err", err)
		}
		if !did || err != nil {
			_ = retry.Sleep(l.ctx, l.cfg.Steps)
		}
	}
}

func (l *Leader) noteTrashSpent(end fs.Cookie) { l.trashSpent.Store(uint64(end)) }

// metadataLow is the space for log entries below which the trash gives way, in bytes. A member refuses
// new files only when it has a third of that.
const metadataLow = 3 * space.Accepted

// The values of trash.Shortage.Pause: the usual one, that for when writers are about to wait, and that in
// which a witness reports the space of the last purge.
const (
	purgePause        = 30 * time.Second
	purgePauseTight   = time.Second
	purgePauseWitness = 15 * time.Second
)

// trashShortage implements trash.Keeper.Shortage.
func (l *Leader) trashShortage() (short trash.Shortage, _ error) {
	nodes, err := l.disks()
	for _, member := range l.log.LogSpace() {
		isAlive := func(n fs.NodeInfo) bool { return n.ID == member.Node && n.State == fs.NodeAlive }
		if (member.Full || member.Bytes < metadataLow) && slices.ContainsFunc(nodes.Nodes, isAlive) {
			return trash.Shortage{Reason: fmt.Sprintf("node %s has little space for metadata", member.Node), Metadata: true}, err
		}
	}
	if short = l.witnessShortage(nodes); short.Witness != nil {
		return short, err
	}
	l.witnessRelief.Forget()
	stuck := l.isRepairStuck()
	if err != nil || nodes.Shortage(space.LeftByTrash, stuck).Bytes == 0 {
		return short, err
	}
	short.Reason, short.Pause = "the disks are filling up", purgePause
	if nodes.FreeSoon(space.Tight) < 0 {
		short.Pause = purgePauseTight
	}
	if nodes.Shortage(space.LeftByTrash, false).Bytes == 0 {
		short.Reason = "a repair needs the space"
	}
	err = l.local(func(s *readView) error {
		r, c, err := l.relief(s.View)
		lack := r.Shortage(space.LeftByTrash).Bytes
		short.Bytes = lack - min(lack, c.Coming())
		return err
	})
	return short, err
}

// witnessShortage is zero unless a full witness is all that makes writes fail. Without a writer it only has
// the trash searched.
func (l *Leader) witnessShortage(nodes space.Cluster) (short trash.Shortage) {
	witnesses, ok := nodes.StandIns()
	lack := fs.BlobMax - witnesses.FreeSoon(space.Writes)
	if !ok || lack <= 0 || nodes.Writers() == 0 {
		return short
	}
	short = trash.Shortage{Reason: "a server is away, and the witness is full", Witness: &l.witnessRelief,
		WitnessLack: uint64(lack), Pause: purgePauseWitness}
	if l.isWriting() {
		short.Bytes = uint64(fs.BlobMax - witnesses.FreeSoon(space.Tight))
	}
	return short
}

// pruneTrees takes removed trees apart until the term ends.
func (l *Leader) pruneTrees() {
	p := trash.Pruner{Local: l.log.Local, Prune: l.prune, BatchOps: l.ownBatchOps}
	for l.ctx.Err() == nil {
		switch did, err := p.Step(l.ctx); {
		case err != nil && l.ctx.Err() == nil:
			l.logger.Warn("cannot go on with the removal of a tree; trying again", "err", err)
			_ = retry.Sleep(l.ctx, l.cfg.Retry)
		case !did:
			select {
			case <-l.treeRemoved:
			case <-l.ctx.Done():
			}
		}
	}
}

// wakePruner is called when a command may have begun the removal of a tree. It does not block.
func (l *Leader) wakePruner() {
	select {
	case l.treeRemoved <- struct{}{}:
	default:
	}
}

// prune proposes m as if it were a transaction of a session that holds no lease.
func (l *Leader) prune(ctx context.Context, m *command.PruneTree) error {
	if err := l.cfg.Faults.At("prune.propose"); err != nil {
		return err
	}
	ctx, cancel := l.withDeadline(ctx)
	defer cancel()
	tx := &fs.Tx{}
	for _, n := range m.Names {
		tx.Ops = append(tx.Ops, &fs.Unlink{Parent: n.Dir, Name: n.Name})
	}
	work, err := committer{l: l}.begin(ctx, tx)
	if err != nil {
		return err
	}
	endTurn, err := l.turns.Take(ctx, 0, len(m.Names))
	if err != nil {
		work.End(false)
		return err
	}
	defer endTurn()
	o := l.propose(ctx, m, func(Outcome) { work.End(false) })
	return errors.Join(o.Err, fs.FromCode(o.Answer.Err))
}

// propose proposes a transaction whose leases have been released. If it removes a tree, that is
// checked first. After a refusal nothing was proposed, and settled is not called.
func (m committer) propose(ctx context.Context, tx *fs.Tx, encoded []byte, settled func(Outcome)) (o Outcome, refusal error) {
	l := m.l
	at := slices.IndexFunc(tx.Ops, func(op fs.Op) bool { _, is := op.(*fs.RemoveTree); return is })
	if at < 0 {
		endTurn, err := l.takeTurn(ctx, tx)
		if err != nil {
			settled(Outcome{Err: err})
			return Outcome{Err: err}, nil
		}
		defer endTurn()
		l.removals.Pass(tx, func() { o = l.log.Propose(ctx, encoded, settled) })
		return o, nil
	}
	r, refusal := trash.NewRemoval(tx.Ops, at, l.log.Local)
	if refusal != nil {
		return o, refusal
	}
	r.Settle = func(ctx context.Context, inos []fs.Ino) error {
		_, err := l.sessions.leases.Read(ctx, tx.ID.Session, fs.LeaseNone, inos...)
		return err
	}
	r.Propose = func() { o = l.log.Propose(ctx, encoded, func(o Outcome) { settled(o); l.wakePruner() }) }
	refusal = l.local(func(v *readView) error { // a refusal must tell nothing about what the session may not see
		s, err := v.session(fs.Session{ID: tx.ID.Session, Epoch: tx.Epoch})
		if err != nil {
			return err
		}
		if s.Squash.On() { // the state machine would refuse it, too
			return fs.ErrAccess
		}
		return errors.Join(s.CheckWritable(), v.As(s).CheckAccess(r.Op.Parent))
	})
	if refusal != nil {
		return o, refusal
	}
	checking, cancel := context.WithTimeout(ctx, l.cfg.Operation/2)
	defer cancel()
	refusal = l.removals.Remove(checking, r)
	return o, refusal
}
