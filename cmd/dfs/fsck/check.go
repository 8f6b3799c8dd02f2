package fsck

import (
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/blob"
	"dfs/fs"
)

// Metadata is the part of the metadata service that a check needs.
type Metadata interface {
	Blobs(ctx context.Context, after fs.BlobID, limit int) ([]fs.BlobOrigin, error)
	CheckMetadata(ctx context.Context, lost []fs.BlobID, progress func(share float64)) (*fs.MetadataReport, error)
	GiveUpReplicas(ctx context.Context, node fs.NodeID, blobs []fs.BlobID) error
	Status(ctx context.Context) (*fs.Status, error)
}

// Lister lists and reads the blobs of one node, like blob.Store.
type Lister interface {
	List(ctx context.Context, after fs.BlobID, limit int) ([]blob.Entry, error)
	Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error)
}

// DropCounter is a Lister that tells whether copies have moved away; see blobrpc.Client.Drops.
type DropCounter interface {
	Lister
	Drops(ctx context.Context) (uint64, error)
}

// Node is a node whose blobs are checked.
type Node struct {
	ID    fs.NodeID
	Blobs Lister
	// Storing says that the node counts when blobs are placed: it is neither new nor being drained.
	Storing bool
}

// Config describes a check. All fields are required.
type Config struct {
	Metadata Metadata
	Nodes    []Node
	Total    uint64 // number of blobs, for Progress
	// Patience is how long the cluster may take to make a missing copy before that is a finding.
	Patience time.Duration
	// Progress is called often with the name of the present step and how much of it is done.
	Progress func(step string, done, all uint64)
}

const (
	pageSize = fs.BlobsListedMax
	// giveUpMax is about how many missing copies of one node are replaced on other nodes, at most. If
	// a node lacks more, its disk was probably replaced, and the node is copying its data back.
	giveUpMax = 10_000
	// giveUpParts is the number of copies in one call. The leader needs one log entry for each.
	giveUpParts = 64
)

// Check compares the metadata with the blobs of all nodes, and checks the metadata itself. An error
// means that the check could not be completed.
func Check(ctx context.Context, cfg Config) (*Report, error) {
	c := newChecker(cfg)
	if err := c.compareBlobs(ctx); err != nil {
		return nil, err
	}
	return c.finish(ctx)
}

// checker is one comparison. Its memory does not grow with the number of intact blobs.
type checker struct {
	Config
	giveUp   bool // ask the leader to replace missing and damaged copies, if there is an intact one
	report   *Report
	storing  int
	unread   []fs.BlobID // blobs that cannot be read now; at most fs.LostBlobsMax
	awaited  []fs.BlobID // blobs with too few copies; see await
	awaiting time.Time   // when the last of them was found
	// damagedStripes has the blobs with unhealed copies, by their stripe.
	damagedStripes map[fs.BlobID][]fs.BlobID
}

func newChecker(cfg Config) *checker {
	c := &checker{Config: cfg, report: &Report{}, damagedStripes: map[fs.BlobID][]fs.BlobID{}}
	for _, n := range cfg.Nodes {
		c.report.Nodes = append(c.report.Nodes, NodeReport{ID: n.ID})
		if n.Storing {
			c.storing++
		}
	}
	return c
}

// finish does what remains after compareBlobs.
func (c *checker) finish(ctx context.Context) (*Report, error) {
	if err := c.awaitCopies(ctx); err != nil {
		return nil, err
	}
	err := c.readDamagedStripes(ctx)
	if err != nil {
		return nil, err
	}
	c.report.Metadata, err = c.Metadata.CheckMetadata(ctx, c.unread, func(share float64) {
		c.Progress("check the metadata", uint64(100*share), 100)
	})
	if err != nil {
		return nil, err
	}
	return c.report, nil
}

