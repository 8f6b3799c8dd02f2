package vfs

import (
	"context"
	"fmt"
	"time"

	"dfs/fs"
)

// attributes has the calls that read and change attributes, extended attributes and flags.
type attributes struct{ *engine }

// Getattr reads the cache, or else asks the leader, and merges in what this mount
// has not flushed yet.
func (at attributes) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	a, _, err := at.GetattrFor(ctx, ino)
	return a, err
}

// GetattrFor is Getattr that also returns for how long the reply may be cached. An inode that has
// no name and is not open here is asked for each time: the leader may delete it, and no event tells
// of that.
func (at attributes) GetattrFor(ctx context.Context, ino fs.Ino) (fs.Attr, time.Duration, error) {
	if a, valid, ok := at.Known(ino); ok {
		return a, valid, nil
	}
	defer at.writer.Use(ino).Release() // keeps the result of a flush that overtakes the reply
	a, valid, err := at.client.FetchAttr(ctx, ino)
	if err != nil {
		return fs.Attr{}, 0, err
	}
	if at.client.IsOrphan(&a) {
		at.cache.ReleaseIfCommitted(ino)
		valid = 0
	}
	return at.view(a), valid, nil
}

// Known is GetattrFor for attributes that need no request to the cluster.
func (at attributes) Known(ino fs.Ino) (a fs.Attr, valid time.Duration, ok bool) {
	for {
		flushes := at.writer.Flushes()
		if a, valid, ok = at.cache.Attr(ino); !ok || at.client.IsOrphan(&a) {
			return fs.Attr{}, 0, false
		}
		if a = at.view(a); flushes == at.writer.Flushes() {
			return a, valid, true
		}
	}
}

// Setattr changes attributes; Ino and Time of s are set here. A truncation that cuts very many
// extents is done in several transactions. If the file has unflushed data, the other changes are
// committed with that data or after it (writeback/DESIGN.md, invariant 5).
func (at attributes) Setattr(ctx context.Context, ino fs.Ino, s fs.Setattr) (fs.Attr, error) {
	ctx, err := at.writer.BeginChange(ctx)
	if err != nil {
		return fs.Attr{}, err
	}
	if s.Set&fs.SetSize != 0 && s.Size > fs.SizeMax {
		return fs.Attr{}, fs.ErrFileTooBig
	}
	if s.Set&fs.SetAtime != 0 {
		if err := at.atimes.Forget(ctx, ino); err != nil {
			return fs.Attr{}, err
		}
	}
	done, held, err := at.client.Acquire(ctx, ino)
	if err != nil {
		return fs.Attr{}, err
	}
	defer done()
	if at.cache.Flags(ino)&s.ForbiddenBy() != 0 {
		return fs.Attr{}, fmt.Errorf("inode %d is immutable or append-only: %w", ino, fs.ErrPermission)
	}
	s.Ino, s.Time = ino, at.now()
	s.KillPriv = s.KillPriv || s.Set&fs.SetSize != 0 && at.client.Squash().On()
	if err := at.keepSetID(ctx, &s); err != nil {
		return fs.Attr{}, err
	}
	if err := at.writer.PermitSetattr(ctx, s); err != nil {
		return fs.Attr{}, err
	}
	a, err := at.writer.Setattr(ctx, s, held)
	if s.Set&fs.SetSize != 0 {
		at.mappings.Zeroed(ino, s.Size, fs.SizeMax)
	}
	at.atimes.Show(&a)
	return a, err
}

// keepSetID makes a change of owner keep the set-id bits of a root-owned file without a name.
// Overlayfs copies a program that way: first the mode, then the owner, then the name. Another
// user's file loses the bits as usual: he could still run it through a descriptor, and would run
// his own program as its new owner.
func (at attributes) keepSetID(ctx context.Context, s *fs.Setattr) error {
	if s.Set&(fs.SetUID|fs.SetGID) == 0 || s.Set&fs.SetMode != 0 {
		return nil
	}
	a, err := at.Getattr(ctx, s.Ino)
	if err == nil && a.Nlink == 0 && a.UID == 0 && a.Type == fs.TypeRegular {
		s.Set, s.Mode = s.Set|fs.SetMode, a.Mode
	}
	return err
}
