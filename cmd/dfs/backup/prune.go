package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"dfs/cmd/internal/pieces"
	"dfs/fs"
)

// Pruned says what was deleted.
type Pruned struct {
	Deleted       []string // backups
	DeletedBlobs  uint64
	DeletedPieces uint64 // of the metadata
	// KeepsVersions says that the bucket keeps deleted objects as old versions, which still take space.
	KeepsVersions bool
	// Postponed is why more is left than the retention asks for, or nil. A backup is being read, the
	// bucket protects or archives its objects, or the rules or the date are in doubt.
	Postponed error
}

// Prune deletes the backups that keep does not ask for, and then all blobs that no backup needs. It
// needs neither a cluster nor free space. The result is valid after an error, too. The stored rules
// stay as they are. A zero keep stands for them, and deletes no backup if there are none.
func (r *Repository) Prune(ctx context.Context, keep Retention) (Pruned, error) {
	return r.PruneWithProgress(ctx, keep, nil)
}

// PruneWithProgress is Prune. Unless progress is nil, it counts the blobs to delete first, and
// calls progress before each deletion, one call at a time.
func (r *Repository) PruneWithProgress(ctx context.Context, keep Retention, progress func(done, all uint64)) (Pruned, error) {
	all, err := r.choose(ctx, "")
	if err != nil {
		return Pruned{}, err
	}
	stored, err := r.readRules(ctx)
	if err != nil {
		return Pruned{}, err
	}
	p := &pruning{r: r, rules: stored.forPrune(keep, all), progress: progress}
	if err = p.withLock(ctx); errors.Is(err, errFull) {
		p.r = r.withoutLock(all)
		err = p.withoutNewBackup(ctx, all)
		if busy := r.requireIdle(ctx, all); busy != nil && p.hasDeletedData() {
			return p.Pruned, fmt.Errorf("a backup that has begun meanwhile may lack deleted data, so make another one: %w", busy)
		}
	}
	if errors.Is(err, errLockFits) {
		p.r = r
		err = p.withLock(ctx)
	}
	p.KeepsVersions = r.keepsVersions()
	return p.Pruned, err
}

// prune deletes nothing unless the storage lists what it must have, and returns the new manifest intact.
func (c *creation) prune(ctx context.Context) error {
	if err := c.dropExpired(ctx); err != nil {
		return err
	}
	all := append(slices.Clone(c.earlier), c.next)
	if err := c.r.requireListed(ctx, all); err != nil {
		return err
	}
	if root, err := c.r.readManifest(ctx, c.result.Name); err != nil || root == nil || *root != *c.root {
		return cmp.Or(err, inMetadata(c.result.Name, fs.ErrCorrupt))
	}
	p := c.newPruning(c.rules.after(c.earlier, c.next))
	p.pieces, p.surplus = c.pieces, c.surplus
	err := p.run(ctx, all, c.result.Name)
	c.result.Deleted, c.result.DeletedBlobs, c.result.Postponed = p.Deleted, p.DeletedBlobs, p.Postponed
	c.result.DeletedPieces, c.result.KeepsVersions = p.DeletedPieces, c.r.keepsVersions()
	// A retention ends by itself. Without the permission, the place would grow for ever.
	if len(p.rules.old(all)) > 0 && errors.Is(p.Postponed, errDenied) {
		c.result.Postponed = nil
		return fmt.Errorf("%w; if the credentials are not meant to delete, use --keep unlimited", p.Postponed)
	}
	return err
}

// newPruning returns a pruning that deletes no backup if its rules, or a date that they need, are in doubt.
func (c *creation) newPruning(k rules) *pruning {
	p := &pruning{r: c.r, rules: k,
		Pruned: Pruned{Deleted: c.result.Deleted, DeletedBlobs: c.result.DeletedBlobs, DeletedPieces: c.result.DeletedPieces}}
	if k.unreadable {
		p.Postponed = errRulesUnreadable
	} else if c.result.DateInDoubt != nil && k.retention().usesCalendar() {
		p.rules.Keep.Last, p.Postponed = Unlimited, errDateInDoubt
	}
	return p
}

