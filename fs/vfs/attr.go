package vfs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/writeback"
)

// Getattr reads the cache, or else asks the leader, and merges in what this mount
// has not flushed yet.
func (f *FS) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	a, _, err := f.GetattrFor(ctx, ino)
	return a, err
}

// GetattrFor is Getattr that also returns for how long the reply may be cached. An inode that has
// no name and is not open here is asked for each time: the leader may delete it, and no event tells
// of that.
func (f *FS) GetattrFor(ctx context.Context, ino fs.Ino) (fs.Attr, time.Duration, error) {
	if a, valid, ok := f.Known(ino); ok {
		return a, valid, nil
	}
	defer f.writer.Use(ino).Release() // keeps the result of a flush that overtakes the reply
	atimes := f.atimes.View()
	a, valid, err := f.client.FetchAttr(ctx, ino)
	if err != nil {
		return fs.Attr{}, 0, err
	}
	if f.client.IsOrphan(&a) {
		f.cache.ReleaseIfCommitted(ino)
		valid = 0
	}
	return f.view(a, atimes), valid, nil
}

// Known is GetattrFor for attributes that need no request to the cluster.
func (f *FS) Known(ino fs.Ino) (a fs.Attr, valid time.Duration, ok bool) {
	for {
		flushes, atimes := f.writer.Flushes(), f.atimes.View()
		if a, valid, ok = f.cache.Attr(ino); !ok || f.client.IsOrphan(&a) {
			return fs.Attr{}, 0, false
		}
		if a = f.view(a, atimes); flushes == f.writer.Flushes() {
			return a, valid, true
		}
	}
}

// Setattr changes attributes; Ino and Time of s are set here. A truncation that cuts very many
// extents is done in several transactions. If the file has unflushed data, the other changes are
// committed with that data or after it (writeback/DESIGN.md, invariant 5).
func (f *FS) Setattr(ctx context.Context, ino fs.Ino, s fs.Setattr) (fs.Attr, error) {
	ctx, err := f.client.BeginChange(ctx)
	if err != nil {
		return fs.Attr{}, err
	}
	if s.Set&fs.SetSize != 0 && s.Size > fs.SizeMax {
		return fs.Attr{}, fs.ErrFileTooBig
	}
	if s.Set&fs.SetAtime != 0 {
		if err := f.atimes.Forget(ctx, ino); err != nil {
			return fs.Attr{}, err
		}
	}
	s.Ino = ino
	if f.changesDirRights(ctx, &s) {
		s.Time = f.now()
		return f.setDirRights(ctx, ino, new(s)) // a copy, so that s stays on the stack
	}
	a, err := f.setattr(ctx, ino, &s)
	if errors.Is(err, fs.ErrTooManyExtents) && s.Set&fs.SetSize != 0 {
		return f.truncateInSteps(writeback.Urgent(ctx), s)
	}
	return a, err
}

// setattr is Setattr in one operation. It completes s.
func (f *FS) setattr(ctx context.Context, ino fs.Ino, s *fs.Setattr) (fs.Attr, error) {
	done, held, err := f.client.Acquire(ctx, ino)
	if err != nil {
		return fs.Attr{}, err
	}
	defer done()
	if f.cache.Flags(ino)&s.ForbiddenBy() != 0 {
		return fs.Attr{}, fmt.Errorf("inode %d is immutable or append-only: %w", ino, fs.ErrPermission)
	}
	s.Ino, s.Time = ino, f.now()
	s.KillPriv = s.KillPriv || s.Set&fs.SetSize != 0 && f.client.Squash().On()
	if err := f.keepSetID(ctx, s); err != nil {
		return fs.Attr{}, err
	}
	if err := f.writer.PermitSetattr(ctx, *s); err != nil {
		return fs.Attr{}, err
	}
	atimes := f.atimes.View()
	a, err := f.writer.Setattr(ctx, *s, held)
	if s.Set&fs.SetSize != 0 && !errors.Is(err, fs.ErrTooManyExtents) {
		f.mappings.Zeroed(ino, s.Size, fs.SizeMax)
	}
	atimes.Show(&a)
	return a, err
}

// keepSetID makes a change of owner keep the set-id bits of a root-owned file without a name.
// Overlayfs copies a program that way: first the mode, then the owner, then the name. Another
// user's file loses the bits as usual: he could still run it through a descriptor, and would run
// his own program as its new owner.
func (f *FS) keepSetID(ctx context.Context, s *fs.Setattr) error {
	if s.Set&(fs.SetUID|fs.SetGID) == 0 || s.Set&fs.SetMode != 0 {
		return nil
	}
	a, err := f.Getattr(ctx, s.Ino)
	if err == nil && a.Nlink == 0 && a.UID == 0 && a.Type == fs.TypeRegular {
		s.Set, s.Mode = s.Set|fs.SetMode, a.Mode
	}
	return err
}
