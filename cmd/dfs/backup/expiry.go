package backup

import (
	"cmp"
	"context"
	"errors"
	"os"
	"time"

	"dfs/cmd/internal/pieces"
)

// dataLifetime returns the shorter lifetime of the first blob and the first piece, which stand for all.
// empty says that there are no blobs.
func (r *Repository) dataLifetime(ctx context.Context) (_ time.Duration, empty bool, _ error) {
	ofBlobs, empty, err := r.firstLifetime(ctx, blobsDir)
	if err != nil {
		return 0, false, err
	}
	ofPieces, _, err := r.firstLifetime(ctx, piecesDir)
	return min(cmp.Or(ofBlobs, ofPieces), cmp.Or(ofPieces, ofBlobs)), empty, err
}

func (r *Repository) firstLifetime(ctx context.Context, dir string) (_ time.Duration, empty bool, _ error) {
	for o, err := range r.list(ctx, dir) {
		if err != nil {
			return 0, false, err
		}
		if lifetime, err := r.lifetime(ctx, o); !errors.Is(err, os.ErrNotExist) {
			return lifetime, false, err
		}
	}
	return 0, true, nil
}

// MayHaveExpired reports whether a rule of the storage may have deleted data of the backups. It
// needs no key.
func (r *Repository) MayHaveExpired(ctx context.Context) (bool, error) {
	if !r.isBucket() {
		return false, nil
	}
	lifetime, empty, err := r.dataLifetime(ctx)
	return lifetime > 0 || empty, err
}

// LacksData reports whether objects of a backup are missing, or known to be damaged. It reads
// few pieces, and no blobs.
func (r *Repository) LacksData(ctx context.Context, backup string) (bool, error) {
	if err := r.requireKey(ctx); err != nil {
		return false, err
	}
	err := r.requirePieces(ctx, backup)
	if err == nil {
		err = r.requireBlobs(ctx, backup)
	}
	if !isDamage(err) {
		return false, err
	}
	return true, nil
}

// requirePieces reads those pieces of a backup that are not listed, or are known to be damaged. It verifies
// a dump as a whole.
func (r *Repository) requirePieces(ctx context.Context, backup string) error {
	root, err := r.readManifest(ctx, backup)
	if err != nil {
		return err
	}
	if root == nil {
		return r.readDump(ctx, backup, verifyDump)
	}
	known, err := r.readChecks(ctx)
	if err != nil {
		return err
	}
	stored, err := r.listPieces(ctx, 0)
	if err != nil {
		return err
	}
	failure := r.newCache(ctx).Tree(*root).Walk(func(id pieces.ID) bool {
		if err == nil && (stored.find(id) == nil || known.Damaged[damagedPiece(id)]) {
			_, err = r.readPiece(ctx, id)
		}
		return err == nil
	})
	return inMetadata(backup, cmp.Or(failure, err))
}