// dropExpired removes from c.earlier the backups that a rule of the bucket has deleted meanwhile.
func (c *creation) dropExpired(ctx context.Context) error {
	if c.RenewAfter == 0 {
		return nil
	}
	left, err := c.r.Backups(ctx)
	if err != nil {
		return err
	}
	c.earlier = slices.DeleteFunc(c.earlier, func(b Backup) bool {
		return time.Since(b.Date()) > c.RenewAfter && !slices.Contains(left, b)
	})
	return nil
}

func (r *Repository) requireListed(ctx context.Context, want []Backup) error {
	all, err := r.Backups(ctx)
	if err == nil && !slices.Equal(all, want) {
		err = fmt.Errorf("%s lists %d backups, which are not the %d that it must have; "+
			"its lists must be complete and up to date", r, len(all), len(want))
	}
	return err
}

// pruning deletes old backups and their blobs.
type pruning struct {
	Pruned
	r       *Repository
	rules   rules
	pending *pieces.ID // the root of an unfinished backup, whose pieces and blobs stay; may be nil
	// sparesUnfinished keeps the blobs that are newer than the last backup, because it is unknown which of
	// them an unfinished one needs.
	sparesUnfinished bool
	newestStored     time.Time // of the last backup, by the clock of the storage; set only for sparesUnfinished

	// A backup passes on what it has listed under the same lock. Without these, the place is listed.
	pieces  *pieceList
	surplus *surplusList

	progress func(done, all uint64) // may be nil
}

func (p *pruning) hasDeletedData() bool { return p.DeletedBlobs > 0 || p.DeletedPieces > 0 }

func (p *pruning) withLock(ctx context.Context) (err error) {
	ctx, unlock, err := p.r.hold(ctx)
	if err != nil {
		return err
	}
	defer unlock(&err)
	all, err := p.r.choose(ctx, "")
	if err != nil {
		return err
	}
	return p.withoutNewBackup(ctx, all)
}

// withoutNewBackup also keeps the newest backup that has all its objects. A backup that looks
// complete may have lost some, or its mark.
func (p *pruning) withoutNewBackup(ctx context.Context, all []Backup) error {
	if err := p.r.requireListed(ctx, all); err != nil {
		return err
	}
	metadata := p.r.newMetadataCheck()
	for _, b := range slices.Backward(all) {
		_, err := metadata.backup(ctx, b.Name)
		if err == nil {
			err = p.r.requireBlobs(ctx, b.Name)
		}
		if err == nil {
			return p.run(ctx, all, b.Name)
		} else if !isUnreadable(err) {
			return err
		}
	}
	if len(p.rules.old(all)) > 0 {
		p.Postponed = fmt.Errorf("no backup is whole, so all stay; check that all of %s is mounted and readable, "+
			"and run \"dfs backup verify\"", p.r)
	}
	return p.run(ctx, all, allBackups)
}

// requireBlobs checks that the blobs of a backup are listed, and not known to be damaged.
func (r *Repository) requireBlobs(ctx context.Context, backup string) error {
	known, err := r.readChecks(ctx)
	if err != nil {
		return err
	}
	return confirmDamage(ctx, func() error {
		present := newLookup(r.listBlobs(ctx))
		defer present.stop()
		for needed, err := range r.objectsOf(r.blobsOf(ctx, r.newCache(ctx), backup)) {
			if err != nil {
				return err
			}
			if _, ok, err := present.find(needed.name); !ok || known.Damaged[needed.name] {
				return cmp.Or[error](err, inMetadata(backup, fs.ErrCorrupt))
			}
		}
		return nil
	})
}

