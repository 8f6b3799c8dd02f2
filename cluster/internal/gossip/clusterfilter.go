package gossip

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs"
)

const rejectedMax = 64

type Rejection struct {
	Node    fs.NodeID
	Gossip  string // host:port
	Cluster string // the node's cluster id; empty if that is not the reason
	// fs.ErrWrongCluster, fs.ErrNotSupported (its version) or fs.ErrExist (its node id is already
	// used)
	Reason error
	Time   time.Time
}

// clusterFilter decides which nodes are admitted to the ring. A node that belongs to a cluster
// admits nodes of that cluster and nodes without one. A node without a cluster does the same for
// the first cluster that it meets. So a wrong --join address never connects two clusters.
type clusterFilter struct {
	self fs.NodeID
	log  *slog.Logger

	mu        sync.Mutex
	cluster   string // id of this node's cluster; empty if there is none yet
	firstSeen string // the first cluster met while cluster was empty
	rejected  map[fs.NodeID]Rejection
}

// set records that this node now belongs to a cluster. That is final.
func (i *clusterFilter) set(cluster string) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if cluster == "" || len(cluster) > ClusterMax {
		return fmt.Errorf("cluster id %q must have 1 … %d bytes: %w", cluster, ClusterMax, fs.ErrInvalid)
	}
	if i.cluster != "" && i.cluster != cluster {
		return fmt.Errorf("this node belongs to cluster %s, not to %s: %w", i.cluster, cluster, fs.ErrWrongCluster)
	}
	i.cluster = cluster
	return nil
}

func (i *clusterFilter) own() string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.cluster
}

func (i *clusterFilter) seen() string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return cmp.Or(i.cluster, i.firstSeen)
}

// admit returns nil if a node that claims to belong to cluster may be in the ring. memberlist calls
// it with its own lock held, so it takes no lock but mu.
func (i *clusterFilter) admit(id fs.NodeID, gossip, cluster string) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if cluster == "" || id == i.self {
		return nil
	}
	if i.cluster == "" && i.firstSeen == "" {
		i.firstSeen = cluster
	}
	mine := cmp.Or(i.cluster, i.firstSeen)
	if cluster == mine {
		delete(i.rejected, id)
		return nil
	}
	err := fmt.Errorf("node %s at %s belongs to cluster %s, not to %s: %w", id, gossip, cluster, mine, fs.ErrWrongCluster)
	i.record(Rejection{Node: id, Gossip: gossip, Cluster: cluster, Reason: err, Time: time.Now()})
	return err
}

// refuse records a node that is rejected for another reason than its cluster.
func (i *clusterFilter) refuse(id fs.NodeID, gossip string, reason error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.record(Rejection{Node: id, Gossip: gossip, Reason: reason, Time: time.Now()})
}

// record stores a rejection and logs it if it is new. The caller holds mu.
func (i *clusterFilter) record(r Rejection) {
	old, known := i.rejected[r.Node]
	if !known || old.Cluster != r.Cluster || old.Gossip != r.Gossip {
		i.log.Warn("node is not admitted to this cluster's gossip",
			"node", r.Node, "gossip", r.Gossip, "cluster", r.Cluster, "err", r.Reason)
	}
	if !known && len(i.rejected) >= rejectedMax {
		delete(i.rejected, slices.MinFunc(slices.Collect(maps.Values(i.rejected)), byTime).Node)
	}
	i.rejected[r.Node] = r
}

func byTime(a, b Rejection) int { return a.Time.Compare(b.Time) }

func (i *clusterFilter) list() []Rejection {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.SortedFunc(maps.Values(i.rejected), byTime)
}
