package node

import (
	"context"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync/atomic"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/enrol"
	"dfs/fs"
)

// certificates has the node's part in TLS: it obtains and renews the node's certificate, enrols new machines,
// follows the revocations, and checks what the certificate of a caller allows for blobs.
type certificates struct {
	n            *Node
	tls          *pki.Credentials // nil: plaintext
	gossipKey    []byte           // nil: plaintext
	revoking     chan struct{}    // capacity 1; held while the leader revokes or records certificates
	knowsRevoked atomic.Bool      // the node has read the revoked certificates
	revokedNodes atomic.Pointer[revokedNodes]
}

// obtain gets this machine's certificate from the cluster if there is a join token and no
// certificate yet.
func (cs *certificates) obtain(ctx context.Context) error {
	if cs.n.cfg.JoinToken == "" {
		return nil
	}
	nodes, err := cs.enrolAddrs()
	if err != nil {
		return err
	}
	return enrol.Ensure(ctx, enrol.Config{
		Token: cs.n.cfg.JoinToken, Dir: cs.n.cfg.TLS.Dir, Role: pki.RoleNode, Name: string(cs.n.dir.ID),
		Hosts: cs.ownHosts(), Nodes: nodes, Log: cs.n.log,
	})
}

// enrolAddrs returns the RPC addresses of the nodes to ask for a certificate: those of --enrol, or
// else the hosts of --join.
func (cs *certificates) enrolAddrs() ([]string, error) {
	if cs.n.cfg.Enrol != "" {
		addrs, err := cluster.ParseAddrs(cs.n.cfg.Enrol, cluster.PortRPC)
		if err != nil {
			return nil, fmt.Errorf("%w: --enrol: %v", config.ErrUsage, err)
		}
		return addrs, nil
	}
	var addrs []string
	for _, gossip := range cs.n.addrs.join {
		host, _, err := net.SplitHostPort(gossip)
		if err != nil {
			return nil, err
		}
		addrs = append(addrs, net.JoinHostPort(host, strconv.Itoa(cluster.PortRPC)))
	}
	return addrs, nil
}

// ownHosts returns the names and addresses for this node's certificate, under which clients of its
// HTTP ports can reach it.
func (cs *certificates) ownHosts() (hosts []string) {
	if name, err := os.Hostname(); err == nil && pki.ValidName(name) {
		hosts = append(hosts, name)
	}
	for _, addr := range []string{cs.n.addrs.advertise, cs.n.addrs.rpc} {
		host, _, err := net.SplitHostPort(addr)
		ip := net.ParseIP(host)
		if err == nil && host != "" && (ip == nil && pki.ValidName(host) || ip != nil && !ip.IsUnspecified()) {
			return append(hosts, host)
		}
	}
	return hosts
}

// issuer returns the certificate issuer whose key this node has, or fs.ErrNotExist if it has none.
func (cs *certificates) issuer() (*pki.Issuer, error) {
	if cs.tls == nil || cs.n.cfg.TLS.Dir == "" {
		return nil, fmt.Errorf("this node has no --tls-dir, where an issuer's key could be: %w", fs.ErrNotExist)
	}
	return cs.tls.OpenIssuer(cs.n.cfg.TLS.Dir)
}

// keepRenewed starts to renew the node's certificate when that is due. The node signs it itself
// if it has an issuer's key, and otherwise asks the other nodes.
func (cs *certificates) keepRenewed(context.Context) error {
	if cs.tls == nil {
		return nil
	}
	stop := cs.tls.KeepRenewed(cluster.SignBy(cs.issuer, cluster.RenewAt(cs.n.transport.Dialer, cs.n.peers.Others)))
	cs.n.onClose("renewal", stop)
	return nil
}

// open reads the certificate and the gossip key, if the options name them.
func (cs *certificates) open(context.Context) (err error) {
	if cs.tls, err = cs.n.cfg.TLS.Open(pki.RoleNode, cs.n.log); err != nil {
		return err
	}
	if cs.tls != nil {
		cs.n.onClose("TLS", cs.tls.Close)
	}
	if cs.n.cfg.GossipKey != "" {
		cs.gossipKey, err = pki.GossipKey(cs.n.cfg.GossipKey)
	}
	return err
}
