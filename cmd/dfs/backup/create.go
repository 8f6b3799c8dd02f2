package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/blob"
	"dfs/cmd/internal/pieces"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/state"
)

const (
	// roundsMax is how often Create copies the blobs that a newer dump needs. Usually the second
	// dump needs nothing that is missing.
	roundsMax     = 10
	copiesMax     = 16     // blobs that are copied at once
	failuresMax   = 10_000 // blobs that cannot be read; then a round ends early
	retryDelayMin = 100 * time.Millisecond
	retryDelayMax = 30 * time.Second

	saveChecksEvery = 20 * time.Second
)

// Source is the cluster from which a backup is made.
type Source interface {
	// DumpMetadata is that of fs.Auditor.
	DumpMetadata(ctx context.Context, to io.Writer) error
	// Get is that of blob.Store, for the whole cluster.
	Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error)
}

// Result describes a new backup.
type Result struct {
	Name        string
	Blobs       uint64 // that the backup needs
	Bytes       uint64 // their size
	Copied      uint64 // blobs that were not in the repository yet
	CopiedBytes uint64
	// Missing are blobs that could not be read from the cluster. Files that need them will be
	// damaged after a restore.
	Missing []fs.BlobID
	// Unflushed says that the cluster has nodes of an older version, so the backup may lack what
	// programs have written but not synced.
	Unflushed bool

	CheckedBytes uint64 // of blobs that were in the repository already, and were read and checked
	Mended       uint64 // blobs that were damaged in the repository, and were copied again
	CheckBackups uint32 // as in fs.BackupStatus

	CopiedMetadataBytes uint64 // of the pieces that were not in the repository yet, before compression
	MendedPieces        uint64 // that had a damaged copy
	DamagedPieces       uint64 // that still have one; the new backup can be restored nevertheless

	Deleted       []string // older backups
	DeletedBlobs  uint64
	DeletedPieces uint64
	Postponed     error // as in Pruned
	KeepsVersions bool  // as in Pruned

	Retention Retention // the rules that were applied
	Unruled   int       // backups of earlier versions, which stay because the place has no rules yet

	// Period is how often the place has lately got a backup, in whole days; 0 if that is unknown.
	Period time.Duration

	Made        string // as in Backup
	DateInDoubt error  // why a clock seems to be wrong, or nil

	// Lifetime is the age at which a rule of the storage deletes blobs; 0 if none is known.
	Lifetime time.Duration
	// DoubtfulKeys still open the backups, but may have been removed; see Key.OnlySpare.
	DoubtfulKeys []string
}

// CreateConfig is what Create needs.
type CreateConfig struct {
	Cluster string // id of the cluster
	From    Source
	Keep    int // how many backups are left; older ones are deleted
	// Retention keeps further backups. The place stores it and Keep. If both are zero, the stored rules
	// apply. Without any, the place gets daily, weekly, monthly and yearly ones.
	Retention Retention
	// ClusterAhead is the cluster's clock minus this machine's.
	ClusterAhead time.Duration
	// With Snapshots the backup is made from a snapshot, which stays until the next one. It may be nil.
	Snapshots Snapshots
	// Sessions gets the marks by which a mirror notices that the cluster has gone back in time. It may be nil.
	Sessions Sessions
	// CheckPercent is the share of the stored blobs that is checked. 0: DefaultCheckPercent, but at most
	// 64 GiB; negative: only those that are known to be damaged.
	CheckPercent int
	// RenewAfter is the age at which a stored blob that is still needed is copied again. 0: half of
	// Result.Lifetime.
	RenewAfter time.Duration
	// Progress is called often with the bytes of blobs that the backup has, and needs.
	Progress func(done, all uint64)
}

func (c *CreateConfig) retention() Retention {
	k := c.Retention
	k.Last = max(k.Last, c.Keep)
	return k
}