// run prunes. stays is a backup that is kept in any case, or allBackups.
func (p *pruning) run(ctx context.Context, all []Backup, stays string) error {
	old, err := p.replaced(ctx, all)
	if err != nil {
		return err
	}
	err = p.deleteDumps(ctx, slices.DeleteFunc(old, func(b Backup) bool { return stays == allBackups || stays == b.Name }))
	if err == nil || errors.Is(err, errRefused) && len(p.Deleted) > 0 { // the oldest are no longer retained
		err = cmp.Or(p.deleteData(ctx, all), err)
	}
	if errors.Is(err, errRefused) || errors.Is(err, errArchived) {
		p.Postponed, err = err, nil
	}
	return err
}

// replaced returns the backups that the rules do not keep. A backup with a damaged manifest displaces no other.
func (p *pruning) replaced(ctx context.Context, all []Backup) ([]Backup, error) {
	old := p.rules.old(all)
	if len(old) == 0 {
		return nil, nil
	}
	var damaged []string
	for _, b := range without(all, namesOf(old)) {
		if _, err := p.r.readManifest(ctx, b.Name); isDamage(err) {
			damaged = append(damaged, b.Name)
		} else if err != nil && !errors.Is(err, errArchived) {
			return nil, err
		}
	}
	spared := without(old, namesOf(p.rules.old(without(all, damaged))))
	return without(old, namesOf(spared)), nil
}

func (p *pruning) deleteDumps(ctx context.Context, old []Backup) error {
	for _, b := range old {
		pinned, err := p.r.isPinned(ctx, b.Name)
		if err != nil {
			return err
		}
		if pinned {
			p.Postponed = fmt.Errorf("backup %s is being read", b.Name)
			continue
		}
		if err := p.r.remove(ctx, path.Join(dumpsDir, b.Name)); err != nil {
			return err
		}
		p.Deleted = append(p.Deleted, b.Name)
	}
	return nil
}

// deleteData deletes what the remaining backups do not need.
func (p *pruning) deleteData(ctx context.Context, all []Backup) error {
	kept := map[string]bool{}
	for _, b := range without(all, p.Deleted) {
		kept[b.Name] = true
	}
	// The dumps must be gone for good before their marks and the first blob are.
	if err := p.r.sync(); err != nil {
		return err
	}
	if err := p.r.deleteLeftovers(ctx, kept); err != nil {
		return err
	}
	err := p.sweep(ctx, slices.Sorted(maps.Keys(kept)))
	if isDamage(err) {
		return fmt.Errorf("%w; if \"dfs backup verify\" finds a backup whose metadata is damaged, delete it from %s/%s",
			err, p.r, dumpsDir)
	}
	return err
}

// deleteLeftovers deletes the files in dumpsDir that deleted backups and interrupted calls have
// left. It fails if it finds a backup that is not known, whose blobs would be deleted next.
func (r *Repository) deleteLeftovers(ctx context.Context, kept map[string]bool) error {
	for o, err := range r.list(ctx, dumpsDir) {
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(o.name, dumpsDir+"/")
		if isNeeded(name, kept) {
			continue
		}
		if len(name) == len(nameFormat) {
			return fmt.Errorf("%s lists the backup %s, which it did not list before or has deleted; "+
				"its lists must be complete and up to date", r, name)
		}
		if err := r.remove(ctx, o.name); err != nil {
			return err
		}
	}
	return nil
}

// isNeeded reports whether a file in dumpsDir belongs to a backup that is kept, or is unknown.
// Interrupted calls have left the others.
func isNeeded(name string, kept map[string]bool) bool {
	backup := strings.TrimSuffix(strings.TrimSuffix(name, tempSuffix), incompleteSuffix)
	if backup, _, _ = strings.Cut(backup, madeInfix); !isName(backup) {
		return name != oldUnfinished
	}
	return kept[backup] && !strings.HasSuffix(name, tempSuffix)
}
