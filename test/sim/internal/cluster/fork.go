package cluster

import "dfs/raftmeta/state"

// Fork returns a copy of the committed state. Its changes do not reach the cluster.
func (c *Cluster) Fork() *state.Memory { return c.kv.Clone() }
