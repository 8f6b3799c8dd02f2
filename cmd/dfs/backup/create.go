package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/blob"
	"dfs/cmd/dfs/internal/scratch"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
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

	Deleted      []string // older backups
	DeletedBlobs uint64
	Postponed    error // as in Pruned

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
	// Retention keeps further backups.
	Retention Retention
	// With Snapshots the backup is made from a snapshot, which stays until the next one. It may be nil.
	Snapshots Snapshots
	// Sessions gets the marks by which a mirror notices that the cluster has gone back in time. It may be nil.
	Sessions Sessions
	// CheckPercent is the share of the stored blobs that is checked. 0: DefaultCheckPercent;
	// negative: only those that are known to be damaged.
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
	c := &creation{CreateConfig: cfg, r: r, checking: map[string]bool{}}
	if c.earlier, err = r.Backups(ctx); err != nil {
		return nil, err
	}
	if c.checks, err = r.readChecks(ctx); err != nil {
		return nil, err
	}
	if c.result.Lifetime, _, err = r.blobLifetime(ctx); err != nil {
		return nil, err
	}
	c.RenewAfter = cmp.Or(c.RenewAfter, c.result.Lifetime/2)
	defer c.closeDump()
	if err := c.storeOrMakeSpace(ctx); err != nil {
		return nil, err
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
	checked bool     // a round has checked its whole share
	dump    *os.File // the newest dump; the file has no name
	size    int64    // of the dump

	mu       sync.Mutex
	result   Result
	checks   *checks
	checking map[string]bool     // the blobs whose checks have begun, and have not succeeded
	done     uint64              // bytes of blobs that are in the repository, of this round
	failed   map[fs.BlobID]error // blobs that could not be copied in this round
}

// store is one attempt to make the backup.
func (c *creation) store(ctx context.Context) (err error) {
	c.closeDump()
	if c.dump, err = scratch.File(c.r.temp); err != nil {
		return err
	}
	if err := c.copyAll(ctx); err != nil {
		return errors.Join(err, c.removeAttempts(ctx))
	}
	return c.finish(ctx)
}

func (c *creation) closeDump() {
	_ = c.dump.Close() // the content is not needed any more, and a nil file only returns an error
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

// writeDump replaces the dump, and names the backup after the time at which the new one began.
func (c *creation) writeDump(ctx context.Context) (err error) {
	if c.result.Name, err = c.r.nextName(ctx); err != nil {
		return err
	}
	whole, err := scratch.File(c.r.temp)
	if err != nil {
		return err
	}
	defer whole.Close() // the content is not needed any more
	if err := c.dump.Truncate(0); err != nil {
		return err
	}
	trim := storage.TrimDump
	if c.Snapshots != nil {
		if err := c.makeSnapshot(ctx); err != nil {
			return err
		}
		trim = c.trimToSnapshot
	}
	if err := c.dumpBetweenMarks(ctx, io.NewOffsetWriter(whole, 0)); err != nil {
		return err
	}
	level, err := trim(io.NewOffsetWriter(c.dump, 0), whole)
	if err != nil {
		return err
	}
	c.result.Unflushed = level < state.LevelFlushMounts
	c.size, err = c.dump.Seek(0, io.SeekEnd)
	return err
}

// readDump returns a new reader of the dump.
func (c *creation) readDump() *io.SectionReader { return io.NewSectionReader(c.dump, 0, c.size) }

// eachBlob calls fn for each blob that the new dump needs.
func (c *creation) eachBlob(fn func(info *fs.BlobInfo) error) error {
	for b, err := range storage.DumpedBlobs(c.readDump()) {
		if err == nil {
			err = fn(&b.BlobInfo)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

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
	share := uint64(0)
	if percent := cmp.Or(c.CheckPercent, DefaultCheckPercent); !c.checked {
		share = c.checks.shareSize(percent, c.result.Bytes)
		if percent != c.checks.DonePercent {
			c.checks.Done, c.checks.DonePercent = "", percent
		}
	}
	if err := c.copyMissing(ctx, share); err != nil {
		return err
	}
	c.checked, c.checks = true, &checks{Next: c.checks.Next + uint32(share), Damaged: c.checks.Damaged}
	return c.copyVanished(ctx)
}

// copyVanished copies the blobs that have left the storage since copyMissing saw them. The lock
// stops neither a rule of the bucket nor a deletion that tooFullToLock has sent already.
func (c *creation) copyVanished(ctx context.Context) error {
	present := newLookup(c.r.list(ctx, blobsDir))
	defer present.stop()
	return c.eachBlob(func(info *fs.BlobInfo) error {
		if _, ok, err := present.find(c.r.blobName(info)); ok || err != nil || c.failed[info.ID] != nil {
			return err
		}
		c.done -= uint64(info.Length)
		return c.copy(ctx, info)
	})
}

// copyMissing goes through the blobs of the dump. share is that of checks.isDue.
func (c *creation) copyMissing(ctx context.Context, share uint64) error {
	copies, ctx := errgroup.WithContext(ctx)
	copies.SetLimit(copiesMax)
	present := newLookup(c.r.list(ctx, blobsDir))
	defer present.stop()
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
		case c.RenewAfter > 0 && time.Since(o.modified) > c.RenewAfter:
			copies.Go(func() error { return c.renew(ctx, info) })
		case c.beginCheck(name, share) || o.size != int64(info.Length):
			copies.Go(func() error { return c.check(ctx, info, o) })
		default: // an object appears only after its content was stored
			c.add(info, func(*Result) {})
		}
		return context.Cause(ctx)
	})
	return cmp.Or(copies.Wait(), err)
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

// saveChecks records how far the check is, for the case of an interruption. next is the name of the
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
		return fmt.Errorf("renew old data; set --renew-after between the bucket's retention and its expiry: %w", err)
	}
	return err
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

// finish verifies the dump, and stores it when everything that it needs is stored for good. That
// includes the mark of an incomplete backup, the names of damaged blobs, and new copies of the
// shared objects.
func (c *creation) finish(ctx context.Context) (err error) {
	if _, err := storage.VerifyDump(c.readDump()); err != nil {
		return err
	}
	if err := c.r.writeChecks(ctx, *c.checks); unlessRefused(err) != nil {
		return err
	}
	if err := c.r.writeShared(ctx, clusterFile, []byte(c.Cluster+"\n")); err != nil {
		return err
	}
	if c.result.DoubtfulKeys, err = c.r.renewKeys(ctx); err != nil {
		return err
	}
	name := path.Join(dumpsDir, c.result.Name)
	if n := len(c.result.Missing); n > 0 {
		text := fmt.Sprintf("%d blobs could not be read from the cluster\n", n)
		if err := putText(ctx, c.r, name+incompleteSuffix, text); err != nil {
			return err
		}
	}
	if err := c.r.sync(); err != nil {
		return err
	}
	if err := c.r.put(ctx, name, c.readDump()); err != nil {
		return err
	}
	return c.r.sync()
}
