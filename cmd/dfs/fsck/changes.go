package fsck

import (
	"context"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/retry"
)

const (
	// awaitedMax is how many blobs with too few copies are remembered, apart from those of one page.
	// If there are more, the check waits for these before it continues.
	awaitedMax   = 4096
	awaitedPause = 2 * time.Second // between two looks at the blobs
)

// await remembers a blob with too few copies. The leader will probably make another one soon.
func (c *checker) await(id fs.BlobID) {
	c.awaited, c.awaiting = append(c.awaited, id), time.Now()
}

// awaitCopies waits until all awaited blobs have enough copies, or until Patience has passed since
// the last one was found. Those that still have too few become findings. Then further calls do not
// wait any more: the cluster cannot make copies now, or needs longer.
func (c *checker) awaitCopies(ctx context.Context) error {
	all := uint64(len(c.awaited))
	for {
		pending := c.awaited[:0]
		for _, id := range c.awaited {
			short, err := c.stillShort(ctx, id)
			if err != nil {
				return err
			}
			if short {
				pending = append(pending, id)
			}
		}
		c.awaited = pending
		if len(pending) == 0 || c.report.TooFewCopies > 0 || time.Since(c.awaiting) > c.Patience {
			break
		}
		c.Progress("wait for copies that are being made", all-uint64(len(pending)), all)
		if err := retry.Sleep(ctx, awaitedPause); err != nil {
			return err
		}
	}
	c.report.TooFewCopies += uint64(len(c.awaited))
	c.awaited = c.awaited[:0]
	return nil
}

// stillShort reports whether a blob exists and has too few copies.
func (c *checker) stillShort(ctx context.Context, id fs.BlobID) (bool, error) {
	blobs, err := c.Metadata.Blobs(ctx, blob.JustBelow(id), 1)
	return err == nil && len(blobs) > 0 && blobs[0].ID == id && c.short(&blobs[0]), err
}
