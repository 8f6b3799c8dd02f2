package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/cluster/pki"
	"dfs/fs"
	"dfs/fs/retry"
)

const (
	// revokedEvery is the shortest time between two looks for revoked certificates.
	revokedEvery = 500 * time.Millisecond
	// revokedIdle is the longest time between two looks. A node whose disk is full applies nothing, and
	// must then ask other nodes.
	revokedIdle = 5 * time.Second
	// revokedFirst is the time between two attempts until the first one has succeeded.
	revokedFirst = 100 * time.Millisecond
)

// followRevoked keeps up with the list of revoked certificates until Close. A node that has metadata
// reads the list before it serves others. Another one does not let anybody use its blobs before it has
// got the list from others.
func (cs *certificates) followRevoked(ctx context.Context) error {
	if cs.tls == nil {
		return nil
	}
	if err := cs.readRevoked(ctx); err != nil && !errors.Is(err, fs.ErrUnavailable) {
		return err
	}
	cs.n.background("revoked certificates", func(ctx context.Context) {
		var failed error // of the last attempt
		for pause := revokedFirst; retry.Sleep(ctx, pause) == nil; {
			_, advanced := cs.n.meta.AppliedNotify()
			err := cs.readRevoked(ctx)
			if !cs.knowsRevoked.Load() {
				continue
			}
			if err != nil && failed == nil && ctx.Err() == nil {
				cs.n.log.Warn("cannot read the revoked certificates; those that were read before stay revoked", "err", err)
			}
			pause, failed = revokedEvery, err
			if !cs.n.catalog.UsesLocal() {
				continue
			}
			select {
			case <-advanced:
			case <-time.After(revokedIdle):
			case <-ctx.Done():
			}
		}
	})
	return nil
}

func (cs *certificates) readRevoked(ctx context.Context) error {
	o, err := cs.n.overview(ctx)
	if err != nil {
		return err
	}
	cs.n.transport.SetTrust(cs.tls.Trust(o.Revoked, o.Known), o.Retired)
	cs.knowsRevoked.Store(true)
	return nil
}

type nodeCertificates struct {
	fs.Certificates
	n *Node
}

// RevokedCertificates implements fs.Certificates. A mount gets only the names of nodes, and the issuer's.
func (c nodeCertificates) RevokedCertificates(ctx context.Context) ([]fs.RevokedCertificate, error) {
	all, err := c.Certificates.RevokedCertificates(ctx)
	if err != nil || fs.CallerOf(ctx).Owner.Role != string(pki.RoleMount) {
		return all, err
	}
	if last := c.n.certs.revokedNodes.Load(); last != nil && slices.Equal(last.among, all) {
		return last.nodes, nil
	}
	m, err := c.n.meta.Machines(ctx)
	if err != nil {
		return nil, err
	}
	found, nodes := &revokedNodes{among: all}, pki.OfNodes(m.Certificates)
	for _, r := range all {
		if r.Name == fs.IssuerName || slices.ContainsFunc(nodes, func(k fs.KnownCertificate) bool { return k.Name == r.Name }) {
			found.nodes = append(found.nodes, fs.RevokedCertificate{Name: r.Name})
		}
	}
	c.n.certs.revokedNodes.Store(found)
	return found.nodes, nil
}

// revokedNodes keeps the reply to mounts, which all ask every few seconds.
type revokedNodes struct{ nodes, among []fs.RevokedCertificate }

// RevokeCertificate implements fs.Certificates. A leader that revokes its own certificate would cut
// itself off from the cluster. If all nodes have the same name, it would cut off all of them.
//
// A node has the issuer's key, so that is revoked with the name of a node.
func (c nodeCertificates) RevokeCertificate(ctx context.Context, name string) error {
	if c.n.certs.tls == nil {
		return fmt.Errorf("the cluster does not use TLS, so there are no certificates: %w", fs.ErrNotSupported)
	}
	m, err := c.n.meta.Machines(ctx)
	if err != nil {
		return err
	}
	isNode := slices.ContainsFunc(m.Certificates, func(k fs.KnownCertificate) bool {
		return k.Name == name && k.Role == string(pki.RoleNode)
	})
	switch {
	case name == fs.IssuerName:
		return c.revokeWithIssuer(ctx, nil)
	case isNode:
		return c.revokeWithIssuer(ctx, []string{name})
	}
	return c.revoke(ctx, name)
}

// revokeWithIssuer revokes some names, and the issuer's key. The cluster first records the
// certificates that are in use, because the others may be refused afterwards.
func (c nodeCertificates) revokeWithIssuer(ctx context.Context, names []string) error {
	unrecorded := c.n.certs.reportAll(ctx)
	for _, name := range names {
		if err := c.revoke(ctx, name); err != nil {
			return err
		}
	}
	if unrecorded != nil {
		return fmt.Errorf("the issuer's key, with which a node can make new certificates, is not revoked yet: %w", unrecorded)
	}
	return c.revoke(ctx, fs.IssuerName)
}

func (c nodeCertificates) revoke(ctx context.Context, name string) error {
	if own := c.n.certs.tls.Leaf().Subject.CommonName; own == name {
		return fmt.Errorf("%q is the certificate of the leader, node %s: stop that node first: %w", name, c.n.dir.ID, fs.ErrBusy)
	}
	// Two calls must not revoke a majority together.
	return c.n.certs.exclusively(ctx, func() error {
		if err := c.keepsQuorum(ctx, name); err != nil {
			return err
		}
		return c.Certificates.RevokeCertificate(ctx, name)
	})
}

// exclusively calls fn while this node, as the leader, neither revokes nor records other certificates.
func (cs *certificates) exclusively(ctx context.Context, fn func() error) error {
	select {
	case cs.revoking <- struct{}{}:
		defer func() { <-cs.revoking }()
		return fn()
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", fs.ErrUnavailable, ctx.Err())
	}
}

// keepsQuorum returns an error if the cluster would lose its quorum with the certificates that have
// a name. Then nothing could be changed any more, and the revocation could not be undone.
func (c nodeCertificates) keepsQuorum(ctx context.Context, name string) error {
	list, err := c.RevokedCertificates(ctx)
	if err != nil {
		return err
	}
	s, err := c.n.Admin().Status(ctx)
	if err != nil {
		return err
	}
	voters, left, lost := 0, 0, fs.NodeID("")
	for i := range s.Nodes {
		v := &s.Nodes[i]
		if !v.Voter {
			continue
		}
		voters++
		at := c.n.transport.NameAt(v.Addr)
		revoked := slices.ContainsFunc(list, func(r fs.RevokedCertificate) bool { return r.Name == at })
		switch {
		case at == name:
			lost = v.ID
		case v.ID == c.n.dir.ID || at != "" && !revoked:
			left++
		}
	}
	if lost != "" && left <= voters/2 {
		return fmt.Errorf("%q is the certificate of node %s, and without it only %d of %d voters would be left, "+
			"so the cluster would stop for good: add a node first, or remove one with \"dfs node remove\": %w",
			name, lost, left, voters, fs.ErrBusy)
	}
	return nil
}
