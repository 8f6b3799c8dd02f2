package treecopy

import (
	"context"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Past is the Source for what is in snapshots of the cluster. It does not check permissions. Large
// files are not copied: the copy shares their data.
type Past struct{ FS *vfs.FS }

// List implements Source, like the methods below.
func (p Past) List(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	return vfs.ReadPast(ctx, p.FS, dir, func(ctx context.Context, m fs.Reader) (fs.Listing, error) {
		return m.Readdir(ctx, dir, after, limit)
	})
}

func (p Past) Readlink(ctx context.Context, ino fs.Ino) (string, error) {
	return vfs.ReadPast(ctx, p.FS, ino, func(ctx context.Context, m fs.Reader) (string, error) { return m.Readlink(ctx, ino) })
}

func (p Past) Listxattr(ctx context.Context, ino fs.Ino) ([]string, error) {
	return vfs.ReadPast(ctx, p.FS, ino, func(ctx context.Context, m fs.Reader) ([]string, error) { return m.Listxattr(ctx, ino) })
}

func (p Past) Getxattr(ctx context.Context, ino fs.Ino, name string) ([]byte, error) {
	return vfs.ReadPast(ctx, p.FS, ino, func(ctx context.Context, m fs.Reader) ([]byte, error) {
		return m.Getxattr(ctx, ino, name)
	})
}

func (p Past) CopyData(ctx context.Context, a *fs.Attr, to *vfs.Handle, path string) error {
	from, err := p.FS.OpenReaderOf(*a)
	if err != nil {
		return err
	}
	defer from.Release()
	for done := uint64(0); done < a.Size; {
		n, err := from.CopyTo(ctx, to, fs.Clone{SrcOff: done, DstOff: done, Len: a.Size - done})
		if err != nil {
			return err
		}
		if n == 0 {
			return fmt.Errorf("%s ends at byte %d of %d: %w", path, done, a.Size, fs.ErrCorrupt)
		}
		done += n
	}
	return nil
}
