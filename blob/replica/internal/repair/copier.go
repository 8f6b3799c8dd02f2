package repair

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
)

// Copier stages copies on other nodes for the Repairer and the Encoder, and drops the copies that
// they abandon. It is safe for concurrent use.
type Copier struct {
	*task.Env
	labels catalog.Labels // for new replicas

	mu        sync.Mutex
	abandoned []Copy // kept across leader terms
	added     []addedCopy
}

// addedCopy is a copy that has just become a replica. If the replica is removed again before its node
// has settled it, the node cannot tell it from one whose command is still in flight.
type addedCopy struct {
	Copy
	at time.Time
}

// settleMax is how long a node is expected to take at most until it has settled a new replica.
const settleMax = time.Minute

// Copy is a staged copy on a node.
type Copy struct {
	Node   fs.NodeID // its address may change before the copy is dropped
	Staged blob.Staged
}

// abandonedMax limits the abandoned copies that a Copier remembers. Settle drops the others later.
const abandonedMax = 1024

func (c *Copier) stageOn(ctx context.Context, term uint64, target fs.NodeInfo, label blob.Tx, b *blob.Blob) error {
	if err := checkTerm(c.Env, term); err != nil {
		return err
	}
	store, err := c.StoreOf(target)
	if err != nil {
		return err
	}
	// If the node hangs, another one can be tried.
	ctx, cancel := context.WithTimeout(ctx, c.Pool.StageTimeout)
	defer cancel()
	return c.Step("repair.stage", func() error {
		voters, err := c.Pool.StageOn(ctx, target.ID, store, label, b)
		if err == nil && !slices.Equal(voters, []fs.NodeID{target.ID}) {
			err = fmt.Errorf("the store at %s belongs to node %q: %w", target.Addr, voters, fs.ErrWrongCluster)
		}
		if err != nil {
			c.Pool.RecordFailure(target.ID, err)
		}
		return err
	})
}

// Abandon remembers copies that the metadata will not list: no command was proposed for them, it was
// refused, or they were removed again.
func (c *Copier) Abandon(copies ...Copy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.abandoned = append(c.abandoned, copies[:min(len(copies), abandonedMax-len(c.abandoned))]...)
}

// noteAdded remembers a copy that the metadata lists now, so that it is abandoned if that ends soon.
func (c *Copier) noteAdded(added Copy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.added = append(c.added[max(0, len(c.added)+1-abandonedMax):], addedCopy{added, time.Now()})
}

// abandonRemoved abandons the added copies that are no replicas any more.
func (c *Copier) abandonRemoved() {
	var removed []Copy
	c.mu.Lock()
	c.added = slices.DeleteFunc(c.added, func(a addedCopy) bool {
		r, _, err := neededBlob(c.Meta, a.Staged.ID)
		if err == nil && r != nil && !slices.Contains(r.Replicas, a.Node) {
			removed = append(removed, a.Copy)
			return true
		}
		return time.Since(a.at) > settleMax
	})
	c.mu.Unlock()
	c.Abandon(removed...)
}

// DropAbandoned drops the abandoned copies, and returns how many are left. It makes one call per
// node, and none to failed nodes. So a node that hangs delays only one round, by DeleteTimeout.
func (c *Copier) DropAbandoned(ctx context.Context) (left int) {
	c.abandonRemoved()
	c.mu.Lock()
	all := c.abandoned
	c.abandoned = nil
	c.mu.Unlock()
	byNode := map[fs.NodeID][]Copy{}
	for _, a := range all {
		// Another leader may have made the same replica since, and our delayed request may have put our
		// label on it.
		if r, _, err := neededBlob(c.Meta, a.Staged.ID); err == nil && (r == nil || !slices.Contains(r.Replicas, a.Node)) {
			byNode[a.Node] = append(byNode[a.Node], a)
		}
	}
	for _, node := range c.Pool.Members() { // copies on a removed node need no dropping
		copies := byNode[node.ID]
		if len(copies) == 0 {
			continue
		}
		if c.Pool.CheckHealth(node) {
			err := c.dropOn(ctx, node, copies)
			if err == nil {
				continue
			}
			c.Pool.RecordFailure(node.ID, err)
		}
		c.Abandon(copies...)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.abandoned)
}

func (c *Copier) dropOn(ctx context.Context, node fs.NodeInfo, copies []Copy) error {
	ctx, cancel := context.WithTimeout(ctx, DeleteTimeout)
	defer cancel()
	store, err := c.StoreOf(node)
	if err != nil {
		return err
	}
	staged := make([]blob.Staged, len(copies))
	for i, a := range copies {
		staged[i] = a.Staged
	}
	return store.Drop(ctx, staged)
}
