package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"dfs/cmd/dfs/internal/scratch"
	"dfs/cmd/internal/pieces"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// VerifyConfig is what Verify needs.
type VerifyConfig struct {
	Name   string // of the backup; empty: all
	Temp   string // directory for temporary files; empty: the system's
	Logger *slog.Logger
	// Progress is called often with the bytes of the blobs that were checked.
	Progress func(done uint64)
	// Total, unless it is nil, first gets the bytes of all blobs. That reads the metadata once
	// more.
	Total func(all uint64)
}

// Verified says what Verify has found.
type Verified struct {
	Backups []VerifiedBackup // the oldest first
	Bytes   uint64           // of the blobs that were checked
	// DamagedCopies names lost or damaged copies of the keys, the rules, the cluster's id, and the pieces
	// of the metadata.
	DamagedCopies []string
	// NotRecorded is why the next backup does not learn of the damaged blobs, or nil.
	NotRecorded error
}

// VerifiedBackup says what a restore of one backup would lack.
type VerifiedBackup struct {
	Backup
	Dump error // why its metadata cannot be read, or not all of it; then its blobs are not checked
	// LostPieces counts the pieces of its metadata that have no intact copy, and WeakPieces those with only one.
	LostPieces, WeakPieces uint32
	Blobs                  uint64   // that are missing or damaged
	Files                  []string // that need these; the first ones, if there are many

	first []fs.BlobID // of Blobs; at most failuresMax
}

// Intact reports whether all files of the backup can be restored.
func (b *VerifiedBackup) Intact() bool { return b.Dump == nil && b.Blobs == 0 }

// Verify reads everything that a restore would read, each blob once, and checks it. It needs no
// cluster. It records damaged blobs, so that the next Create replaces them. An error means that the
// check could not be completed.
func (r *Repository) Verify(ctx context.Context, cfg VerifyConfig) (*Verified, error) {
	if err := r.requireKey(ctx); err != nil {
		return nil, err
	}
	unpin := r.pin(ctx, cfg.Name)
	defer unpin()
	all, err := r.choose(ctx, cfg.Name)
	if err != nil {
		return nil, err
	}
	v := &verification{VerifyConfig: cfg, r: r, damaged: map[string]bool{}, cache: r.newCache(ctx)}
	if v.done.DamagedCopies, err = r.verifyShared(ctx); err != nil {
		return nil, err
	}
	metadata := r.newMetadataCheck()
	for _, b := range all {
		damage, err := metadata.backup(ctx, b.Name)
		if err != nil && !isDamage(err) {
			return nil, err
		}
		v.done.Backups = append(v.done.Backups,
			VerifiedBackup{Backup: b, Dump: err, LostPieces: damage.lost, WeakPieces: damage.weak})
	}
	if err := v.checkBlobs(ctx); err != nil {
		return nil, err
	}
	if err := v.dropDeleted(ctx); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(v.done.Backups, func(b VerifiedBackup) bool { return b.LostPieces+b.WeakPieces > 0 }) {
		v.notePieces(metadata.damaged)
	}
	if slices.ContainsFunc(v.done.Backups, func(b VerifiedBackup) bool { return b.Blobs > 0 || b.LostPieces+b.WeakPieces > 0 }) {
		v.done.NotRecorded = r.recordDamage(ctx, v.damaged)
	}
	if err := v.nameFiles(ctx); err != nil {
		return nil, err
	}
	return &v.done, nil
}

// recordDamage adds blobs to those that the next backup checks.
func (r *Repository) recordDamage(ctx context.Context, blobs map[string]bool) (err error) {
	ctx, unlock, err := r.hold(ctx)
	if err != nil {
		return err
	}
	defer unlock(&err)
	c, err := r.readChecks(ctx)
	if err != nil {
		return err
	}
	maps.Copy(c.Damaged, blobs)
	return errors.Join(r.writeChecks(ctx, *c), r.sync())
}

// watchedReader remembers the failure of a read, which the reader of a dump takes for a missing
// end.
type watchedReader struct {
	io.Reader
	failure error
}

func (r *watchedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && err != io.EOF { // only EOF itself is the end
		r.failure = err
	}
	return n, err
}

// verification is one call of Verify.
type verification struct {
	VerifyConfig
	r     *Repository
	cache *pieces.Cache

	mu      sync.Mutex
	done    Verified
	damaged map[string]bool // names of the first blobs
	// allDamaged has the plain names of all damaged blobs, and is nil until there is one.
	allDamaged *scratch.Table
	tableErr   error // ends the use of allDamaged
}

