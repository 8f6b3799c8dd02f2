package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"dfs/fs"
)

// storeOrMakeSpace stores the backup. If the storage is full, it deletes what the retention would
// not keep even without the new backup, and tries again.
func (c *creation) storeOrMakeSpace(ctx context.Context) error {
	err := c.store(ctx)
	if isNoSpace(err) && c.r.temp != "" { // the temporary files are on the full disk
		c.r = &Repository{objects: c.r.objects}
		err = c.store(ctx)
	}
	lacksData := len(c.failed) > 0 || len(c.earlier) > 0 && c.earlier[len(c.earlier)-1].Incomplete
	if !errors.Is(err, errFull) || lacksData { // an older backup may have what the cluster has lost
		return err
	}
	p := c.newPruning(c.rules)
	p.pending, p.sparesUnfinished = c.root, c.root == nil
	failed := p.withoutNewBackup(ctx, c.earlier)
	c.result.Deleted, c.result.DeletedBlobs, c.result.DeletedPieces = p.Deleted, p.DeletedBlobs, p.DeletedPieces
	if failed != nil || len(p.Deleted) == 0 && !p.hasDeletedData() {
		err = errors.Join(err, failed, p.Postponed)
	} else {
		c.earlier = without(c.earlier, p.Deleted)
		err = c.store(ctx)
	}
	if err != nil && len(p.Deleted) > 0 {
		err = fmt.Errorf("deleted the backups %v because of %v, but: %w", p.Deleted, c.result.Retention, err)
	}
	return err
}

// errLockFits ends the deletions of tooFullToLock.
var errLockFits = errors.New("the storage has space for a lock again")

// tooFullToLock deletes from a bucket that refuses even a lock. No other process can get one
// either. That changes as space is freed, so each deletion checks it anew.
type tooFullToLock struct {
	objects
	known []Backup // no others may appear
	mu    sync.Mutex
}

func (f *tooFullToLock) remove(ctx context.Context, name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, unlock, err := f.lock(ctx)
	if err == nil {
		return errors.Join(errLockFits, unlock())
	}
	if !errors.Is(err, errFull) {
		return err
	}
	if err := (&Repository{objects: f}).requireIdle(ctx, f.known); err != nil {
		return err
	}
	return f.objects.remove(ctx, name)
}

// requireIdle returns ErrBusy if a process has the bucket's lock, or has added a backup.
func (r *Repository) requireIdle(ctx context.Context, known []Backup) error {
	locks, err := listByAge(ctx, r, locksDir)
	if err != nil {
		return err
	}
	all, err := r.Backups(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(unreleased(locks), mayBeAlive) || len(without(all, namesOf(known))) > 0 {
		return fmt.Errorf("%s is used by a dfs backup; if that has died, try again in %v: %w",
			r, lockDeadAfter+clockSkewMax, fs.ErrBusy)
	}
	return nil
}

// withoutLock returns the repository with the deletions of tooFullToLock.
func (r *Repository) withoutLock(known []Backup) *Repository {
	full := &tooFullToLock{objects: r.plain().objects, known: known}
	if r.encryption() == nil {
		return &Repository{objects: full}
	}
	e := *r.encryption()
	e.objects = full
	return &Repository{objects: &e}
}
