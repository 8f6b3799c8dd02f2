package blobreader

import (
	"context"
	"fmt"

	"dfs/fs"
)

// diskCache is a Store that keeps blobs on a local disk; see package blob/diskcache.
type diskCache interface {
	Keep(ctx context.Context, info *fs.BlobInfo, off, n uint32) error
	Capacity() int64
}

// diskCache returns nil if reads use no disk cache, as in a session that may read only its own files.
func (r *Reader) diskCache() diskCache {
	if s := r.cfg.Session(); s != nil && s.NeedsFileRef {
		return nil
	}
	c, _ := r.cfg.Store.(diskCache)
	return c
}

// DiskCacheSize returns the capacity of the disk cache, bytes; 0 if reads use none.
func (r *Reader) DiskCacheSize() uint64 {
	if c := r.diskCache(); c != nil {
		return uint64(c.Capacity())
	}
	return 0
}

// Keep returns when the disk cache has the pieces. ErrNotSupported: reads use none.
func (r *Reader) Keep(ctx context.Context, pieces []Piece) error {
	c := r.diskCache()
	if c == nil {
		return fs.ErrNotSupported
	}
	for i := range pieces {
		e := &pieces[i]
		if e.Inline() {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
		err := c.Keep(ctx, &e.Info, uint32(e.BlobOff), uint32(e.Len))
		cancel()
		if err != nil {
			return fmt.Errorf("blob %s: %w", e.Blob, err)
		}
	}
	return nil
}
