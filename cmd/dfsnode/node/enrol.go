package node

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// redeemTimeout is shorter than the time that the new machine waits for a reply.
const redeemTimeout = 7 * time.Second

// enrol is the node's cluster.Enroller. It issues a certificate to a new machine in exchange for
// one use of a join token. It signs the certificate first, so that no refusal follows after it has
// counted the use.
func (cs *certificates) enrol(ctx context.Context, r *cluster.EnrolRequest) (*pki.Grant, error) {
	if !cs.n.opened() || cs.n.meta.ClusterID() == "" {
		return nil, fmt.Errorf("this node belongs to no cluster yet: %w", fs.ErrUnavailable)
	}
	issuer, err := cs.issuer()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", err, fs.ErrUnavailable)
	}
	key, err := pki.ParseCSR(r.CSR)
	if err != nil {
		return nil, err
	}
	role, squash, err := pki.ParseGrants(string(r.Role))
	if err != nil {
		return nil, err
	}
	chain, err := issuer.Issue(pki.Request{Role: role, Name: r.Name, Hosts: r.Hosts, Scope: fs.Scope{Squash: squash}}, key)
	if err != nil {
		return nil, err
	}
	holder, err := pki.FirstHolder(chain)
	if err != nil {
		return nil, err
	}
	if err := cs.checkNewcomer(ctx, &holder); err != nil {
		return nil, err
	}
	g := &pki.Grant{Chain: chain, Root: issuer.Root()}
	if role == pki.RoleNode {
		g.IssuerCert, g.IssuerKey = issuer.Files()
		if g.GossipKey, err = pki.GossipKeyText(cs.n.cfg.GossipKey); err != nil {
			return nil, fmt.Errorf("%w: %w", err, fs.ErrUnavailable)
		}
	}
	public, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		return nil, err
	}
	// The hash includes the name, so that one use does not serve several machines with the same
	// key.
	machine := append([]byte(r.Name+"\x00"), public...)
	err = cs.redeem(ctx,
		fs.Redemption{ID: r.Token, Secret: pki.HashSecret(r.Secret), Role: string(r.Role), Key: sha256.Sum256(machine)})
	if err != nil {
		return nil, err
	}
	if err := cs.report(ctx, []pki.Peer{holder}); err != nil && !errors.Is(err, fs.ErrNotSupported) {
		return nil, fmt.Errorf("%v: %w", err, fs.ErrUnavailable) // asking again costs no further use
	}
	cs.n.log.Info("issued a certificate for a join token", "name", r.Name, "role", r.Role, "token", r.Token)
	return g, nil
}

// checkNewcomer refuses a revoked name, and that of a gateway: the holder of a token chooses the name,
// and would get the gateway's right with it.
func (cs *certificates) checkNewcomer(ctx context.Context, p *pki.Peer) error {
	if err := cs.n.transport.Trust().Check(p); err != nil {
		return err
	}
	var m fs.Machines
	err := cs.atRegistry(ctx, func(c *metarpc.Client) (err error) {
		m, err = c.Machines(ctx)
		return err
	})
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotSupported):
		return fmt.Errorf("%v: %w", err, fs.ErrUnavailable)
	case p.Role == pki.RoleMount && slices.Contains(m.Gateways, p.Machine()):
		return fmt.Errorf(`%s is the name of a gateway; run "dfs machine gateway --undo %[1]s" first: %w`,
			p.Machine(), fs.ErrPermission)
	}
	return nil
}

// redeem counts one use of the join token at the leader. Its errors say what is wrong with the
// token.
func (cs *certificates) redeem(ctx context.Context, r fs.Redemption) error {
	err := cs.n.peers.AtLeader(cs.n.meta.ClusterID(), redeemTimeout, func(c *metarpc.Client) error {
		return c.RedeemToken(ctx, r)
	})
	switch fs.CodeOf(err) {
	case fs.CodeOK, fs.CodeInvalid:
		return err
	case fs.CodeNotExist:
		return fmt.Errorf("there is no such join token, or it has expired: %w", err)
	case fs.CodePermission:
		return fmt.Errorf("the secret is wrong, or the token is for another role: %w", err)
	case fs.CodeQuota:
		return fmt.Errorf("the join token is used up: %w", err)
	}
	return fmt.Errorf("%w: %w", err, fs.ErrUnavailable) // the leader has not decided
}
