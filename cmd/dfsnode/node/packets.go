package node

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/encoding/protowire"

	"dfs/cluster"
)

// padding makes a health check larger than a jumbo frame. It is an unknown protobuf field, which
// the called node sends back. Older versions ignore it.
var padding = protowire.AppendBytes(protowire.AppendTag(nil, 1000, protowire.BytesType), make([]byte, 10<<10))

// quickError is less than the time-out for a new connection.
const quickError = 1500 * time.Millisecond

// packetCheck tries whether this node's link carries packets of the full size. Gossip and heartbeats pass a
// link that drops those. It calls one node after the other, and several at once after a failure.
type packetCheck struct {
	n         *Node
	turn      int
	hasFailed bool
}

// try fails if no node that gossip hears replies in time. It needs two of them, because the fault may lie at
// the other end, unless the cluster has no more.
func (p *packetCheck) try(ctx context.Context) error {
	addrs := p.n.peers.WithMetadata()
	if len(addrs) == 0 || len(addrs) == 1 && len(p.n.peers.Members()) > 2 {
		return nil
	}
	addrs = addrs[:min(len(addrs), linkPeersMax)]
	if !p.hasFailed {
		p.turn++
		addrs = addrs[p.turn%len(addrs):][:1]
	}
	silent := make(chan string, len(addrs))
	var calls sync.WaitGroup
	for _, addr := range addrs {
		calls.Go(func() {
			if p.isSilent(ctx, addr) {
				silent <- addr
			}
		})
	}
	calls.Wait()
	p.hasFailed = len(silent) == len(addrs)
	if p.hasFailed {
		return fmt.Errorf("no reply from %s in time", strings.Join(addrs, ", "))
	}
	return nil
}

// isSilent uses a connection of its own, because a lost packet blocks all that follows it.
func (p *packetCheck) isSilent(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, selfCheckTimeout)
	defer cancel()
	dialer := cluster.NewDialer(cluster.DialerConfig{Insecure: p.n.cfg.Insecure, TLS: p.n.certs.tls})
	defer dialer.Close() // the result is known by then
	conn, err := dialer.DialGRPC(addr)
	if err != nil {
		return false
	}
	began, request := time.Now(), &grpc_health_v1.HealthCheckRequest{}
	request.ProtoReflect().SetUnknown(padding)
	_, err = grpc_health_v1.NewHealthClient(conn).Check(ctx, request)
	// A quick error has another cause. A handshake of TLS needs large packets, too, and ends sooner.
	return err != nil && time.Since(began) >= quickError
}
