package harness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"dfs/cluster"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

const reportTimeout = 5 * time.Second

// Status returns the status as seen by a node, or by the first node that answers.
func (c *Cluster) Status(of ...*Node) (*fs.Status, error) {
	addrs := c.Addrs()
	if len(of) > 0 {
		addrs = of[0].RPC
	}
	return report(c, addrs, (*metarpc.Client).Status, "status")
}

// transactions returns the transactions that a node remembers.
func (c *Cluster) transactions(n *Node) ([]fs.TxStatus, error) {
	const limit = 1000
	return report(c, n.RPC, func(meta *metarpc.Client, ctx context.Context) ([]fs.TxStatus, error) {
		return meta.Transactions(ctx, limit)
	}, "tx", "ls", "--limit", fmt.Sprint(limit))
}

// report gets a report from the nodes at addrs. Tests poll reports, and a start of the command dfs
// costs far more than its RPC. So report runs the command, with args, only for nodes in other network
// namespaces, and for nodes of another program, with which the command must work, too.
func report[T any](c *Cluster, addrs string, rpc func(*metarpc.Client, context.Context) (T, error),
	args ...string) (result T, err error) {
	if c.net != nil || slices.ContainsFunc(c.Nodes, func(n *Node) bool { return n.program != "" }) {
		r := c.Dfs(addrs, append(args, "--json", "--timeout", reportTimeout.String())...)
		if err := r.Failure(); err != nil {
			return result, err
		}
		if err := json.Unmarshal([]byte(r.Out), &result); err != nil {
			return result, fmt.Errorf("dfs %s --json: %w\n%s", strings.Join(args, " "), err, r.Out)
		}
		return result, nil
	}
	meta, disconnect, err := connect(addrs, reportTimeout, false)
	if err != nil {
		return result, err
	}
	defer disconnect()
	ctx, cancel := context.WithTimeout(context.Background(), reportTimeout)
	defer cancel()
	return rpc(meta, ctx)
}

// connect returns a client of the nodes with these RPC addresses. An opTimeout of 0 means the default.
// Call disconnect when all calls have ended.
func connect(addrs string, opTimeout time.Duration, insecure bool) (meta *metarpc.Client, disconnect func(), err error) {
	peers, err := cluster.ParseAddrs(addrs, cluster.PortRPC)
	if err != nil {
		return nil, nil, err
	}
	dialer := cluster.NewDialer(cluster.DialerConfig{Insecure: insecure})
	meta, err = metarpc.NewClient(metarpc.Config{Peers: peers, OpTimeout: opTimeout,
		Dial: func(addr string) (grpc.ClientConnInterface, error) { return dialer.DialGRPC(addr) }})
	if err != nil {
		return nil, nil, errors.Join(err, dialer.Close())
	}
	return meta, func() { _, _ = meta.Close(), dialer.Close() }, nil // nothing is in flight
}