// Create makes a backup and then deletes old ones. If blobs are missing, it deletes none: an older
// backup may have them. It checks a share of the blobs that are stored already, and replaces
// damaged ones.
//
// After an error, all earlier backups that the retention keeps are intact. The next Create uses
// what was copied already. If there is also a result, the backup is made, but something after that
// has failed.
func (r *Repository) Create(ctx context.Context, cfg CreateConfig) (result *Result, err error) {
	ctx, unlock, err := r.hold(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock(&err)
	if err := r.claim(ctx, cfg.Cluster); err != nil {
		return nil, err
	}
	c := &creation{CreateConfig: cfg, r: r, checking: map[string]bool{}, cache: r.newCache(ctx)}
	if c.earlier, err = r.Backups(ctx); err != nil {
		return nil, err
	}
	if c.rules, err = r.readRules(ctx); err != nil {
		return nil, err
	}
	c.rules = c.rules.forRun(cfg.retention(), c.earlier)
	if c.result.Retention = c.rules.retention(); !c.rules.unreadable {
		c.result.Unruled = len(c.earlier) - len(c.rules.governed(c.earlier))
	}
	if c.checks, err = r.readChecks(ctx); err != nil {
		return nil, err
	}
	if c.result.Lifetime, _, err = r.dataLifetime(ctx); err != nil {
		return nil, err
	}
	c.RenewAfter = cmp.Or(c.RenewAfter, c.result.Lifetime/2)
	defer func() { c.surplus.close() }()
	if err := c.storeOrMakeSpace(ctx); err != nil {
		return nil, err
	}
	if c.result.DateInDoubt == nil {
		c.result.Period = c.result.Retention.usualPeriod(append(slices.Clone(c.earlier), c.next))
	}
	if err := c.keepOnlySnapshot(ctx, c.result.Name); err != nil || len(c.result.Missing) > 0 {
		return &c.result, err
	}
	if err := c.prune(ctx); err != nil {
		return &c.result, fmt.Errorf("the backup %s is made, but older ones could not be deleted: %w", c.result.Name, err)
	}
	return &c.result, nil
}

// creation is one call of Create.
type creation struct {
	CreateConfig
	r       *Repository
	earlier []Backup // as listed at the beginning
	rules   rules    // for the earlier backups
	next    Backup   // the new one
	checked bool     // a round has checked its whole share of the blobs

	checkedPieces bool // the same for the pieces
	doubtsPieces  bool // the new backup has built on an unreadable piece, so all must be checked

	// Each round sets these.
	pieces  *pieceList   // as listed before the round; those of the new backup are marked as needed
	root    *pieces.ID   // of the last dump whose pieces are all stored; nil: there is none yet
	surplus *surplusList // may be nil
	cache   *pieces.Cache

	mu       sync.Mutex
	result   Result
	checks   *checks
	checking map[string]bool     // the blobs whose checks have begun, and have not succeeded
	done     uint64              // bytes of blobs that are in the repository, of this round
	failed   map[fs.BlobID]error // blobs that could not be copied in this round
}

// store is one attempt to make the backup.
func (c *creation) store(ctx context.Context) error {
	if err := c.copyAll(ctx); err != nil {
		return errors.Join(err, c.removeAttempts(ctx))
	}
	return c.finish(ctx)
}

// copyAll dumps the metadata and copies all blobs that the dump needs. Blobs may be deleted before
// they are copied, and nodes may fail. Then it starts again with a newer dump. The last round
// accepts that blobs are missing: one that is only on a removed node would otherwise prevent all
// backups.
func (c *creation) copyAll(ctx context.Context) error {
	delay := retry.Backoff{Min: retryDelayMin, Max: retryDelayMax}
	for round := 1; ; round++ {
		before := c.failed
		err := c.writeDump(ctx)
		if err == nil {
			err = c.copyBlobs(ctx)
		}
		switch {
		case err == nil && (round == roundsMax || c.onlyLost(before)):
			c.result.Missing = slices.Collect(maps.Keys(c.failed))
			return nil
		case err == nil: // a newer dump may not need the blobs that are missing
		case errors.Is(err, pieces.ErrUnreadable) && !c.doubtsPieces:
			c.doubtsPieces = true
		case !isTemporary(err):
			return err
		}
		if round == roundsMax {
			return err
		}
		if err := delay.Sleep(ctx); err != nil {
			return err
		}
	}
}

// isTemporary reports whether a round that failed with err may succeed when it is repeated.
// ErrNotExist means that more than failuresMax blobs were deleted during the round.
func isTemporary(err error) bool {
	return errors.Is(err, fs.ErrUnavailable) || errors.Is(err, fs.ErrTimeout) || errors.Is(err, fs.ErrNotExist)
}

// onlyLost reports whether all blobs that are missing are lost for good: no node has an intact
// copy, and none had one in the round before, although the newer dump still needs the blob.
func (c *creation) onlyLost(before map[fs.BlobID]error) bool {
	for id, err := range c.failed {
		if !isLost(err) || !isLost(before[id]) {
			return false
		}
	}
	return true
}

func isLost(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrCorrupt) }

