package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// Certificates has methods of fs.Certificates and fs.MachineRegistry. They need the role admin.
type Certificates interface {
	RevokedCertificates(context.Context) ([]fs.RevokedCertificate, error)
	RevokeCertificate(ctx context.Context, name string) error
	Machines(context.Context) (fs.Machines, error)
	AddCertificates(context.Context, []fs.KnownCertificate) error
}

// access is what decides which certificates a cluster accepts.
type access struct {
	revoked []fs.RevokedCertificate
	known   []fs.KnownCertificate
}

// readAccess reads the revocations first. So known has all that was recorded before the issuer was
// revoked.
func (c *Cluster) readAccess(ctx context.Context) (a access, err error) {
	if a.revoked, err = c.Certificates.RevokedCertificates(ctx); err != nil || c.Level < state.LevelMachines {
		return a, err
	}
	m, err := c.Certificates.Machines(ctx)
	return access{a.revoked, m.Certificates}, err
}

func accessIn(backup state.View) (a access, err error) {
	if a.revoked, err = backup.RevokedCertificates(); err == nil {
		a.known, err = backup.KnownCertificates()
	}
	return a, err
}

// copyAccessOf copies the access of a source that is a cluster. It does so in each round, even if no
// file has changed. That of a backup is copied while its metadata is open; see request.access.
func (p *Process) copyAccessOf(ctx context.Context, to *Cluster, from Source) error {
	source, isCluster := from.(Snapshots)
	if !isCluster || to.Certificates == nil || source.Of.Certificates == nil {
		return nil
	}
	a, err := source.Of.readAccess(ctx)
	if err != nil {
		return fmt.Errorf("read the source's revoked certificates: %w", err)
	}
	err = p.copyAccess(ctx, to, a)
	if to.Authority == source.Of.Authority {
		err = errors.Join(err, p.copyFormerNodes(ctx, source.Of, to))
	}
	return err
}

// copyFormerNodes makes the source refuse the nodes that the mirror has revoked, and what they can
// still sign. It records no certificate, so the source accepts nothing more than before.
func (p *Process) copyFormerNodes(ctx context.Context, source, mirror *Cluster) error {
	a, err := mirror.readAccess(ctx)
	if err != nil {
		return fmt.Errorf("read the mirror's revoked certificates: %w", err)
	}
	former := map[string]bool{fs.IssuerName: true}
	for _, k := range a.known {
		former[k.Name] = former[k.Name] || k.Node != "" // records from the source name no node
	}
	revoked := slices.DeleteFunc(a.revoked, func(r fs.RevokedCertificate) bool { return !former[r.Name] })
	if len(revoked) == 0 {
		return nil
	}
	return p.copyAccess(ctx, source, access{revoked: revoked})
}

// copyAccess makes a cluster refuse what the other one refuses, and know its machines. It only adds, so
// the cluster's own revocations stay.
func (p *Process) copyAccess(ctx context.Context, to *Cluster, other access) error {
	if to.Certificates == nil {
		return nil
	}
	own, err := to.readAccess(ctx)
	if err == nil && to.Level >= state.LevelMachines {
		err = addMissing(ctx, to.Certificates, other.known, own.known)
	}
	if err != nil {
		return fmt.Errorf("update the list of machines of the cluster %s: %w", to.ID, err)
	}
	isRevoked := map[string]bool{}
	for _, r := range own.revoked {
		isRevoked[r.Name] = true
	}
	missing := slices.DeleteFunc(other.revoked, func(r fs.RevokedCertificate) bool {
		return isRevoked[r.Name] || r.Name == fs.IssuerName && to.Level < state.LevelMachines
	})
	if len(missing) == 0 {
		return nil
	}
	inUse, err := to.namesInUse(ctx, own.known)
	if err != nil {
		return err
	}
	for _, r := range missing {
		if slices.Contains(inUse, r.Name) {
			p.Logger.Warn("one cluster has revoked a name that a node of the other one or this command has, so the other "+
				"one still accepts it; give that machine a certificate with another name", "name", r.Name, "accepted_by", to.ID)
		} else if failure := to.Certificates.RevokeCertificate(ctx, r.Name); failure != nil {
			err = errors.Join(err, fmt.Errorf("revoke %s in the cluster %s, too: %w", r.Name, to.ID, failure))
		}
	}
	return err
}

// addMissing records the certificates that the mirror lacks, or has with an earlier end.
func addMissing(ctx context.Context, to Certificates, source, own []fs.KnownCertificate) error {
	expires := map[fs.CertificateID]fs.Time{}
	for _, k := range own {
		expires[k.ID] = k.Expires
	}
	var missing []fs.KnownCertificate
	for _, k := range source {
		if k.Expires > expires[k.ID] {
			k.Node = "" // it is no node of the mirror
			missing = append(missing, k)
		}
	}
	for batch := range slices.Chunk(missing, fs.CertificateBatchMax) {
		if err := to.AddCertificates(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

// namesInUse returns the certificate names that must not be revoked in the cluster: those of its
// nodes, and that of this process.
func (c *Cluster) namesInUse(ctx context.Context, known []fs.KnownCertificate) ([]string, error) {
	s, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	names := []string{c.Operator, fs.MachineOf(c.Operator, "admin")}
	for _, n := range s.Nodes {
		if !n.Member {
			continue
		}
		names = append(names, string(n.ID))
		for _, k := range known {
			if k.Node == n.ID {
				names = append(names, k.Name)
			}
		}
	}
	return names, nil
}
