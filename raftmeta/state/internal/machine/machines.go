package machine

import (
	"cmp"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

func (c *credentials) addCertificates(m *command.AddCertificates) error {
	if c.n.Level < record.LevelMachines {
		return record.Refuse(fs.ErrNotSupported)
	}
	if len(m.List) > fs.CertificateBatchMax || slices.ContainsFunc(m.List, isInvalidCertificate) {
		return record.Refuse(fs.ErrInvalid)
	}
	for _, k := range m.List {
		var old record.KnownCertificate
		if _, err := record.Get(c.KV, record.CertificateKey(k.ID), &old); err != nil {
			return err
		}
		k.Expires, k.Node = max(k.Expires, old.Expires), cmp.Or(k.Node, old.Node)
		if err := c.Put(record.CertificateKey(k.ID), &record.KnownCertificate{KnownCertificate: k}); err != nil {
			return err
		}
	}
	return c.trimCertificates()
}

func isInvalidCertificate(k fs.KnownCertificate) bool {
	return k.Name == "" || max(len(k.Name), len(k.Role), len(k.Restrictions), len(k.Node)) > fs.CertificateTextMax
}

// trimCertificates keeps the registry within its bound. The name with the most certificates loses
// the one that expires first, so a machine that keeps changing its key displaces only itself. Age
// alone deletes nothing: the leader's clock may be wrong, and a node may be off for long.
func (c *credentials) trimCertificates() error {
	list, err := record.KnownCertificates(c.KV)
	if err != nil || len(list) <= fs.KnownCertificatesMax {
		return err
	}
	type holder struct{ name, role string }
	counts := map[holder]int{}
	for _, k := range list {
		counts[holder{k.Name, k.Role}]++
	}
	for len(list) > fs.KnownCertificatesMax {
		first := slices.MinFunc(list, func(a, b fs.KnownCertificate) int {
			return cmp.Or(cmp.Compare(counts[holder{b.Name, b.Role}], counts[holder{a.Name, a.Role}]),
				cmp.Compare(a.Expires, b.Expires))
		})
		counts[holder{first.Name, first.Role}]--
		list = slices.DeleteFunc(list, func(k fs.KnownCertificate) bool { return k.ID == first.ID })
		if err := c.KV.Delete(record.CertificateKey(first.ID)); err != nil {
			return err
		}
	}
	return nil
}

func (c *credentials) setGateway(m *command.SetGateway) error {
	switch {
	case c.n.Level < record.LevelMachines:
		return record.Refuse(fs.ErrNotSupported)
	case !fs.ValidName(m.Machine):
		return record.Refuse(fs.ErrInvalid)
	case !m.IsGateway:
		return c.deleteExisting(record.GatewayKey(m.Machine))
	}
	list, err := record.Gateways(c.KV)
	if err != nil || slices.Contains(list, m.Machine) {
		return err
	}
	if len(list) >= fs.GatewaysMax {
		return record.Refuse(fs.ErrBusy)
	}
	return c.Put(record.GatewayKey(m.Machine), &record.Empty{})
}

// beginMachines prepares the state for record.LevelMachines. The machines that serve S3 or WebDAV
// at this moment become gateways, so that a rolling upgrade does not stop them.
func (c *credentials) beginMachines() error {
	var serving []string
	err := record.List(c.KV, record.KeySession, nil, func(_ []byte, s *record.SessionRecord) bool {
		isServer := s.Mount.Path == fs.S3Path || s.Mount.Path == fs.WebDAVPath
		if isServer && s.Owner.Name != "" && s.Owner.Scope == (fs.Scope{}) {
			serving = append(serving, fs.MachineOf(s.Owner.Name, s.Owner.Role))
		}
		return len(serving) < fs.GatewaysMax
	})
	if err != nil {
		return err
	}
	for _, machine := range serving {
		if err := c.Put(record.GatewayKey(machine), &record.Empty{}); err != nil {
			return err
		}
	}
	// This name had no effect so far. With an empty registry it would lock out the nodes themselves.
	revoked, err := record.Has(c.KV, record.RevokedKey(fs.IssuerName))
	if err != nil || !revoked {
		return err
	}
	return c.KV.Delete(record.RevokedKey(fs.IssuerName))
}
