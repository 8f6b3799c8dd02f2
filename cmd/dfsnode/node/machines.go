package node

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/cluster/pki"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

// reportEvery is how often a node looks for certificates that it has not reported to the leader.
const reportEvery = time.Second

// keepReported has the leader record the certificates that this node accepts, until Close. Those in
// its own directory count as accepted, because its commands and its mount may seldom be used.
func (cs *certificates) keepReported(context.Context) error {
	if cs.tls == nil {
		return nil
	}
	for _, p := range cs.tls.HoldersIn(cs.n.cfg.TLS.Dir) {
		_ = cs.n.transport.Admit(&p) // one that is revoked needs no record
	}
	cs.n.background("reports of certificates", func(ctx context.Context) {
		for retry.Sleep(ctx, reportEvery) == nil {
			if own, err := pki.HolderOf(cs.tls.Leaf()); err == nil {
				_ = cs.n.transport.Admit(&own) // it may have been renewed
			}
			if len(cs.n.transport.Unreported(1)) == 0 || cs.n.meta.ClusterID() == "" {
				continue
			}
			if err := cs.reportAll(ctx); err != nil {
				cs.n.log.Debug("cannot report certificates to the leader; trying again", "err", err)
			}
		}
	})
	return nil
}

// reportAll reports this node's certificate, and those that it has accepted since the last report.
func (cs *certificates) reportAll(ctx context.Context) error {
	const batchMax = fs.CertificateBatchMax - 1
	for {
		batch := cs.n.transport.Unreported(batchMax)
		if err := cs.report(ctx, batch); err != nil {
			return err
		}
		cs.n.transport.MarkReported(batch)
		if len(batch) < batchMax {
			return nil
		}
	}
}

// report has the leader record some certificates. The error is fs.ErrNotSupported during the upgrade
// from an older version.
func (cs *certificates) report(ctx context.Context, list []pki.Peer) error {
	r := metarpc.CertificateReport{Node: cs.n.dir.ID, Own: cs.tls.Leaf().Raw}
	for _, p := range list {
		r.Others = append(r.Others, p.Leaf.Raw)
	}
	return cs.atRegistry(ctx, func(c *metarpc.Client) error { return c.ReportCertificates(ctx, r) })
}

// atRegistry calls fn with a client for the leader. The error is fs.ErrNotSupported if the cluster
// records no machines yet.
func (cs *certificates) atRegistry(ctx context.Context, fn func(*metarpc.Client) error) error {
	switch s, err := cs.n.currentStatus(ctx); {
	case err != nil:
		return err
	case s.Level >= state.LevelMachines:
		return cs.n.peers.AtLeader(cs.n.meta.ClusterID(), redeemTimeout, fn)
	case !s.Quorum || s.CatchingUp(): // the level may be out of date
		return fs.ErrUnavailable
	default:
		return fmt.Errorf("that needs feature level %d, and the cluster has %d until all nodes are upgraded: %w",
			state.LevelMachines, s.Level, fs.ErrNotSupported)
	}
}

// nodeMachines is the node's metarpc.MachineService.
type nodeMachines struct {
	fs.MachineRegistry
	n *Node
}

// Machines gives a mount only the nodes.
func (m nodeMachines) Machines(ctx context.Context) (fs.Machines, error) {
	all, err := m.MachineRegistry.Machines(ctx)
	if fs.CallerOf(ctx).Owner.Role != string(pki.RoleMount) {
		return all, err
	}
	return fs.Machines{Certificates: pki.OfNodes(all.Certificates)}, err
}

// ReportCertificates judges the certificates again, by the newest state. The reporting node may
// have accepted them only because it is behind.
func (m nodeMachines) ReportCertificates(ctx context.Context, r metarpc.CertificateReport) error {
	if m.n.certs.tls == nil {
		return fmt.Errorf("the cluster does not use TLS, so there are no certificates: %w", fs.ErrNotSupported)
	}
	return m.n.certs.exclusively(ctx, func() error {
		trust, err := m.trust(ctx)
		if err != nil {
			return err
		}
		var accepted []fs.KnownCertificate
		for i, der := range append([][]byte{r.Own}, r.Others...) {
			leaf, err := x509.ParseCertificate(der)
			if err != nil {
				return fmt.Errorf("%w: %w", err, fs.ErrInvalid)
			}
			p, err := pki.HolderOf(leaf)
			if err != nil || p.Name == "" || len(p.Name) > fs.CertificateTextMax || trust.Check(&p) != nil {
				continue
			}
			k := p.Record()
			if i == 0 {
				k.Node = r.Node
			}
			accepted = append(accepted, k)
		}
		return m.AddCertificates(ctx, accepted)
	})
}

// trust returns the leader's pki.Trust. That of the transport may be half a second old.
func (m nodeMachines) trust(ctx context.Context) (pki.Trust, error) {
	revoked, err := m.n.meta.RevokedCertificates(ctx)
	if err != nil {
		return pki.Trust{}, err
	}
	machines, err := m.Machines(ctx)
	return m.n.certs.tls.TrustOf(revoked, machines.Certificates), err
}

// nodeMembership is an fs.Membership whose removals also end the access of the node's machine.
type nodeMembership struct {
	fs.Membership
	n *Node
}

// RemoveNode implements fs.Membership. For a node that was removed before, it only ends the access.
func (m nodeMembership) RemoveNode(ctx context.Context, id fs.NodeID, force bool) error {
	if err := m.Membership.RemoveNode(ctx, id, force); err != nil || m.n.certs.tls == nil {
		return err
	}
	own, shared, err := m.namesOf(ctx, id)
	if err == nil {
		err = nodeCertificates{m.n.meta, m.n}.revokeWithIssuer(ctx, own)
	}
	switch {
	case errors.Is(err, fs.ErrNotLeader): // the caller asks the next one
		return err
	case err != nil:
		return fmt.Errorf("node %s is removed, but its machine still has access; remove it again later: %w", id, err)
	case len(shared) > 0:
		return fmt.Errorf("node %s is removed, but its machine still has access, because other nodes use the name %q, too; "+
			`give these certificates with their own names, and run "dfs ca revoke %[2]s": %[3]w`, id, shared[0], fs.ErrInvalid)
	}
	return nil
}

// namesOf returns the names of a removed node's certificates: those that only this node has, and those
// that members have, too.
func (m nodeMembership) namesOf(ctx context.Context, id fs.NodeID) (own, shared []string, err error) {
	machines, err := m.n.meta.Machines(ctx)
	if err != nil {
		return nil, nil, err
	}
	s, err := m.n.Admin().Status(ctx)
	if err != nil {
		return nil, nil, err
	}
	usedBy := func(node fs.NodeID) (names []string) {
		for _, k := range machines.Certificates {
			if k.Node == node {
				names = append(names, k.Name)
			}
		}
		return names
	}
	inUse := []string{m.n.certs.tls.Leaf().Subject.CommonName}
	for _, n := range s.Nodes {
		if n.Member && n.ID != id {
			inUse = append(append(inUse, usedBy(n.ID)...), m.n.transport.NameAt(n.Addr))
		}
	}
	names := usedBy(id)
	if pki.ValidName(string(id)) {
		names = append(names, string(id))
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if slices.Contains(inUse, name) {
			shared = append(shared, name)
		} else {
			own = append(own, name)
		}
	}
	return own, shared, nil
}
