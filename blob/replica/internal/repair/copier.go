package repair

import (
	"context"
	"slices"
	"sync"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
	"dfs/raftmeta/command"
)

// Copier keeps track of the copies that the Repairer and the Encoder have nodes stage, and drops those
// that they abandon. It is safe for concurrent use.
type Copier struct {
	*task.Env
	labels catalog.Labels // for new replicas

	mu        sync.Mutex
	abandoned []Copy // kept across leader terms
	added     []addedCopy
	claimed   map[fs.BlobID]bool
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
const abandonedMax = 4096

// claim reserves blobs for one task, or returns false. If two tasks staged a blob on the same node, one
// could abandon the copy that the other one records.
func (c *Copier) claim(ids ...fs.BlobID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.ContainsFunc(ids, func(id fs.BlobID) bool { return c.claimed[id] }) {
		return false
	}
	if c.claimed == nil {
		c.claimed = map[fs.BlobID]bool{}
	}
	for _, id := range ids {
		c.claimed[id] = true
	}
	return true
}

func (c *Copier) release(ids ...fs.BlobID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range ids {
		delete(c.claimed, id)
	}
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

// DropAbandoned drops the abandoned copies, and returns how many are left. It makes one Drop per
// node, and none to failed nodes. So a node that hangs delays it only once, by DeleteTimeout.
func (c *Copier) DropAbandoned(ctx context.Context) (left int) {
	c.abandonRemoved()
	c.mu.Lock()
	byNode := map[fs.NodeID][]Copy{}
	for _, a := range c.abandoned {
		byNode[a.Node] = append(byNode[a.Node], a)
	}
	c.abandoned = nil
	c.mu.Unlock()
	for _, node := range c.Pool.Members() { // copies on a removed node need no dropping
		copies := byNode[node.ID]
		if len(copies) == 0 || node.State.IsGone() || !c.Pool.CheckHealth(node) {
			c.Abandon(copies...)
			continue
		}
		copies = c.withoutNeeded(ctx, copies)
		if len(copies) > 0 && c.dropUnlisted(ctx, node, copies) != nil {
			c.Abandon(copies...)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.abandoned)
}

// withoutNeeded returns the copies that may be dropped: the blob is deleted, or all its replicas are
// confirmed. The others wait for a later call. It stops checking after refreshEvery, so that the
// repair goes on.
func (c *Copier) withoutNeeded(ctx context.Context, copies []Copy) (spare []Copy) {
	term, _ := c.Meta.Leader()
	began := time.Now()
	for _, a := range copies {
		r, _, err := neededBlob(c.Meta, a.Staged.ID)
		switch {
		case err != nil || time.Since(began) > refreshEvery:
			c.Abandon(a)
		case r != nil && slices.Contains(r.Replicas, a.Node): // it has become a replica after all
		case r == nil || !r.UnderReplicated && c.hasAllReplicas(ctx, term, r.BlobInfo):
			spare = append(spare, a)
		default:
			c.Abandon(a)
		}
	}
	return spare
}

// dropUnlisted spares the copies that have become replicas after all: by another leader, or by an
// earlier command whose outcome was unknown. An empty command first makes that outcome known.
func (c *Copier) dropUnlisted(ctx context.Context, node fs.NodeInfo, copies []Copy) error {
	term, _ := c.Meta.Leader()
	if _, err := c.Meta.ProposeIn(ctx, term, &command.DeleteBlobs{}); err != nil {
		return err
	}
	err := c.dropOn(ctx, node, slices.DeleteFunc(slices.Clone(copies), func(a Copy) bool {
		r, _, err := neededBlob(c.Meta, a.Staged.ID)
		return err != nil || r != nil && slices.Contains(r.Replicas, a.Node)
	}))
	if err != nil {
		c.Pool.RecordFailure(node.ID, err)
	}
	return err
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
