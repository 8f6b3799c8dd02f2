package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/fs"
)

// copyBlobs copies the blobs that are missing, or are found damaged. It returns nil even if some
// could not be read; see failed.
func (c *creation) copyBlobs(ctx context.Context) error {
	c.result.Blobs, c.result.Bytes, c.done, c.failed = 0, 0, 0, map[fs.BlobID]error{}
	err := c.eachBlob(func(info *fs.BlobInfo) error {
		c.result.Blobs++
		c.result.Bytes += uint64(info.Length)
		return nil
	})
	if err != nil {
		return err
	}
	c.result.CheckBackups = backupsPerPass(c.CheckPercent, max(c.result.Bytes, c.pieces.bytes))
	share := uint64(0)
	if !c.checked {
		share = c.checks.shareSize(c.CheckPercent, c.result.Bytes)
		if c.CheckPercent != c.checks.DonePercent {
			c.checks.Done, c.checks.DonePercent = "", c.CheckPercent
		}
	}
	if err := c.copyMissing(ctx, share); err != nil {
		return err
	}
	c.checked = true
	c.checks = &checks{Next: c.checks.Next + uint32(share), NextPiece: c.checks.NextPiece, Damaged: c.checks.Damaged}
	if !c.r.isBucket() && c.RenewAfter == 0 { // nothing deletes from a locked directory
		return nil
	}
	if err := c.requirePiecesListed(ctx); err != nil {
		return err
	}
	return c.copyVanished(ctx)
}

// copyVanished copies the blobs that have left the storage since copyMissing saw them. The lock
// stops neither a rule of the bucket nor a deletion that tooFullToLock has sent already.
func (c *creation) copyVanished(ctx context.Context) error {
	present := newLookup(c.r.listBlobs(ctx))
	defer present.stop()
	return c.eachBlob(func(info *fs.BlobInfo) error {
		if _, ok, err := present.find(c.r.blobName(info)); ok || err != nil || c.failed[info.ID] != nil {
			return err
		}
		c.done -= uint64(info.Length)
		return c.copy(ctx, info)
	})
}

// copyMissing goes through the blobs of the new backup and the stored ones. share is that of checks.isDue.
func (c *creation) copyMissing(ctx context.Context, share uint64) error {
	copies, ctx := errgroup.WithContext(ctx)
	copies.SetLimit(copiesMax)
	present := newLookup(c.r.listBlobs(ctx))
	defer present.stop()
	c.surplus.close()
	c.surplus = newSurplusList(c.r.temp)
	present.passed = c.surplus.add
	newest := c.newestBlobs(ctx)
	defer newest.stop()
	saved := time.Now()
	err := c.eachBlob(func(info *fs.BlobInfo) error {
		name := c.r.blobName(info)
		o, ok, err := present.find(name)
		if err != nil {
			return err
		}
		if share > 0 && time.Since(saved) >= saveChecksEvery {
			if err := c.saveChecks(ctx, name); err != nil {
				return err
			}
			saved = time.Now()
		}
		switch {
		case !ok:
			copies.Go(func() error { return c.copy(ctx, info) })
		case o.isOlderThan(c.RenewAfter):
			copies.Go(func() error { return c.renew(ctx, info) })
		case c.beginCheck(name, share) || o.size != int64(info.Length):
			copies.Go(func() error { return c.check(ctx, info, o) })
		case newest.lacks(name):
			copies.Go(func() error { return c.copyIfDeleted(ctx, info) })
		default: // an object appears only after its content was stored
			c.add(info, func(*Result) {})
		}
		return context.Cause(ctx)
	})
	if err == nil {
		_, _, err = present.find(afterAllNames)
	}
	return cmp.Or(copies.Wait(), err)
}

// newestBlobs tells the blobs that an earlier pruning may have deleted. A file that has come back from the
// trash needs such a blob again, and a late list may still show it.
type newestBlobs struct {
	*lookup
	isFirst bool // there is no backup, so nothing was deleted
}

func (c *creation) newestBlobs(ctx context.Context) newestBlobs {
	list := func(func(object, error) bool) {}
	if n := len(c.earlier); n > 0 {
		list = c.r.objectsOf(c.r.blobsOf(ctx, c.r.newCache(ctx), c.earlier[n-1].Name))
	}
	return newestBlobs{newLookup(list), len(c.earlier) == 0}
}

// lacks is also true if the newest backup cannot be read.
func (b newestBlobs) lacks(name string) bool {
	_, has, _ := b.find(name)
	return !has && !b.isFirst
}

