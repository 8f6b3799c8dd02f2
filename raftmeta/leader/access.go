package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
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
	ClosedAbove(ino fs.Ino) []fs.Ino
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

// findOutsideOp returns the first operation of a transaction that would revoke a lease outside the
// session's subtree. It only protects the caches of other mounts: the state machine checks the
// rights in any case, and reports the errors that are ignored here.
func (l *Leader) findOutsideOp(s fs.Session, tx *fs.Tx) (op int, found bool) {
	if s.Root == fs.RootIno {
		return 0, false
	}
	isLeased := func(ino fs.Ino) bool { return l.sessions.leases.IsHeldByOthers(s.ID, ino) }
	_ = l.local(func(v *readView) error {
		// Without the Squash, because an earlier operation may change the permissions.
		subtree := v.As(&state.SessionRecord{Session: fs.Session{Root: s.Root}})
		isOutside := func(ino fs.Ino) bool { return errors.Is(subtree.CheckAccess(ino), fs.ErrAccess) }
		byNumber := func(ino fs.Ino) bool { return isLeased(ino) && isOutside(ino) }
		byName := func(n fs.Name) bool {
			child, err := v.Child(n.Dir, n.Name)
			return err == nil && isLeased(child) && isOutside(n.Dir)
		}
		op = slices.IndexFunc(tx.Ops, func(op fs.Op) bool {
			e := op.Effects()
			return slices.ContainsFunc(e.Changes, byNumber) || slices.ContainsFunc(e.Reads, byNumber) ||
				!e.NewNames && slices.ContainsFunc(e.Names, byName)
		})
		found = op >= 0
		return nil
	})
	return op, found
}
