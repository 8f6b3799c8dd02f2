package node

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"dfs/cluster"
	"dfs/cmd/dfsnode/internal/selfcheck"
	"dfs/cmd/dfsnode/node/internal/datadir"
	"dfs/cmd/dfsnode/service"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/memlimit"
	"dfs/fs"
)

const (
	// selfCheckTimeout bounds a try that goes over the network.
	selfCheckTimeout = 3 * time.Second
	// linkPeersMax is how many other nodes a try of the link calls.
	linkPeersMax = 3
)

func (n *Node) newSelfChecks() []*selfcheck.Check {
	return []*selfcheck.Check{
		{Part: fs.PartMetadataDisk, Try: selfcheck.Timed(n.tryMetadataDisk)},
		{Part: fs.PartLink, Try: n.tryLink},
		{Part: fs.PartPackets, Try: selfcheck.Timed((&packetCheck{n: n}).try)},
		{Part: fs.PartNames, Try: selfcheck.Timed(n.tryNames)},
		{Part: fs.PartCertificate, Try: selfcheck.Timed(n.tryCertificate)},
		{Part: fs.PartMemory, Try: selfcheck.Timed(n.tryMemory)},
	}
}

func (n *Node) startSelfChecks(context.Context) error {
	for _, c := range n.selfChecks {
		n.background("probe of the "+string(c.Part), c.Run)
	}
	return nil
}

func (n *Node) probes() (list []fs.Probe) {
	for _, c := range n.selfChecks {
		list = append(list, c.Result())
	}
	return list
}

func (n *Node) tryMetadataDisk(context.Context) error {
	return service.ProbeDisk(n.dir.Sub(datadir.Meta), nil)
}

// tryLink returns the shortest round trip to some other nodes. A time-out counts as a round trip. With
// fewer than two it returns 0, because a delay may then lie at the other end.
func (n *Node) tryLink(ctx context.Context) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, selfCheckTimeout)
	defer cancel()
	addrs, trips := n.peers.WithMetadata(), make(chan time.Duration, linkPeersMax)
	began := time.Now()
	var calls sync.WaitGroup
	for _, addr := range addrs[:min(len(addrs), linkPeersMax)] {
		calls.Go(func() {
			if n.peers.Reach(ctx, addr) == nil || ctx.Err() != nil {
				trips <- time.Since(began)
			}
		})
	}
	if calls.Wait(); len(trips) < 2 {
		return 0, nil
	}
	return <-trips, nil
}

// tryNames looks up this node's own name, and those of --join. It avoids cluster.LookupHost, which hides a
// failure behind the last answer.
func (n *Node) tryNames(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, selfCheckTimeout)
	defer cancel()
	own, err := cluster.LookupHostAnew(ctx, hostOf(cmp.Or(n.addrs.advertise, n.addrs.rpc)))
	if err != nil {
		return err
	}
	return checkJoinNames(ctx, n.addrs.join, append(own, interfaceAddrs()...), cluster.LookupHostAnew)
}

func (n *Node) tryCertificate(context.Context) error {
	if n.certs.tls == nil {
		return nil
	}
	return n.certs.tls.CheckFiles()
}

// tryMemory reads the limit each time, because a container can be resized while it runs.
func (n *Node) tryMemory(context.Context) error {
	if warning := config.MemoryWarning(&n.cfg, memlimit.Bytes()); warning != "" {
		return errors.New(warning)
	}
	return nil
}
