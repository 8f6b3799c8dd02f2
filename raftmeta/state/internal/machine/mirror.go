package machine

import (
	"bytes"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// setMirror implements that method of fs.Mirrors. A session is read-only or not for its whole life, so
// those whose rights change are ended.
func (c *sessionTable) setMirror(m *fs.Mirror) error {
	old, err := record.ReadMirror(c.KV)
	if err != nil {
		return err
	}
	next := record.Mirror{Mirror: *m}
	if m.Checked == 0 && m.Damaged == nil { // an older "dfs mirror" must not erase a list that it cannot see
		next.Damaged = old.Damaged
	}
	if bytes.Equal(record.Encode(&next), record.Encode(&record.Mirror{Mirror: old})) {
		return nil
	}
	root, err := c.MustInode(fs.RootIno)
	switch {
	case err != nil:
		return err
	case m.Version != old.Version+1:
		return record.Refuse(fs.ErrConflict)
	case !old.Active() && m.Role == fs.MirrorFollowing && root.Entries > 0:
		return record.Refuse(fs.ErrNotEmpty)
	}
	err = c.endSessions(func(s *record.SessionRecord) bool {
		return record.MirrorRefuses(&old, &s.Mount) != record.MirrorRefuses(m, &s.Mount)
	})
	if err != nil {
		return err
	}
	return c.Put([]byte(record.KeyMirror), &next)
}

// markBackup adds a new session to record.BackupMarks, if it belongs to a backup.
func (c *sessionTable) markBackup(s *record.SessionRecord) error {
	if c.n.Level < record.LevelMirrorChecks || s.Mount.Path != fs.BackupPath || s.Bound() {
		return nil
	}
	marks, err := record.ReadBackupMarks(c.KV)
	if err != nil {
		return err
	}
	marks = append(marks, s.Mount.Opened)
	marks = marks[max(0, len(marks)-record.BackupMarksMax):]
	return c.Put([]byte(record.KeyBackupMarks), &record.BackupMarks{Opened: marks})
}

// checkWholeRound refuses a snapshot while a round changes the files of a mirror. The exception is the
// round's own snapshot, which has the time of its moment.
func (c *history) checkWholeRound(s *record.Snapshot) error {
	if c.n.Level < record.LevelMirrorChecks {
		return nil
	}
	m, err := record.ReadMirror(c.KV)
	if err == nil && m.Applying && (s.Time != m.Next || s.Origin.Automatic()) {
		return record.Refuse(fs.ErrBusy)
	}
	return err
}
