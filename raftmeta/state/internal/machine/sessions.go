package machine

import (
	"strings"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// sessionTable keeps the sessions, the results of their transactions, and the revoked certificates.
type sessionTable struct{ *env }

// session returns a live session. It refuses with ErrFenced if the session has ended, never
// existed, or has another epoch.
func (c *sessionTable) session(id fs.SessionID, epoch fs.Epoch) (*record.SessionRecord, error) {
	s, err := record.ReadSession(c.KV, id)
	if err != nil {
		return nil, err
	}
	if s == nil || s.Epoch != epoch {
		return nil, record.Refuse(fs.ErrFenced)
	}
	return s, nil
}

func (c *sessionTable) openSession(m *command.OpenSession) (fs.Session, error) {
	if err := c.checkCertificate(&m.Owner); err != nil {
		return fs.Session{}, err
	}
	if err := c.checkSquash(m); err != nil {
		return fs.Session{}, err
	}
	root, err := c.ResolvePath(m.Mount.Subtree)
	if err != nil {
		return fs.Session{}, err
	}
	mirror, err := record.ReadMirror(c.KV)
	if err != nil {
		return fs.Session{}, err
	}
	s := &record.SessionRecord{Owner: m.Owner, Mount: m.Mount, Done: 1}
	s.Mount.ReadOnly = s.Mount.ReadOnly || record.MirrorRefuses(&mirror, &s.Mount)
	s.ID, s.Epoch, s.Root = c.n.NextSession, fs.Epoch(c.index), root
	c.n.NextSession++
	record.FillDerived(s, &c.config, &c.n)
	if err := c.markBackup(s); err != nil {
		return fs.Session{}, err
	}
	return s.Session, c.Put(record.SessionKey(s.ID), s)
}

// checkSquash refuses a session whose root lies behind a directory that its Squash may not search. The
// directories above the certificate's own subtree do not count: the operator has chosen that.
func (c *sessionTable) checkSquash(m *command.OpenSession) error {
	scope := &m.Owner.Scope
	if !scope.Squash.On() {
		return nil
	}
	if c.n.Level < record.LevelSquash {
		return record.Refuse(fs.ErrNotSupported)
	}
	dir, err := c.ResolvePath(scope.Subtree)
	if err != nil {
		return err
	}
	return c.Squashed(scope.Squash).PermitPath(dir, strings.TrimPrefix(m.Mount.Subtree, scope.Subtree))
}

// endSession deletes the session and its stored results. Later commands of the session are refused
// with ErrFenced.
func (c *sessionTable) endSession(m *command.EndSession) error {
	s, err := record.ReadSession(c.KV, m.Session)
	if err != nil || s == nil || s.Epoch != m.Epoch {
		return err
	}
	if err := c.retireResults(s.ID); err != nil {
		return err
	}
	return c.KV.Delete(record.SessionKey(s.ID))
}

func (c *sessionTable) endSessions(ends func(*record.SessionRecord) bool) error {
	var list []command.EndSession
	err := record.List(c.KV, record.KeySession, nil, func(_ []byte, s *record.SessionRecord) bool {
		if ends(s) {
			list = append(list, command.EndSession{Session: s.ID, Epoch: s.Epoch})
		}
		return true
	})
	for i := 0; i < len(list) && err == nil; i++ {
		err = c.endSession(&list[i])
	}
	return err
}

// markAbsence ignores an earlier mark, because its proposal may have been overtaken.
func (c *sessionTable) markAbsence(m *command.MarkAbsence) error {
	s, err := record.ReadSession(c.KV, m.Session)
	if err != nil || s == nil || s.Epoch != m.Epoch || s.Absence >= m.Mark {
		return err
	}
	if s.Absence = m.Mark; !m.Mark.Away() {
		s.Suspended, s.Suspension, s.LockedByOthers = false, 0, nil
	}
	return c.Put(record.SessionKey(s.ID), s)
}

func (c *sessionTable) suspend(m *command.Suspend) error {
	s, err := record.ReadSession(c.KV, m.Session)
	if err != nil || s == nil || s.Epoch != m.Epoch || s.Absence > m.Mark || !m.Mark.Away() {
		return err
	}
	if !s.Suspended && c.n.Level >= record.LevelSuspensionNumbers {
		s.Suspension = c.suspension + 1
		if err := c.Put([]byte(record.KeySuspensions), &s.Suspension); err != nil {
			return err
		}
	}
	s.Absence, s.Suspended = m.Mark, true
	s.LockedByOthers.Add(m.Locked)
	return c.Put(record.SessionKey(s.ID), s)
}

func (c *sessionTable) noteLocks(m *command.NoteLocks) error {
	s, err := record.ReadSession(c.KV, m.Session)
	if err != nil || s == nil || s.Epoch != m.Epoch || s.Locks.Number >= m.Note.Number {
		return err
	}
	s.Locks = m.Note
	return c.Put(record.SessionKey(s.ID), s)
}

func (c *sessionTable) allocInos(m *command.AllocInos) (fs.InoRange, error) {
	s, err := c.session(m.Session, m.Epoch)
	if err == nil {
		err = s.CheckWritable()
	}
	if err != nil {
		return fs.InoRange{}, err
	}
	if m.N < 1 || m.N > fs.InoRangeMax {
		return fs.InoRange{}, record.Refuse(fs.ErrInvalid)
	}
	if c.n.Level >= record.LevelSnapshotSlots && c.n.NextIno+fs.Ino(m.N)-1 > fs.InoMax {
		return fs.InoRange{}, record.Refuse(fs.ErrNoSpace)
	}
	r := fs.InoRange{From: c.n.NextIno, N: m.N}
	c.n.NextIno += fs.Ino(m.N)
	if !s.Bound() {
		return r, nil
	}
	s.Inos = append(s.Inos, r)
	s.Inos = s.Inos[max(0, len(s.Inos)-record.OwnInosMax):]
	return r, c.Put(record.SessionKey(s.ID), s)
}
