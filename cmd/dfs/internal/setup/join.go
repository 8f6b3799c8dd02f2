package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/identity"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

func (m *machine) planJoin(ctx context.Context, nodes string) (err error) {
	if m.nodes, err = cluster.ParseAddrs(nodes, cluster.PortRPC); err != nil || len(m.nodes) == 0 {
		return admin.UsageError("NODES %q: want addresses with commas between them", nodes)
	}
	if m.role != pki.RoleNode && (m.witness || len(m.stores) > 0 || m.dir != "" || m.zone != "" || m.address != "") {
		return admin.UsageError("--witness, --store, --dir, --zone and --address are for nodes, and this token is "+
			"for the role %s", m.role)
	}
	m.isNameGiven = m.name != ""
	if err := cmp.Or(m.chooseName(), m.checkAuthority()); err != nil {
		return err
	}
	if err := m.checkReachable(ctx); err != nil {
		return err
	}
	if m.role == pki.RoleNode && m.address != "" {
		if err := m.chooseAddress(ctx); err != nil {
			return err
		}
	}
	if err := m.planEnrolment(ctx); err != nil {
		return err
	}
	m.add("", m.meetCluster)
	switch m.role {
	case pki.RoleNode:
		m.add("", m.issueOwn)
		if err := m.planNode(ctx, ""); err != nil {
			return err
		}
		m.add("", m.addOwnNode)
		m.planCommon()
		m.planStart()
	case pki.RoleAdmin:
		m.add("", m.enrolForFiles)
		m.planCommon()
		m.closing = append(m.closing, `This machine can manage the cluster. Try "dfs status", or "dfs console".`)
	default:
		m.mountPoint = cmp.Or(m.mountPoint, mountDir)
		m.planCommon()
	}
	return m.planMount()
}

// checkReachable needs one node that answers. A node also needs the port for gossip.
func (m *machine) checkReachable(ctx context.Context) error {
	var failures []error
	for _, addr := range m.nodes {
		err := cluster.CheckReachable(ctx, addr)
		if err == nil && m.role == pki.RoleNode {
			err = cluster.CheckReachable(ctx, net.JoinHostPort(hostOf(addr), strconv.Itoa(cluster.PortGossip)))
		}
		if err == nil {
			return nil
		}
		failures = append(failures, err)
	}
	return fmt.Errorf("no node can be reached; check the address, and %s: %w", portsAdvice, errors.Join(failures...))
}

const portsAdvice = "open the ports 7400, 7401 (TCP and UDP) and 7480 of all nodes"

// meetCluster learns the addresses of all nodes, and makes the checks that need a certificate.
func (m *machine) meetCluster(ctx context.Context) error {
	var s *fs.Status
	err := m.cluster().WithRole(ctx, m.role, func(c *metarpc.Client, _ *pki.Credentials) (err error) {
		asked := time.Now()
		if s, err = c.Status(ctx); err != nil {
			return err
		}
		if off := max(asked.Sub(s.Time.Std()), time.Until(s.Time.Std())); off > clockErrorMax {
			return fmt.Errorf("the clock of this machine differs from that of node %s by %v; %s", s.Node,
				off.Round(time.Second), clockAdvice)
		}
		if m.role != pki.RoleNode || m.hasNodeData() {
			return nil
		}
		return m.checkNameIsFree(ctx, c, s)
	})
	if err != nil {
		return err
	}
	servers := 0
	for _, n := range s.Nodes {
		if n.Member && !slices.Contains(m.nodes, n.Addr) {
			m.nodes = append(m.nodes, n.Addr)
		}
		if n.Member && !n.Witness && string(n.ID) != m.name {
			servers++
		}
	}
	if m.witness && servers < s.Replicas && s.Replicas > 2 {
		m.closing = append(m.closing, "Two servers cannot keep three copies. If there will be no third one, run:\n\n"+
			"    dfs policy set / --replicas 2")
	}
	return nil
}

// checkNameIsFree allows the name of a member that is down: the new node takes its place.
func (m *machine) checkNameIsFree(ctx context.Context, c *metarpc.Client, s *fs.Status) error {
	refuse := func(reason string) error {
		return errors.Join(errors.New(reason+"; choose another name with --name, and get a new token if this one is used up"),
			m.undoEnrolment())
	}
	for _, n := range s.Nodes {
		if n.Member && string(n.ID) == m.name {
			if n.State.Works() {
				return refuse("the node at " + n.Addr + " has the name " + m.name + " already")
			}
			return nil
		}
	}
	removal, err := c.Removal(ctx, fs.NodeID(m.name))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil && removal.Removed:
		return refuse("a node " + m.name + " was removed from the cluster, and cannot return")
	}
	return err
}

// undoEnrolment removes the node's certificate, if this run has fetched it. An older one may be in use.
func (m *machine) undoEnrolment() error {
	if m.hadCertificate {
		return fmt.Errorf("first move %s.crt and its key out of %s", m.name, tlsDir)
	}
	return removeCertificate(m.name)
}

// addOwnNode lets the commands and the mount of a node work while the older nodes are down.
func (m *machine) addOwnNode(ctx context.Context) error {
	host, err := cluster.AdvertiseFor(ctx, m.nodes, m.address)
	if own := net.JoinHostPort(host, strconv.Itoa(cluster.PortRPC)); err == nil && !slices.Contains(m.nodes, own) {
		m.nodes = append(m.nodes, own)
	}
	return err
}

// enrolForFiles gets an operator's second certificate, with a token that the first one makes.
func (m *machine) enrolForFiles(ctx context.Context) error {
	if hasCertificate(pki.RoleMount) {
		return nil
	}
	return m.cluster().ConnectAs(ctx, func(ctx context.Context, c *metarpc.Client, self *pki.Credentials) error {
		t, err := identity.Invite(ctx, c, self, identity.Invitation{Role: pki.RoleMount, Uses: 1, Life: tokenLife})
		if err != nil {
			return fmt.Errorf("make a join token for access to files: %w", err)
		}
		return m.enrolWith(ctx, t.Token, pki.RoleMount)
	})
}

// checkAuthority refuses a machine that has the certificates of another cluster.
func (m *machine) checkAuthority() error {
	path := filepath.Join(tlsDir, pki.CACertFile)
	if isOurs, err := m.token.IsFor(path); !isOurs && !errors.Is(err, os.ErrNotExist) {
		return errors.Join(fmt.Errorf("%s is not that of the token's cluster; if this machine has left its cluster, "+
			"move %s away", path, etcDir), err)
	}
	return nil
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr) // ParseAddrs has checked it
	return host
}

// shortList formats addresses with commas between them, and leaves out the default port.
func shortList(addrs []string) string { return strings.Join(identity.WithoutDefaultPort(addrs), ",") }
