package state

import (
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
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
	if isUnchanged, err := v.isUnchanged(s, b.Ino); isUnchanged || err != nil || len(b.Names) == 0 {
		return isUnchanged, err
	}
	return v.hasOnlyOtherNamesChanged(s, b)
}

func (v View) isUnchanged(s *SessionRecord, ino fs.Ino) (bool, error) {
	i, err := record.ReadInode(v.r, ino)
	return i != nil && i.ChangedAfter < s.Suspension, err
}

// hasOnlyOtherNamesChanged reports whether others have left the rules and the names of a base
// alone. An inode changes whenever it gets or loses a name. So a name that refers to an unchanged
// inode is unchanged. If others have removed one of the names, the base of its inode fails.
func (v View) hasOnlyOtherNamesChanged(s *SessionRecord, b fs.Base) (bool, error) {
	seen := NewPartial() // as the mount would see the directory now
	records, err := v.As(s).InodeRecords(b.Ino)
	if err == nil {
		err = seen.Learn(records, func(fs.Ino, bool) bool { return true })
	}
	if err != nil || b.Rules == 0 || seen.RulesOf(b.Ino) != b.Rules {
		return false, err
	}
	for _, name := range b.Names {
		a, err := v.As(s).Lookup(b.Ino, name)
		switch fs.CodeOf(err) {
		case fs.CodeNotExist:
			continue
		case fs.CodeAccess, fs.CodeNotDir, fs.CodeInvalid, fs.CodeNameTooLong:
			return false, nil
		}
		if err != nil {
			return false, err
		}
		if isUnchanged, err := v.isUnchanged(s, a.Ino); !isUnchanged {
			return false, err
		}
	}
	return true, nil
}

// RulesOf returns a checksum of all that decides whether the names in a directory may be changed,
// and what new inodes there inherit. It returns 0 if a record is missing.
func (p *Partial) RulesOf(dir fs.Ino) uint64 {
	i := p.inodes[dir]
	if i == nil {
		return 0
	}
	sum := fnv.New64a()
	fmt.Fprintln(sum, i.Nlink > 0, i.Mode, i.UID, i.GID, uint64(i.Parent), uint64(i.Tree))
	for _, name := range []string{fs.XattrACLAccess, fs.XattrACLDefault, fs.XattrInodeFlags} {
		value, err := NewView(p).Getxattr(dir, name)
		if err != nil && !errors.Is(err, fs.ErrNoXattr) {
			return 0
		}
		fmt.Fprintf(sum, "%q", value)
	}
	return sum.Sum64()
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
