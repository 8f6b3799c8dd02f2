package fsck

import (
	"context"
	"slices"

	"dfs/blob"
	"dfs/fs"
)

// isReadable reports whether some node returns a range of a blob, from its copy or from other blobs.
func (c *checker) isReadable(ctx context.Context, b *fs.BlobOrigin, off, n uint32) bool {
	for i, node := range c.Nodes {
		if c.report.Nodes[i].Error != "" || b.Stripe.IsZero() && !slices.Contains(b.Replicas, node.ID) {
			continue
		}
		r, err := node.Blobs.Get(ctx, &b.BlobInfo, off, n)
		if err == nil {
			_, err = r.Verify(&b.BlobInfo, off, n)
		}
		if err == nil {
			return true
		}
	}
	return false
}

// isWhole reports whether each chunk of a blob is readable, perhaps from different nodes.
func (c *checker) isWhole(ctx context.Context, b *fs.BlobOrigin) bool {
	for off := uint32(0); off < b.Length; off += blob.ChunkSize {
		if !c.isReadable(ctx, b, off, min(blob.ChunkSize, b.Length-off)) {
			return false
		}
	}
	return true
}

// readDamagedStripes finds blobs that can be computed only in part, because others of their stripe
// are damaged. judgeBlob has read only their first byte, as a dead node has terabytes of such blobs.
func (c *checker) readDamagedStripes(ctx context.Context) error {
	for after, more := (fs.BlobID{}), len(c.damagedStripes) > 0; more; {
		blobs, err := c.Metadata.Blobs(ctx, after, pageSize)
		if err != nil {
			return err
		}
		for i := range blobs {
			b := &blobs[i]
			after = b.ID
			judged, damaged := c.damagedStripes[b.Stripe]
			if damaged && b.LiveBytes > 0 && !slices.Contains(judged, b.ID) && c.isReadable(ctx, b, 0, 1) && !c.isWhole(ctx, b) {
				c.countUnreadable(b.ID, slices.ContainsFunc(b.Replicas, c.isSilent))
			}
		}
		more = len(blobs) == pageSize
	}
	return nil
}

// isSilent reports whether a node has not replied, or is no member.
func (c *checker) isSilent(id fs.NodeID) bool {
	return !slices.ContainsFunc(c.report.Nodes, func(n NodeReport) bool { return n.ID == id && n.Error == "" })
}

func (c *checker) countUnreadable(id fs.BlobID, onSilentNode bool) {
	if onSilentNode {
		c.report.OnlyOnSilentNodes++
	} else {
		c.report.Lost++
	}
	if len(c.unread) < fs.LostBlobsMax {
		c.unread = append(c.unread, id)
	}
}
