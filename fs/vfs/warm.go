package vfs

import (
	"context"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs/blobreader"
	"dfs/fs/vfs/client"
)

// DiskCacheSize returns how many bytes of file data the mount can keep on a local disk; 0 if it
// uses no disk cache.
func (f *FS) DiskCacheSize() uint64 { return f.reader.DiskCacheSize() }

// Warm returns when the committed data of a range of a file is in the disk cache. Data that is
// stored in the metadata is left out. ErrNotSupported: the mount uses no disk cache.
func (f *FS) Warm(ctx context.Context, ino fs.Ino, off, length uint64) error {
	if off > fs.SizeMax || length > fs.SizeMax {
		return fs.ErrInvalid
	}
	ctx = f.client.Begin(ctx)
	if err := f.writer.CommitJournal(ctx, ino); err != nil {
		return err
	}
	for want := (fs.Range{From: off, To: off + length}); ; {
		lay, err := client.Read(ctx, f.client, func(ctx context.Context, m fs.Meta) (*fs.Layout, error) {
			return m.Layout(ctx, ino, want.From, want.To-want.From)
		})
		if err == nil {
			err = f.reader.Keep(ctx, blobreader.Pieces(lay, want))
		}
		if err != nil {
			return fmt.Errorf("warm inode %d at %d: %w", ino, want.From, err)
		}
		if lay.More <= want.From || lay.More >= want.To {
			return nil
		}
		want.From = lay.More
	}
}
