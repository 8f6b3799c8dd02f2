package identity

import (
	"context"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

// Invitation describes a join token that is to be made.
type Invitation struct {
	Role   pki.Role
	Squash fs.Squash
	Uses   int
	Life   time.Duration
}

// NewToken is a join token with its secret text.
type NewToken struct {
	fs.JoinToken
	Token   string
	Command string // for the new machine
}

// Invite makes a token, and registers it with the cluster. The cluster only gets a hash of its secret.
func Invite(ctx context.Context, c *metarpc.Client, self *pki.Credentials, i Invitation) (NewToken, error) {
	s, err := c.Status(ctx)
	if err != nil {
		return NewToken{}, err
	}
	// The machine would use up the token, or get a certificate that older nodes refuse.
	if i.Squash.On() && s.Level < state.LevelSquash {
		return NewToken{}, fmt.Errorf("--root-squash and --user need feature level %d, and the cluster has %d: upgrade all nodes",
			state.LevelSquash, s.Level)
	}
	if i.Role == pki.RoleAdmin && s.Level < state.LevelAlerts {
		return NewToken{}, fmt.Errorf("a token for an operator needs feature level %d, and the cluster has %d: upgrade all nodes",
			state.LevelAlerts, s.Level)
	}
	t, err := self.NewToken(i.Role)
	if err != nil {
		return NewToken{}, err
	}
	t.Squash = i.Squash
	record := fs.JoinToken{ID: t.ID, Role: t.Grants(), Expires: fs.TimeOf(time.Now().Add(i.Life)), Uses: i.Uses}
	return NewToken{record, t.Text(), joinCommand(s, t)}, c.PutToken(ctx, record, pki.HashSecret(t.Secret()))
}

// joinCommand uses echo, which is a part of the shell. So neither ps nor the log of sudo shows the token.
func joinCommand(s *fs.Status, t pki.Token) string {
	const nodesMax = 3 // the machine learns the others
	var addrs []string
	for _, n := range s.Nodes {
		if n.Member && n.State == fs.NodeAlive && len(addrs) < nodesMax {
			addrs = append(addrs, n.Addr)
		}
	}
	sudo, nodes := "", strings.Join(WithoutDefaultPort(addrs), ",")
	if os.Getenv("SUDO_USER") != "" {
		sudo = "sudo "
	}
	return "echo " + t.Text() + " | " + sudo + "dfs join " + printable.ShellWord(nodes)
}

// WithoutDefaultPort returns the short form of the RPC addresses of nodes.
func WithoutDefaultPort(addrs []string) (short []string) {
	for _, addr := range addrs {
		if host, port, _ := net.SplitHostPort(addr); port == strconv.Itoa(cluster.PortRPC) && !strings.Contains(host, ":") {
			addr = host
		}
		short = append(short, addr)
	}
	return short
}
