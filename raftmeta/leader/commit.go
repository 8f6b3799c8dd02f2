package leader

import (
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// Commit implements fs.Committer.
func (l *Leader) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	cmd := &command.Tx{Tx: *tx}
	if err := state.CheckKnown(cmd, l.level); err != nil {
		return nil, fmt.Errorf("commit: %w", err)
	}
	return l.commit(ctx, tx, command.Encode(cmd))
}

// Abort implements fs.Committer.
func (l *Leader) Abort(ctx context.Context, epoch fs.Epoch, tx fs.TxID) (*fs.TxResult, error) {
	if err := l.mayUse(ctx, fs.Session{ID: tx.Session, Epoch: epoch}); err != nil {
		return nil, fmt.Errorf("abort: %w", err)
	}
	o := l.log.Propose(ctx, command.Encode(&command.Abort{Tx: tx, Epoch: epoch}), nil)
	if o.Err != nil {
		return nil, fmt.Errorf("abort: %w", o.Err)
	}
	return decision(&o.Answer)
}

// decision returns the result of a transaction.
func decision(reply *state.Reply) (*fs.TxResult, error) {
	if err := fs.FromCode(reply.Err); err != nil {
		return nil, fmt.Errorf("commit: %w", err)
	}
	if reply.Tx == nil {
		return nil, fmt.Errorf("commit: the state machine gave no result: %w", fs.ErrInternal)
	}
	return reply.Tx, nil
}

// commit decides a transaction. It first pins the inodes that the transaction creates with Pin,
// even if it may be a repetition: an earlier leader may have decided it, whose reply was lost.
func (l *Leader) commit(ctx context.Context, tx *fs.Tx, encoded []byte) (*fs.TxResult, error) {
	session := fs.Session{ID: tx.ID.Session, Epoch: tx.Epoch}
	e, err := l.ownSession(ctx, session)
	if err != nil {
		return nil, fmt.Errorf("commit: %w", err)
	}
	fresh, err := l.pinCreated(ctx, e.Session, createdPinned(tx))
	if c := fs.LeasesOf(ctx); err == nil && c != nil { // these stay pinned, whatever the outcome is
		_, err = l.pinCreated(ctx, e.Session, c.Open)
	}
	if err != nil {
		return nil, fmt.Errorf("commit: pin the inodes that the session has open: %w", err)
	}
	var result *fs.TxResult
	if kind := growthOf(tx); kind != fs.AddsNothing {
		err = l.reserveLogSpace(ctx, kind, len(encoded))
	}
	switch {
	case err == nil:
		result, err = l.decide(ctx, tx, encoded)
	case errors.Is(err, fs.ErrNoSpace):
		l.logger.Debug("a transaction is refused", "tx", tx.ID.String(), "err", err)
		result, err = l.refuseForSpace(ctx, tx)
	default:
		err = fmt.Errorf("commit: %w", err)
	}
	if err == nil && result.Err != fs.CodeOK {
		l.sessions.unpinRefused(session, fresh)
	}
	return result, err
}

// pinCreated pins inodes that a transaction is about to create, and returns those that were not
// pinned before.
func (l *Leader) pinCreated(ctx context.Context, s fs.Session, created []fs.Ino) ([]fs.Ino, error) {
	if len(created) == 0 {
		return nil, nil
	}
	created, err := l.pinnable(ctx, s, created) // of the others, the transaction will be refused
	if err != nil {
		return nil, err
	}
	return l.sessions.pinCreated(ctx, s, created)
}

// createdPinned lists the inodes that a transaction creates with Pin.
func createdPinned(tx *fs.Tx) (list []fs.Ino) {
	for _, op := range tx.Ops {
		if c, ok := op.(*fs.Create); ok && c.Pin {
			list = append(list, c.Ino)
		}
	}
	return list
}

// pinCreated registers the pins of inodes that are about to be created, and returns those that were
// not pinned before. DESIGN.md, "Pins and orphans", explains why none of them is being reaped.
func (t *sessionTable) pinCreated(ctx context.Context, s fs.Session, inos []fs.Ino) (fresh []fs.Ino, err error) {
	err = t.withSession(ctx, s, func(e *session) error {
		if len(e.pins)+len(inos) > pinsMax {
			// Not ErrTooLarge, which says that the transaction has not been decided: an earlier
			// attempt may have been.
			return fmt.Errorf("the session has %d pins: %w", len(e.pins), fs.ErrUnavailable)
		}
		for _, ino := range inos {
			if _, ok := e.pins[ino]; !ok {
				fresh = append(fresh, ino)
			}
			t.pin(e, ino)
		}
		return nil
	})
	return fresh, err
}

// unpinRefused removes the pins of inodes that will not be created, because their transaction was
// refused.
func (t *sessionTable) unpinRefused(s fs.Session, inos []fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.sessions[s.ID]
	if e == nil || e.Epoch != s.Epoch {
		return
	}
	for _, ino := range inos {
		t.unpin(e, ino)
	}
}
