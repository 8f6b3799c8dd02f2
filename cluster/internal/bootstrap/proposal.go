package bootstrap

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	"dfs/cluster/internal/gossip"
	"dfs/fs"
)

// Founder is one of the first voters of a new cluster.
type Founder struct {
	ID   fs.NodeID `json:"id"`
	Addr string    `json:"addr"` // host:port of RPC and Raft
	// Directory is the random identity of the founder's metadata directory. A machine that has been
	// wiped gets a new one, so it cannot act as the founder that it was. Empty for nodes of a
	// version that has no such identity.
	Directory string `json:"directory,omitempty"`
}

// Proposal describes a cluster that might be founded.
type Proposal struct {
	Cluster  string    `json:"cluster"`  // the new cluster's id
	Founders []Founder `json:"founders"` // ordered by id; the first one is the proposer
}

func (p *Proposal) Equal(o *Proposal) bool {
	return p.Cluster == o.Cluster && slices.Equal(p.Founders, o.Founders)
}

// Proposer returns the one founder that may create the cluster.
func (p *Proposal) Proposer() fs.NodeID { return p.Founders[0].ID }

func (p *Proposal) String() string {
	var b strings.Builder
	for i, f := range p.Founders {
		if i > 0 {
			b.WriteString(", ")
		}
		fmt.Fprintf(&b, "%s at %s", f.ID, f.Addr)
	}
	return fmt.Sprintf("cluster %s of %s", p.Cluster, b.String())
}

func (p *Proposal) validate() error {
	if p.Cluster == "" || len(p.Cluster) > gossip.ClusterMax {
		return fmt.Errorf("proposal's cluster id %q must have 1 … %d bytes: %w", p.Cluster, gossip.ClusterMax, fs.ErrInvalid)
	}
	if n := len(p.Founders); n < 1 || n > gossip.ExpectMax {
		return fmt.Errorf("proposal has %d founders, not 1 … %d: %w", n, gossip.ExpectMax, fs.ErrInvalid)
	}
	for i, f := range p.Founders {
		if f.ID == "" || len(f.ID) > gossip.NodeIDMax || i > 0 && f.ID <= p.Founders[i-1].ID {
			return fmt.Errorf("proposal's founders are not ordered by distinct ids: %w", fs.ErrInvalid)
		}
		if len(f.Directory) > gossip.DirectoryMax {
			return fmt.Errorf("proposal's founder %s has a directory of %d bytes: %w", f.ID, len(f.Directory), fs.ErrInvalid)
		}
		if _, _, err := net.SplitHostPort(f.Addr); err != nil || len(f.Addr) > gossip.AddrMax {
			return fmt.Errorf("proposal's founder %s has the address %q, which is not HOST:PORT: %w", f.ID, f.Addr, fs.ErrInvalid)
		}
	}
	return nil
}

// selectFounders returns the living candidates with the lowest ids, at most expect of them. problem
// is set if founding a cluster from these candidates would never be safe because two clusters could
// form. Waiting does not help then; an operator has to change the flags.
func selectFounders(members []gossip.Member, expect int) (lowest []Founder, problem string) {
	for _, m := range members {
		if !m.Candidate() || m.State != fs.NodeAlive {
			continue
		}
		if m.Expect != expect {
			problem = fmt.Sprintf("node %s was started with --bootstrap-expect %d, others with %d: "+
				"the number must be the same everywhere", m.ID, m.Expect, expect)
		}
		lowest = append(lowest, Founder{m.ID, m.Addr, m.Directory})
	}
	if n := len(lowest); n >= 2*expect {
		problem = fmt.Sprintf("%d nodes were started with --bootstrap-expect %d; with %d or more, two clusters could form: "+
			"start only %d nodes with it, and the others with --join alone", n, expect, 2*expect, expect)
	}
	slices.SortFunc(lowest, func(a, b Founder) int { return cmp.Compare(a.ID, b.ID) })
	return lowest[:min(expect, len(lowest))], problem
}
