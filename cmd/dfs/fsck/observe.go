package fsck

import (
	"context"
	"math"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

// droppingPause is the time between two looks at a node that is dropping copies.
const droppingPause = 50 * time.Millisecond

// observe returns the page behind after, with what the nodes have of it. If a node lacks a listed copy,
// that copy may have moved away and back. So observe looks again, until no such node has dropped
// anything during a whole look. If a node is not that quiet within Patience, its absent copies are
// uncertain, and later pages do not wait for it.
func (c *checker) observe(ctx context.Context, after fs.BlobID) (*page, error) {
	drops := map[int]uint64{} // by node, before the present look
	for began := time.Now(); ; {
		p, err := c.look(ctx, after)
		if err != nil {
			return nil, err
		}
		certain, pause := true, time.Duration(0)
		for n := range p.held {
			if !c.lacksCopy(p, n) {
				continue
			}
			before, known := drops[n]
			switch drops[n], err = c.Nodes[n].drops(ctx); {
			case err != nil:
				c.report.Nodes[n].Error = err.Error()
			case !known:
			case drops[n] == before:
				continue
			case time.Since(began) > c.Patience || c.report.Nodes[n].Uncertain > 0:
				p.held[n].dropping = true
				continue
			default:
				pause = droppingPause
			}
			certain = false
		}
		if certain {
			return p, nil
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
}

func (n *Node) drops(ctx context.Context) (uint64, error) {
	if counter, ok := n.Blobs.(DropCounter); ok {
		return counter.Drops(ctx)
	}
	return 0, nil
}

// look reads a page, asks all nodes for their copies, and reads the page again if anything differs.
func (c *checker) look(ctx context.Context, after fs.BlobID) (*page, error) {
	blobs, err := c.Metadata.Blobs(ctx, after, pageSize)
	if err != nil {
		return nil, err
	}
	p := &page{after: after, last: fs.BlobID{Session: math.MaxUint64, Counter: math.MaxUint64}, blobs: blobs,
		held: make([]inventory, len(c.Nodes))}
	if len(blobs) == pageSize {
		p.last = blobs[len(blobs)-1].ID
	}
	var nodes sync.WaitGroup
	for i := range c.Nodes {
		if c.report.Nodes[i].Error == "" {
			nodes.Go(func() { p.held[i] = c.takeInventory(ctx, &c.Nodes[i], p) })
		}
	}
	nodes.Wait()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	for i := range p.held {
		if err := p.held[i].err; err != nil {
			c.report.Nodes[i].Error = err.Error()
		}
	}
	if c.suspicious(p) {
		p.now, err = c.reread(ctx, p)
	}
	return p, err
}

// lacksCopy reports whether a node lacks a copy that the metadata lists before and after the inventory.
func (c *checker) lacksCopy(p *page, node int) bool {
	for i, state := range p.held[node].copies {
		b := &p.blobs[i]
		if state == absent && c.expects(p, node, b) && p.now[b.ID] != nil && c.expects(p, node, p.now[b.ID]) {
			return true
		}
	}
	return false
}