func (v *verification) notePieces(damaged map[pieces.ID]copySet) {
	for _, id := range slices.SortedFunc(maps.Keys(damaged), pieces.ID.Compare) {
		v.damaged[damagedPiece(id)] = true
		for number := range pieceCopies {
			if damaged[id].has(number) {
				v.done.DamagedCopies = append(v.done.DamagedCopies, pieceName(id, number))
			}
		}
	}
}

// dropDeleted leaves out the backups that seem damaged because they were deleted meanwhile.
func (v *verification) dropDeleted(ctx context.Context) error {
	left, err := v.r.Backups(ctx)
	if err != nil {
		return err
	}
	v.done.Backups = slices.DeleteFunc(v.done.Backups, func(b VerifiedBackup) bool {
		return (!b.Intact() || b.WeakPieces > 0) && !slices.Contains(left, b.Backup)
	})
	if len(v.done.Backups) == 0 {
		return fmt.Errorf("the backups of %s were deleted while they were checked; try again: %w", v.r, fs.ErrNotExist)
	}
	return nil
}

// checkBlobs checks each blob that an intact dump needs, and then counts the damaged ones of each backup.
func (v *verification) checkBlobs(ctx context.Context) (err error) {
	var names []string
	for _, b := range v.done.Backups {
		if b.Dump == nil {
			names = append(names, b.Name)
		}
	}
	if v.Total != nil {
		v.Total(v.bytesOf(ctx, names))
	}
	reads, reading := errgroup.WithContext(ctx)
	reads.SetLimit(copiesMax)
	for b, failed := range v.r.neededBy(reading, v.cache, names, v.Temp) {
		if err = cmp.Or(failed, context.Cause(reading)); err != nil {
			break
		}
		reads.Go(func() error { return v.checkBlob(reading, b.info()) })
	}
	if err = cmp.Or(reads.Wait(), err); v.allDamaged == nil {
		return err
	}
	defer v.allDamaged.Close()
	for i := range v.done.Backups {
		if b := &v.done.Backups[i]; err == nil && b.Dump == nil {
			if err = confirmDamage(ctx, func() error { return v.countDamage(ctx, b) }); isDamage(err) {
				b.Dump, b.Blobs, err = err, 0, nil // it may have been deleted meanwhile
			}
		}
	}
	return err
}

// bytesOf returns the size of the blobs that some backups need. It returns 0 after an error, which
// the check meets, too.
func (v *verification) bytesOf(ctx context.Context, backups []string) (bytes uint64) {
	for b, err := range v.r.neededBy(ctx, v.cache, backups, v.Temp) {
		if err != nil {
			return 0
		}
		bytes += uint64(b.Length)
	}
	return bytes
}

func (v *verification) countDamage(ctx context.Context, of *VerifiedBackup) error {
	of.Blobs, of.first = 0, nil
	for b, err := range v.r.blobsOf(ctx, v.cache, of.Name) {
		if err != nil {
			return err
		}
		if mark, err := v.allDamaged.Get([]byte(blobName(b.info()))); err != nil {
			return err
		} else if mark == nil {
			continue
		}
		if of.Blobs++; len(of.first) < failuresMax {
			of.first = append(of.first, b.ID)
		}
	}
	return nil
}

func (v *verification) checkBlob(ctx context.Context, info *fs.BlobInfo) error {
	_, err := v.r.readBlob(ctx, info)
	if err != nil && !isDamage(err) {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.done.Bytes += uint64(info.Length)
	v.Progress(v.done.Bytes)
	if err == nil {
		return nil
	}
	if len(v.damaged) <= failuresMax { // with one more, all blobs are checked
		v.damaged[v.r.blobName(info)] = true
	}
	if v.allDamaged == nil && v.tableErr == nil {
		v.allDamaged, v.tableErr = scratch.NewTable(v.Temp)
	}
	if v.tableErr == nil {
		v.tableErr = v.allDamaged.Set([]byte(blobName(info)), []byte{1})
	}
	return v.tableErr
}

// nameFiles finds the files that need the damaged blobs.
func (v *verification) nameFiles(ctx context.Context) error {
	for i := range v.done.Backups {
		b := &v.done.Backups[i]
		if b.Blobs == 0 {
			continue
		}
		err := v.r.withMetadata(ctx, b.Name, v.Temp, func(files state.View) (err error) {
			b.Files, err = files.FilesUsing(b.first, fs.LostFilesMax)
			return err
		})
		if err != nil {
			return fmt.Errorf("find the files that need the %d damaged blobs of backup %s: %w", b.Blobs, b.Name, err)
		}
	}
	return nil
}
