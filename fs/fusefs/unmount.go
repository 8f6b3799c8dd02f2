package fusefs

import (
	"context"
	"fmt"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
)

// This file commits for the ways to unmount that reach neither the helper of umount(8) nor DESTROY. See
// DESIGN.md, "Sync and losses".

// beforeUmount serves the STATFS of umount(8). For an absolute path, umount takes the type from statfs(2),
// which has no subtype, and so misses the helper. If statfs fails, it reads the table of mounts, and
// runs the helper.
func (f *handler) beforeUmount(r *protocol.Request) error {
	if err := f.FS.Commit(r); err != nil {
		return err
	}
	if code := fs.Code(f.FS.Ledger().SyncError.Load()); code != fs.CodeOK { // the helper reports it
		return fmt.Errorf("earlier changes are lost: %w", fs.FromCode(code))
	}
	return nil
}

// commitWhenUnmounted commits as soon as the mount has left its directory, until ctx ends. The kernel
// sends no request for that if another namespace has a copy of the mount, or after umount -l.
func (s *Server) commitWhenUnmounted(ctx context.Context) {
	err := s.point.AwaitUnmount(ctx)
	if err == nil {
		err = s.cfg.FS.Commit(ctx)
	}
	if err != nil && ctx.Err() == nil {
		s.cfg.Logger.Warn("cannot commit at once after an unmount; changes are committed as usual", "err", err)
	}
}