// copyIfDeleted opens a blob, but does not read it: an interrupted backup may have left millions.
func (c *creation) copyIfDeleted(ctx context.Context, info *fs.BlobInfo) error {
	f, err := c.r.get(ctx, c.r.blobName(info))
	switch {
	case isDamage(err):
		return c.copy(ctx, info)
	case err == nil:
		_ = f.Close() // errors do not matter after reading
	case !errors.Is(err, errArchived):
		return err
	}
	c.add(info, func(*Result) {})
	return nil
}

// beginCheck reports whether a stored blob must be checked.
func (c *creation) beginCheck(name string, share uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.checks.isDue(name, share) {
		c.checking[name] = true
	}
	return c.checking[name]
}

// saveChecks records the check's progress, so that it can be resumed. next is the name of the
// first blob that was not looked at.
func (c *creation) saveChecks(ctx context.Context, next string) error {
	c.mu.Lock()
	now := *c.checks
	now.Damaged = maps.Clone(now.Damaged)
	for name := range c.checking {
		next = min(next, name)
	}
	c.mu.Unlock()
	now.Done = max(now.Done, next)
	return unlessRefused(c.r.writeChecks(ctx, now))
}

// add counts a blob that is in the repository now. count may change the result.
func (c *creation) add(info *fs.BlobInfo, count func(*Result)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	count(&c.result)
	name := c.r.blobName(info)
	delete(c.checks.Damaged, name)
	delete(c.checking, name)
	c.done += uint64(info.Length)
	c.Progress(c.done, c.result.Bytes)
}

// check reads a stored blob, and copies it again if it is damaged. An archived blob counts as
// intact, unless something else shows its damage.
func (c *creation) check(ctx context.Context, info *fs.BlobInfo, stored object) error {
	_, err := c.r.readBlob(ctx, info)
	if err != nil && !isUnreadable(err) {
		return fmt.Errorf("check the stored data: %w", err)
	}
	c.mu.Lock()
	damaged := err != nil
	if errors.Is(err, errArchived) {
		damaged = c.checks.Damaged[stored.name] || stored.size != int64(info.Length)
	} else {
		c.result.CheckedBytes += uint64(info.Length)
	}
	if damaged {
		c.checks.Damaged[stored.name] = true // until it is replaced
	}
	c.mu.Unlock()
	if !damaged {
		c.add(info, func(*Result) {})
		return nil
	}
	if err = c.copy(ctx, info); errors.Is(err, errRefused) { // one blob must not prevent all backups
		return c.fail(info, errors.Join(fs.ErrCorrupt, err))
	}
	return err
}

// renew writes a stored blob again, so that its age begins anew. If the cluster cannot deliver the
// blob, the stored one serves as the source.
func (c *creation) renew(ctx context.Context, info *fs.BlobInfo) error {
	data, err := c.read(ctx, info)
	if err != nil {
		data, err = c.r.readBlob(ctx, info)
	}
	if isUnreadable(err) {
		return c.copy(ctx, info) // records the failure
	}
	if err == nil {
		err = c.write(ctx, info, data)
	}
	if errors.Is(err, errRefused) {
		return cannotRenew(err)
	}
	return err
}

func cannotRenew(err error) error {
	return fmt.Errorf("renew old data; set --renew-after between the bucket's retention and its expiry: %w", err)
}

func (c *creation) copy(ctx context.Context, info *fs.BlobInfo) error {
	data, err := c.read(ctx, info)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		return c.fail(info, err)
	}
	return c.write(ctx, info, data)
}

func (c *creation) write(ctx context.Context, info *fs.BlobInfo, data []byte) error {
	name := c.r.blobName(info)
	if err := c.r.put(ctx, name, bytes.NewReader(data)); err != nil {
		return err
	}
	c.add(info, func(r *Result) {
		r.Copied++
		r.CopiedBytes += uint64(info.Length)
		if c.checks.Damaged[name] {
			r.Mended++
		}
	})
	return nil
}

func (c *creation) read(ctx context.Context, info *fs.BlobInfo) ([]byte, error) {
	r, err := c.From.Get(ctx, info, 0, info.Length)
	if err != nil {
		return nil, fmt.Errorf("read blob %s: %w", info.ID, err)
	}
	return r.Verify(info, 0, info.Length)
}

// fail records a blob that could not be read.
func (c *creation) fail(info *fs.BlobInfo, err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failed[info.ID] = err
	if len(c.failed) > failuresMax {
		return fmt.Errorf("more than %d blobs cannot be read (see \"dfs doctor\"): %w", failuresMax, err)
	}
	return nil
}
