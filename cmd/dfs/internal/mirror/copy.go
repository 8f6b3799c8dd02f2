package mirror

import (
	"context"
	"fmt"
	"os"

	"dfs/cmd/dfs/internal/bulk"
	"dfs/fs"
)

// copy stores the data and the script of the round in the work directory. Then the round must be applied.
func (r *round) copy(ctx context.Context, from Source, writeDelta func(*os.File) error) error {
	c, err := r.fetch(ctx, from, writeDelta)
	if err == nil && r.work.hasHoles() {
		// Before that counts as damage, the source must still have the moment, and say where its
		// blobs are now.
		c.close()
		c, err = r.fetch(ctx, from, writeDelta)
	}
	if err != nil {
		return err
	}
	defer c.close()
	if r.work.hasHoles() {
		if err := r.fillHoles(ctx, from, c); err != nil {
			return err
		}
	}
	if r.work.exists() {
		if err := writeScript(ctx, r.work, c); err != nil {
			return fmt.Errorf("store the changes in the mirror: %w", err)
		}
	}
	if !r.goesBack() {
		if err := r.listDamage(from, c); err != nil {
			return err
		}
		r.state.BackupMark = r.mark
		r.notePolicies(r.trees)
	}
	r.result.Bytes, r.state.Applying = c.bytes, true
	return r.save(ctx)
}

// goesBack reports whether the source of the round is a snapshot of the mirror itself.
func (r *round) goesBack() bool {
	return r.state.Role == fs.MirrorRewinding || r.state.Role == fs.MirrorReverting
}

// fetch gets the changes, and copies the data that the pool lacks.
func (r *round) fetch(ctx context.Context, from Source, writeDelta func(*os.File) error) (*changes, error) {
	c, err := receiveChanges(ctx, r.Temp, writeDelta)
	if err != nil {
		return nil, err
	}
	if err := r.fillPool(ctx, from, c); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (r *round) fillPool(ctx context.Context, from Source, c *changes) error {
	if c.ops == 0 {
		return r.work.remove(ctx)
	}
	var gaps bulk.Gaps
	if !r.goesBack() {
		if c.emptyTree && c.removes {
			return fmt.Errorf("%w; if that is intended, make any file in the source", ErrEmptySource)
		}
		if err := c.checkKnownDamage(ctx, from, r.state.DamagedFiles()); err != nil {
			return err
		}
		gaps = poolGaps{r.work}
	}
	if err := c.makePlan(ctx, r.Temp); err != nil {
		return err
	}
	if err := r.work.prepare(ctx, r.state.Next, c.plan.Sum); err != nil {
		return err
	}
	rate := bulk.NewRate(r.Rate)
	read := func(ctx context.Context, b *fs.BlobInfo) ([]byte, error) {
		if err := rate.Wait(ctx, b.Length, nil); err != nil {
			return nil, err
		}
		return from.read(ctx, b, 0, b.Length)
	}
	pool := &bulk.Pool{Plan: c.plan, FS: r.work.fs, Ino: r.work.pool, Written: r.work.PoolBytes, Blob: c.blob,
		ReadBlob: read, Checkpoint: r.work.notePool, Progress: r.Progress, Gaps: gaps}
	return pool.Fill(ctx)
}
