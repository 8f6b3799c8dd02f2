package diskcache

import (
	"context"
	"errors"
	"fmt"

	"dfs/blob"
	"dfs/fs"
)

// Capacity returns how many bytes the cache may take.
func (c *Cache) Capacity() int64 { return c.max }

// Keep returns when a range of a blob is in the cache. Unlike Get, it waits for the disk, and
// reports its errors.
func (c *Cache) Keep(ctx context.Context, info *fs.BlobInfo, off, n uint32) error {
	if err := blob.CheckRange(info, off, n); err != nil {
		return err
	}
	from, to := blob.Cover(info.Length, off, n)
	if c.use(info, bits(from, to)) != nil {
		return nil
	}
	r, err := c.Blobs.Get(ctx, info, from, to-from)
	if err == nil {
		_, err = r.Verify(info, from, to-from)
	}
	if err != nil {
		return err
	}
	if err := c.save(&save{*info, *r}); err != nil {
		return fmt.Errorf("write to the disk cache: %w", err)
	}
	return nil
}

var errDiskFull = fmt.Errorf("less than a twentieth of its disk is free: %w", fs.ErrNoSpace)

// save is store for any goroutine. It removes a file that it may have damaged.
func (c *Cache) save(s *save) error {
	c.saving.Lock()
	defer c.saving.Unlock()
	err := c.store(s)
	if err != nil && !errors.Is(err, errDiskFull) {
		c.remove(s.info.ID)
	}
	return err
}
