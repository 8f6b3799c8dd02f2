package leader

import (
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leases"
	"dfs/raftmeta/state"
)

// reading is the state as a caller sees it: a state.View, or the part of it that a session may see.
type reading interface {
	Lookup(dir fs.Ino, name string) (fs.Attr, error)
	Getattr(ino fs.Ino) (fs.Attr, error)
	Readdir(dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error)
	Names(dir fs.Ino, after fs.Cookie, limit int) ([]fs.Dirent, error)
	ReaddirSorted(dir fs.Ino, from string, limit int) (fs.Listing, error)
	CheckAccess(ino fs.Ino) error
	Readlink(ino fs.Ino) (string, error)
	LayoutUntil(ino fs.Ino, off, length, needed uint64) (*fs.Layout, error)
	Getxattr(ino fs.Ino, name string) ([]byte, error)
	Listxattr(ino fs.Ino) ([]string, error)
	StatfsReaped(ino fs.Ino, whole fs.Statfs, isOpen func(fs.Ino) bool) (fs.Statfs, error)
	InodeRecords(ino fs.Ino) ([]fs.Record, error)
	ExtentRecords(ino fs.Ino, withData bool) ([]fs.Record, error)
	NameRecord(dir fs.Ino, name string) ([]fs.Record, error)
}

// seenBy returns the state as a caller may see it. A certificate that does not allow all files can
// read only under a session.
func (s *readView) seenBy(who fs.Caller) (reading, error) {
	if who.Session == 0 {
		if who.Owner.Scope.HidesFiles() {
			return nil, fmt.Errorf("a certificate that is bound to a subtree or to users reads under a session: %w", fs.ErrAccess)
		}
		return s.Whole(), nil
	}
	record, err := s.session(fs.Session{ID: who.Session, Epoch: who.Epoch})
	if err == nil {
		err = checkOwner(&record.Session, record.Owner, who.Owner)
	}
	if err != nil {
		return nil, err
	}
	return s.As(record), nil
}

// session returns the record of a live session. ErrFenced: it has ended.
func (s *readView) session(id fs.Session) (*state.SessionRecord, error) {
	record, ok, err := s.Session(id.ID)
	if err == nil && (!ok || record.Epoch != id.Epoch) {
		err = fmt.Errorf("session %d: %w", id.ID, fs.ErrFenced)
	}
	return &record, err
}

// checkOwner returns ErrPermission if who has not opened the session. Without TLS callers have no
// owner, and may use every session.
func checkOwner(s *fs.Session, owner, who fs.Owner) error {
	if who == owner || who == (fs.Owner{}) {
		return nil
	}
	return fmt.Errorf("session %d belongs to another certificate: %w", s.ID, fs.ErrPermission)
}

// ownSession is sessionTable.find for a session that the caller may use. ErrPermission: it belongs
// to another owner.
func (l *Leader) ownSession(ctx context.Context, s fs.Session) (*session, error) {
	e, err := l.sessions.find(ctx, s)
	if err != nil {
		return nil, err
	}
	return e, checkOwner(&s, e.owner, fs.CallerOf(ctx).Owner)
}

// mayUse returns an error if the caller may not use a session: ErrPermission, or ErrFenced if it
// has ended.
func (l *Leader) mayUse(ctx context.Context, s fs.Session) error {
	if fs.CallerOf(ctx).Owner == (fs.Owner{}) {
		return nil
	}
	_, err := l.ownSession(ctx, s)
	return err
}

// RevokeCertificate implements that method of fs.Certificates. The command ends the sessions in the
// replicated state; their leases and locks are released here.
func (l *Leader) RevokeCertificate(ctx context.Context, name string) error {
	_, err := l.change(ctx, &command.RevokeCertificate{Name: name, Time: fs.TimeOf(time.Now())})
	if err == nil {
		err = l.sessions.sync(true)
	}
	if err != nil {
		return fmt.Errorf("revoke the certificates named %q: %w", name, err)
	}
	return nil
}

// Mirror implements that method of fs.Mirrors.
func (l *Leader) Mirror(ctx context.Context) (m fs.Mirror, err error) {
	err = l.read(ctx, func(s *readView) (err error) {
		m, err = s.Mirror()
		return err
	})
	return m, err
}

// SetMirror implements that method of fs.Mirrors. Mounts commit their work before they become read-only.
func (l *Leader) SetMirror(ctx context.Context, m fs.Mirror) error {
	old, err := l.Mirror(ctx)
	if err == nil && !old.Active() {
		err = l.FlushMounts(ctx)
	}
	if err == nil {
		_, err = l.change(ctx, &command.SetMirror{Mirror: m})
	}
	if err != nil {
		return err
	}
	return l.sessions.sync(true)
}

// beginDrained is begin for a transaction that may move a directory out of the subtrees of other
// sessions. Their work below it would be refused afterwards, so they commit first. No names are
// locked meanwhile.
func (m committer) beginDrained(ctx context.Context, tx *fs.Tx, drained []fs.SessionID) (*leases.Transaction, error) {
	work, err := m.begin(ctx, tx)
	if err != nil || m.opts.Journal { // a journal moves no directory into another
		return work, err
	}
	move, err := m.moveBy(tx)
	s := m.l.sessions.writerIn(move.Leaves, append(drained, tx.ID.Session))
	if s == 0 && err == nil && move.StartsTrash {
		_, err = m.l.awaitTidy(ctx) // mounts have dropped the data of what they deleted while it was off
	}

	if s == 0 && err == nil {
		return work, nil
	}
	if work.End(false); err != nil {
		return nil, err
	}
	end, err := m.l.sessions.leases.Drain(ctx, s)
	if err == nil {
		work, err = m.beginDrained(ctx, tx, append(drained, s))
	}
	if err != nil {
		end()
		return nil, err
	}
	work.AtEnd(end)
	return work, nil
}

// moveBy reports which subtrees a transaction moves directories out of, and whether it switches the
// trash on for any directory.
func (m committer) moveBy(tx *fs.Tx) (all state.Move, err error) {
	all.StartsTrash = slices.ContainsFunc(tx.Ops, fs.MaySwitchTrashOn)
	for _, op := range tx.Ops {
		if rename, ok := op.(*fs.Rename); ok && rename.Parent != rename.NewParent && err == nil {
			err = m.l.local(func(v *readView) error {
				one := v.MoveBy(rename)
				all.Leaves, all.StartsTrash = append(all.Leaves, one.Leaves...), all.StartsTrash || one.StartsTrash
				return nil
			})
		}
	}
	return all, err
}

// writerIn returns a writable session that has mounted one of roots and is not in except. It
// returns 0 if there is none.
func (t *sessionTable) writerIn(roots []fs.Ino, except []fs.SessionID) fs.SessionID {
	if len(roots) == 0 {
		return 0
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	for id, e := range t.sessions {
		if !e.ReadOnly && slices.Contains(roots, e.Root) && !slices.Contains(except, id) {
			return id
		}
	}
	return 0
}