// writeDump stores the metadata as it is now, and names the backup after this time.
func (c *creation) writeDump(ctx context.Context) error {
	if err := c.checkPieces(ctx); err != nil {
		return err
	}
	all, err := c.r.Backups(ctx)
	if err != nil {
		return err
	}
	c.next = nextBackup(all, time.Now(), c.ClusterAhead)
	c.result.Name, c.result.Made, c.result.DateInDoubt = c.next.Name, c.next.Made, c.doubtDate()
	if c.Snapshots != nil {
		if err := c.makeSnapshot(ctx); err != nil {
			return err
		}
	}
	root, err := c.copyBetweenMarks(ctx)
	if err != nil {
		return err
	}
	tree := c.cache.Tree(root)
	if err := c.pieces.markNeeded(tree); err != nil {
		return err
	}
	level, err := state.NewView(tree).Level()
	c.root, c.result.Unflushed = &root, level < state.LevelFlushMounts
	return err
}

// eachBlob calls fn for each blob that the new backup needs.
func (c *creation) eachBlob(fn func(info *fs.BlobInfo) error) error {
	for b, err := range liveBlobs(c.cache.Tree(*c.root)) {
		if err == nil {
			err = fn(&b.BlobInfo)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// finish stores the manifest when everything that it needs is stored for good. That
// includes the mark of an incomplete backup, the names of damaged blobs, and new copies of the
// shared objects and the rules.
func (c *creation) finish(ctx context.Context) (err error) {
	if exists, err := c.r.Exists(ctx); !exists { // otherwise a new place would begin below the mount point
		return cmp.Or(err, errPlaceGone)
	}
	c.result.DamagedPieces = 0
	for name := range c.checks.Damaged {
		if path.Dir(name) == piecesDir {
			c.result.DamagedPieces++
		}
	}
	if err := c.r.writeChecks(ctx, *c.checks); unlessRefused(err) != nil {
		return err
	}
	if err := c.r.writeShared(ctx, clusterFile, []byte(c.Cluster+clusterSuffix)); err != nil {
		return err
	}
	if c.result.DoubtfulKeys, err = c.r.renewKeys(ctx); err != nil {
		return err
	}
	if err := c.r.writeRules(ctx, c.rules.after(c.earlier, c.next)); err != nil {
		return err
	}
	name := path.Join(dumpsDir, c.result.Name)
	if err := c.r.removeMarks(ctx, name); unlessRefused(err) != nil {
		return err
	}
	if c.next.Made != "" {
		if err := putText(ctx, c.r, name+madeInfix+c.next.Made, "the backup's name is not its time\n"); err != nil {
			return err
		}
	}
	if n := len(c.result.Missing); n > 0 {
		text := fmt.Sprintf("%d blobs could not be read from the cluster\n", n)
		if err := putText(ctx, c.r, name+incompleteSuffix, text); err != nil {
			return err
		}
	}
	if err := c.r.sync(); err != nil {
		return err
	}
	if err := c.r.writeManifest(ctx, c.result.Name, *c.root); err != nil {
		return err
	}
	return c.r.sync()
}

// removeMarks removes the marks that an interrupted backup has left for a dump. After a name in the
// future, the next attempt gets the same name.
func (r *Repository) removeMarks(ctx context.Context, dump string) error {
	for o, err := range r.list(ctx, dumpsDir) {
		if err == nil && (o.name == dump+incompleteSuffix || strings.HasPrefix(o.name, dump+madeInfix)) {
			err = r.remove(ctx, o.name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
