package machine

import (
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// revokeCertificate records the name and ends all sessions that belong to it. openSession refuses
// new ones.
func (c *sessionTable) revokeCertificate(m *command.RevokeCertificate) error {
	if !fs.ValidName(m.Name) {
		return record.Refuse(fs.ErrInvalid)
	}
	list, err := record.RevokedCertificates(c.KV)
	if err != nil || slices.ContainsFunc(list, func(r fs.RevokedCertificate) bool { return r.Name == m.Name }) {
		return err
	}
	if len(list) >= fs.RevokedMax {
		return record.Refuse(fs.ErrBusy)
	}
	err = c.endSessions(func(s *record.SessionRecord) bool {
		return s.Owner.Name == m.Name || c.n.Level >= record.LevelMachines && fs.MachineOf(s.Owner.Name, s.Owner.Role) == m.Name
	})
	if err != nil {
		return err
	}
	return c.Put(record.RevokedKey(m.Name), &record.RevokedCertificate{Time: m.Time})
}

// checkCertificate refuses owners whose certificate is revoked.
func (c *sessionTable) checkCertificate(owner *fs.Owner) error {
	if owner.Name == "" { // without TLS
		return nil
	}
	revoked, err := record.Has(c.KV, record.RevokedKey(owner.Name))
	if err == nil && revoked {
		err = record.Refuse(fs.ErrPermission)
	}
	return err
}
