package leader

import (
	"context"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader/internal/turns"
	"dfs/raftmeta/state"
)

// takeTurn waits until a transaction may be proposed; see package turns. If the mount has not heard
// which size its batches should have now, it gets an event at once.
func (l *Leader) takeTurn(ctx context.Context, tx *fs.Tx) (end func(), err error) {
	if extents := remapped(tx); extents > 0 { // no program waits for compaction
		return l.turns.Take(ctx, 0, extents+len(tx.Ops))
	}
	if turns.IsBatch(len(tx.Ops)) {
		s := l.sessions.streamOf(tx.ID.Session)
		if s != nil && int(s.batchOps.Load()) != l.turns.BatchOps(tx.ID.Session) {
			l.announcer.greet(s)
		}
	}
	return l.turns.Take(ctx, tx.ID.Session, len(tx.Ops))
}

func remapped(tx *fs.Tx) (extents int) {
	for _, op := range tx.Ops {
		if remap, is := op.(*fs.Remap); is {
			extents += len(remap.From)
		}
	}
	return extents
}

func (t *sessionTable) streamOf(id fs.SessionID) *stream {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.sessions[id]; e != nil {
		return e.stream
	}
	return nil
}

// ownBatchOps returns how many names or inodes a command of background work should have; 0: any number.
func (l *Leader) ownBatchOps() int { return l.turns.BatchOps(0) }

// changeInTurn is change for background work that costs as much as some operations.
func (l *Leader) changeInTurn(ctx context.Context, cmd command.Command, ops int) (state.Reply, error) {
	end, err := l.turns.Take(ctx, 0, ops)
	if err != nil {
		return state.Reply{}, err
	}
	defer end()
	return l.change(ctx, cmd)
}