// compareBlobs goes through the blob table, page by page.
func (c *checker) compareBlobs(ctx context.Context) error {
	done := uint64(0)
	for after, more := (fs.BlobID{}), true; more; {
		p, err := c.observe(ctx, after)
		if err != nil {
			return err
		}
		if err := c.judge(ctx, p); err != nil {
			return err
		}
		if len(c.awaited) >= awaitedMax {
			if err := c.awaitCopies(ctx); err != nil {
				return err
			}
		}
		after, more, done = p.last, len(p.blobs) == pageSize, done+uint64(len(p.blobs))
		c.Progress("compare the copies", done, max(done, c.Total))
	}
	return nil
}

// page is a part of the blob table: the blobs with ids above after, up to last.
type page struct {
	after, last fs.BlobID
	blobs       []fs.BlobOrigin // by id
	held        []inventory     // by node
	// now is the metadata after the inventory; nil: there are no differences.
	now map[fs.BlobID]*fs.BlobOrigin
}

// inventory is what a node has of a page.
type inventory struct {
	copies   []copyState // for each blob of the page
	unlisted []fs.BlobID // live copies that the metadata does not list on the node
	dropping bool        // its absent copies may have moved away and back
	err      error
}

type copyState uint8

const (
	absent copyState = iota
	damaged
	unhealed // its node has found damaged bytes, and could not replace the copy
	intact
)

// takeInventory lists a node's copies in the range of a page, and compares them with the metadata.
func (c *checker) takeInventory(ctx context.Context, n *Node, p *page) inventory {
	inv := inventory{copies: make([]copyState, len(p.blobs))}
	next := 0 // the first blob of the page that is not behind the present copy
	for after := p.after; ; {
		entries, err := n.Blobs.List(ctx, after, pageSize)
		if err != nil {
			return inventory{err: err}
		}
		for i := range entries {
			e := &entries[i]
			if p.last.Less(e.ID) {
				return inv
			}
			for next < len(p.blobs) && p.blobs[next].ID.Less(e.ID) {
				next++
			}
			found := next < len(p.blobs) && p.blobs[next].ID == e.ID
			switch {
			case found && (e.Length != p.blobs[next].Length || e.Sum != p.blobs[next].Sum):
				inv.copies[next] = damaged
			case found && e.Damaged:
				inv.copies[next] = unhealed
			case found:
				inv.copies[next] = intact
			}
			if !e.Staged && !(found && lists(&p.blobs[next], n.ID)) {
				inv.unlisted = append(inv.unlisted, e.ID)
			}
		}
		if len(entries) < pageSize {
			return inv
		}
		after = entries[len(entries)-1].ID
	}
}

// lists reports whether the metadata says that a node has a blob. Of garbage it does not matter:
// the nodes delete their copies first, and then the metadata its record.
func lists(b *fs.BlobOrigin, node fs.NodeID) bool {
	return !b.Needed() || slices.Contains(b.Replicas, node)
}

// suspicious reports whether anything in the page differs.
func (c *checker) suspicious(p *page) bool {
	for n := range p.held {
		if len(p.held[n].unlisted) > 0 {
			return true
		}
		for i := range p.blobs {
			if b := &p.blobs[i]; c.expects(p, n, b) && p.held[n].copies[i] != intact {
				return true
			}
		}
	}
	return slices.ContainsFunc(p.blobs, func(b fs.BlobOrigin) bool { return c.short(&b) })
}

// expects reports whether a node has replied and should have a blob.
func (c *checker) expects(p *page, node int, b *fs.BlobOrigin) bool {
	return p.held[node].copies != nil && b.Needed() && slices.Contains(b.Replicas, c.Nodes[node].ID)
}

// short reports whether the metadata lists fewer copies of a blob than there should be.
func (c *checker) short(b *fs.BlobOrigin) bool {
	return b.Needed() && len(b.Replicas) < min(b.Wanted, c.storing)
}

// reread returns what the metadata says now about the blobs in the range of a page, also about new
// ones.
func (c *checker) reread(ctx context.Context, p *page) (map[fs.BlobID]*fs.BlobOrigin, error) {
	now := make(map[fs.BlobID]*fs.BlobOrigin, len(p.blobs))
	for after := p.after; ; {
		blobs, err := c.Metadata.Blobs(ctx, after, pageSize)
		if err != nil {
			return nil, err
		}
		for i := range blobs {
			if after = blobs[i].ID; p.last.Less(after) {
				return now, nil
			}
			now[after] = &blobs[i]
		}
		if len(blobs) < pageSize {
			return now, nil
		}
	}
}

