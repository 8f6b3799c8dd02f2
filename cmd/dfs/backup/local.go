package backup

import (
	"context"

	"dfs/cmd/dfs/backup/internal/restore"
	"dfs/raftmeta/state"
)

// File is a name in a backup.
type File = restore.File

// ListFiles calls fn for cfg.Path, and for the names up to depth levels below it; for all if depth is
// negative. It chooses the backup as Restore does, and uses only Name, Path, Temp and Logger of cfg.
func (r *Repository) ListFiles(ctx context.Context, cfg RestoreConfig, depth int, fn func(*File) error) error {
	if err := r.requireKey(ctx); err != nil {
		return err
	}
	name, _, err := r.find(ctx, cfg.Name, cfg.Logger)
	if err != nil {
		return err
	}
	return r.withMetadata(ctx, name, cfg.Temp, func(from state.View) error {
		return restore.List(ctx, from, name, cfg.Path, depth, fn)
	})
}

// RestoreLocal is Restore into a local directory, which it creates if necessary. It needs no cluster, and
// ignores To, As, Quotas and Access. A part becomes an entry of dir; for everything, dir must be empty.
// Only root restores owners, devices, and the extended attributes trusted.* and security.*.
func (r *Repository) RestoreLocal(ctx context.Context, cfg RestoreConfig, dir string) (*Restored, error) {
	if err := r.requireKey(ctx); err != nil {
		return nil, err
	}
	if _, err := r.choose(ctx, cfg.Name); err != nil { // before any advice about the destination
		return nil, err
	}
	to, err := restore.FindLocalTarget(cfg.Path, dir)
	if err != nil {
		return nil, err
	}
	defer to.Close()
	return r.runRestore(ctx, &cfg, to, func(job *restore.Job) (restore.Result, error) { return job.RunLocal(ctx, to) })
}
