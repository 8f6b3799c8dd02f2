package node

import "context"

// The ids of nodes, sessions and blobs are the same in every cluster. So a node uses its blobs only
// after it has checked that they, and its metadata, belong to one cluster: it is then bound to that
// cluster.

// knownCluster returns the id of the cluster that the data directory belongs to, or "". If only the
// metadata was lost, the blobs tell it.
func (n *Node) knownCluster() string {
	if id := n.meta.ClusterID(); id != "" || n.home == nil {
		return id
	}
	return n.home.Cluster()
}

// bindKnown binds a node that has belonged to a cluster before.
func (n *Node) bindKnown(context.Context) error {
	id := n.knownCluster()
	if id == "" {
		return nil
	}
	if n.meta.ClusterID() == "" {
		n.log.Warn("this node has file data of a cluster, but no metadata: it forms no new cluster, and waits for a "+
			"member of that one (--join); for another cluster, start it with an empty data directory",
			"cluster", id, "dir", n.dir.Path)
	}
	return n.bind(id)
}

// bind records in the stores that they belong to a cluster, and names it in all calls to other
// nodes. It is called once. fs.ErrWrongCluster: the blobs in the data directory are those of
// another cluster. Other disks with such blobs fail.
func (n *Node) bind(id string) error {
	if err := n.store.SetCluster(id); err != nil {
		return err
	}
	if err := n.transport.SetCluster(id); err != nil {
		return err
	}
	n.cluster = id
	close(n.bound)
	return nil
}

// boundCluster returns the id of the cluster that the node is bound to, or "".
func (n *Node) boundCluster() string {
	select {
	case <-n.bound:
		return n.cluster
	default:
		return ""
	}
}

// onceBound returns a function that calls run when the node is bound.
func (n *Node) onceBound(ctx context.Context, run func(context.Context) error) func() error {
	return func() error {
		select {
		case <-n.bound:
			return run(ctx)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