// judge turns the differences of a page into findings.
func (c *checker) judge(ctx context.Context, p *page) error {
	now, replace := p.now, make([][]fs.BlobID, len(c.Nodes))
	for i := range p.blobs {
		b := &p.blobs[i]
		if !b.Needed() || now != nil && (now[b.ID] == nil || !now[b.ID].Needed()) {
			continue // it is not needed any more
		}
		c.report.Blobs++
		missing := c.judgeBlob(ctx, p, i, now[b.ID])
		for _, n := range missing {
			replace[n] = append(replace[n], b.ID)
		}
	}
	for n := range p.held {
		for _, id := range p.held[n].unlisted {
			if b := now[id]; b == nil || !lists(b, c.Nodes[n].ID) {
				c.report.Nodes[n].Unlisted++
			}
		}
	}
	if !c.giveUp {
		return nil
	}
	for n, ids := range replace {
		if r := &c.report.Nodes[n]; r.Missing+r.Damaged > giveUpMax {
			continue
		}
		for part := range slices.Chunk(ids, giveUpParts) {
			if err := c.Metadata.GiveUpReplicas(ctx, c.Nodes[n].ID, part); err != nil {
				return fmt.Errorf("replace copies of node %s: %w", c.Nodes[n].ID, err)
			}
			c.report.GivenUp += uint64(len(part))
		}
	}
	return nil
}

// judgeBlob counts the copies of blob i of a page. It returns the nodes that lack theirs, if
// another node that the metadata lists has an intact one. An unlisted copy does not suffice: its
// node may delete it at any moment. The same holds if the nodes can compute the blob.
func (c *checker) judgeBlob(ctx context.Context, p *page, i int, now *fs.BlobOrigin) (replace []int) {
	b, good, listed, silent := &p.blobs[i], 0, 0, 0
	rotten := false
	for _, id := range b.Replicas {
		if !slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.ID == id }) {
			silent++ // the node was removed, or has joined since the check began
		}
	}
	if now != nil && c.short(now) {
		c.await(b.ID)
	}
	for n := range p.held {
		r := &c.report.Nodes[n]
		expected := slices.Contains(b.Replicas, r.ID) && (now == nil || slices.Contains(now.Replicas, r.ID))
		switch {
		case p.held[n].copies == nil:
			if expected {
				silent++
			}
			continue
		case p.held[n].copies[i] == intact:
			good++
			if expected {
				listed++
				r.Copies++
			}
			continue
		case !expected:
			continue
		case p.held[n].copies[i] == unhealed:
			r.Damaged++
			rotten = true
		case p.held[n].copies[i] == damaged:
			r.Damaged++
		case p.held[n].dropping:
			r.Uncertain++
			silent++
			continue
		default:
			r.Missing++
		}
		replace = append(replace, n)
	}
	// If the leader has listed another copy meanwhile, it has made that from an intact one.
	moved := now != nil && slices.ContainsFunc(now.Replicas, func(id fs.NodeID) bool { return !slices.Contains(b.Replicas, id) })
	if rotten && !b.Stripe.IsZero() {
		c.damagedStripes[b.Stripe] = append(c.damagedStripes[b.Stripe], b.ID)
	}
	switch {
	case rotten && !moved: // the other copies are in doubt, too, and each may have the only intact chunk
		if b.LiveBytes == 0 || c.isWhole(ctx, b) {
			return nil
		}
	case listed > 0 || moved:
		return replace
	case good > 0:
		return nil
	case !b.Stripe.IsZero() && (b.LiveBytes == 0 || c.isReadable(ctx, b, 0, 1)):
		return replace
	}
	c.countUnreadable(b.ID, silent > 0)
	return nil
}
