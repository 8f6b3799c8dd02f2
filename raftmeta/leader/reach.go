package leader

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"dfs/fs"
	"dfs/raftmeta/leases"
	"dfs/raftmeta/state"
)

// beginDrained is begin for a transaction that may put files out of the reach of other sessions, by
// a move or by new rights of a directory. Their work on these files would be refused afterwards, so
// they commit first. No names are locked meanwhile.
func (m committer) beginDrained(ctx context.Context, tx *fs.Tx, drained []fs.SessionID) (*leases.Transaction, error) {
	work, err := m.begin(ctx, tx)
	if err != nil || m.opts.Journal { // a journal moves no directory into another, and only that of 0.2.0 closes one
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
	end, err := m.drain(ctx, losers)
	if err == nil {
		work, err = m.beginDrained(ctx, tx, append(drained, losers...))
	}
	if err != nil {
		end()
		return nil, err
	}
	work.AtEnd(end)
	return work, nil
}

// drain is leases.Manager.Drain for several sessions at once.
func (m committer) drain(ctx context.Context, sessions []fs.SessionID) (end func(), err error) {
	var all errgroup.Group
	ends := make([]func(), len(sessions))
	for i, s := range sessions {
		all.Go(func() (err error) {
			ends[i], err = m.l.sessions.leases.Drain(ctx, s)
			return err
		})
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}, all.Wait()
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

// awaitOpenings has other mounts commit their changes of the directories that keep a session with a
// Squash from an inode. A chmod that opens such a directory may still be in a journal, and a call on an
// open file or a working directory meets no lease above it. The session could revoke the same leases
// with a Getattr.
func (l *Leader) awaitOpenings(ctx context.Context, who fs.Caller, ino fs.Ino) error {
	var awaited []fs.Ino
	for {
		var closed []fs.Ino
		_ = l.local(func(v *readView) error { // the read that follows reports errors
			seen, err := v.seenBy(who)
			if err == nil {
				closed = slices.DeleteFunc(seen.ClosedAbove(ino), func(dir fs.Ino) bool { return slices.Contains(awaited, dir) })
			}
			return err
		})
		if len(closed) == 0 {
			return nil
		}
		if _, err := l.awaitLeases(ctx, leases.Wish{Session: who.Session}, closed...); err != nil {
			return err
		}
		awaited = append(awaited, closed...)
	}
}
