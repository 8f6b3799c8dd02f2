package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// LockedInos are the files on which others have asked for locks while a session was suspended.
type LockedInos = record.LockedInos

// Suspension is the number of a suspension.
type Suspension = record.Suspension

// ConflictOf says why a suspended session cannot go on with its work. It returns "" if no other
// session has changed what the work depends on, or may have had one of its locks.
func (v View) ConflictOf(id fs.SessionID, work *fs.Work) (string, error) {
	s, ok, err := v.Session(id)
	if !ok {
		return "", cmp.Or(err, fmt.Errorf("session %d: %w", id, fs.ErrFenced))
	}
	if i := slices.IndexFunc(work.Locked, s.LockedByOthers.MayHave); i >= 0 {
		return fmt.Sprintf("another session may have had its lock on inode %d", work.Locked[i]), nil
	}
	own, err := v.ownChanges(id)
	if err != nil {
		return "", err
	}
	for _, b := range work.Bases {
		if holds, err := v.isCurrent(&s, b, own[b.Ino]); err != nil || !holds {
			return fmt.Sprintf("inode %d has changed while it was away", b.Ino), err
		}
	}
	return "", nil
}

// isCurrent reports whether the inode of a base is unchanged since the suspension. If that has no number,
// Versions must prove it. own has the session's last stored result for the inode, if any.
func (v View) isCurrent(s *SessionRecord, b fs.Base, own fs.Attr) (bool, error) {
	if s.ReadOnly && b.Mode == fs.LeaseExclusive {
		return false, nil
	}
	now, err := v.Getattr(b.Ino)
	switch {
	case errors.Is(err, fs.ErrNotExist) && own.Ino != 0:
		return own.Nlink == 0, nil
	case errors.Is(err, fs.ErrNotExist):
		return b.IsNew && (!s.Bound() || s.Allocated(b.Ino)), nil
	case err == nil:
		err = v.As(s).CheckAccess(b.Ino)
	}
	if errors.Is(err, fs.ErrAccess) {
		return false, nil
	}
	if err != nil || s.Suspension == 0 {
		return now.Version == max(b.Version, own.Version), err
	}
	i, err := record.ReadInode(v.r, b.Ino)
	return i != nil && i.ChangedAfter < s.Suspension, err
}

// ownChanges returns the newest attributes in the stored results of a session. Their replies may be
// lost.
func (v View) ownChanges(id fs.SessionID) (map[fs.Ino]fs.Attr, error) {
	newest := map[fs.Ino]fs.Attr{}
	return newest, record.EachResult(v.r, id, func(_ fs.TxID, tx *fs.TxResult) {
		for _, r := range tx.Results {
			for _, a := range []fs.Attr{r.Attr, r.Parent, r.Replaced} {
				if a.Version > newest[a.Ino].Version {
					newest[a.Ino] = a
				}
			}
		}
	})
}

// WasCommittedLast reports whether a transaction is among the last ones of its session, and was
// committed.
func (v View) WasCommittedLast(tx fs.TxID) (bool, error) {
	if r, err := record.ReadResult(v.r, tx); r != nil || err != nil { // the mount has given the session up
		return err == nil && r.Err == fs.CodeOK, err
	}
	return record.Get(v.r, record.CommittedKey(tx), &record.Empty{})
}
