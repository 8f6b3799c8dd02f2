package leader

import (
	"context"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/leases"
	"dfs/raftmeta/state"
)

// beginDrained is begin for a transaction that may put files out of the reach of other sessions, by
// a move or by new rights of a directory. Their work on these files would be refused afterwards, so
// they commit first. No names are locked meanwhile.
func (m committer) beginDrained(ctx context.Context, tx *fs.Tx, drained []fs.SessionID) (*leases.Transaction, error) {
	work, err := m.begin(ctx, tx)
	if err != nil || m.opts.Journal { // a journal neither closes a directory, nor moves one into another
		return work, err
	}
	losers, startsTrash, err := m.effectsBelow(tx, drained)
	if len(losers) == 0 && err == nil && startsTrash {
		_, err = m.l.awaitTidy(ctx) // mounts have dropped the data of what they deleted while it was off
	}
	if len(losers) == 0 && err == nil {
		return work, nil
	}
	work.End(false)
	if err != nil {
		return nil, err
	}
	return m.drainAndBegin(ctx, tx, losers, drained)
}

// drainAndBegin keeps the losers from acknowledging new work until the transaction has ended.
func (m committer) drainAndBegin(ctx context.Context, tx *fs.Tx, losers, drained []fs.SessionID) (work *leases.Transaction, err error) {
	if len(losers) == 0 {
		return m.beginDrained(ctx, tx, drained)
	}
	end, err := m.l.sessions.leases.Drain(ctx, losers[0])
	if err == nil {
		work, err = m.drainAndBegin(ctx, tx, losers[1:], append(drained, losers[0]))
	}
	if err != nil {
		end()
		return nil, err
	}
	work.AtEnd(end)
	return work, nil
}

// effectsBelow returns the other sessions that may lose files by a transaction and are not drained.
// It also reports whether the transaction switches the trash on for any directory.
func (m committer) effectsBelow(tx *fs.Tx, drained []fs.SessionID) (losers []fs.SessionID, startsTrash bool, err error) {
	move, err := m.moveBy(tx)
	if err != nil || len(move.Closings) == 0 {
		return nil, move.StartsTrash, err
	}
	writers := m.l.sessions.boundWriters(append(drained, tx.ID.Session))
	err = m.l.local(func(v *readView) error {
		for _, s := range writers {
			if slices.Contains(move.Leaves, s.Root) ||
				s.Squash.On() && slices.ContainsFunc(move.Closings, v.As(&state.SessionRecord{Session: s}).MayLoseFiles) {
				losers = append(losers, s.ID)
			}
		}
		return nil
	})
	return losers, move.StartsTrash, err
}

// moveBy sums up what the operations of a transaction change for the files below directories.
func (m committer) moveBy(tx *fs.Tx) (all state.Move, err error) {
	all.StartsTrash = slices.ContainsFunc(tx.Ops, fs.MaySwitchTrashOn)
	for _, op := range tx.Ops {
		if rename, ok := op.(*fs.Rename); ok && rename.Parent != rename.NewParent {
			err = m.l.local(func(v *readView) error {
				one := v.MoveBy(rename)
				all.Leaves, all.Closings = append(all.Leaves, one.Leaves...), append(all.Closings, one.Closings...)
				all.StartsTrash = all.StartsTrash || one.StartsTrash
				return nil
			})
		} else if state.ChangesRightsOf(op) != 0 {
			err = m.l.local(func(v *readView) error {
				if c, ok := v.ClosingBy(op); ok {
					all.Closings = append(all.Closings, c)
				}
				return nil
			})
		}
		if err != nil {
			break
		}
	}
	return all, err
}

// boundWriters returns the writable sessions that have a subtree or a Squash, and are not in except.
func (t *sessionTable) boundWriters(except []fs.SessionID) (list []fs.Session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, e := range t.sessions {
		if !e.ReadOnly && (e.Root != fs.RootIno || e.Squash.On()) && !slices.Contains(except, id) {
			list = append(list, e.Session)
		}
	}
	return list
}
