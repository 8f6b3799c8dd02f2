package backup

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"strings"

	"golang.org/x/sync/errgroup"

	"dfs/cmd/dfs/internal/scratch"
	"dfs/cmd/internal/pieces"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// pieceSource is a Source that can leave out the metadata that a place has already. Its method is that of
// metarpc.Client.
type pieceSource interface {
	WritePieces(ctx context.Context, r fs.PiecesRequest, to io.Writer) error
}

// checkPieces lists the stored pieces, and checks a share of them. It mends a damaged copy from the other
// one. The new backup does not build on a piece without an intact copy.
func (c *creation) checkPieces(ctx context.Context) (err error) {
	if c.pieces, err = c.r.listPieces(ctx, c.RenewAfter); err != nil {
		return err
	}
	share := uint64(0)
	if !c.checkedPieces {
		share = c.checks.shareSize(c.CheckPercent, c.pieces.bytes)
	}
	if c.doubtsPieces || c.checks.AllPieces && !c.checkedPieces {
		share = ringSize
	}
	known := maps.Clone(c.checks.Damaged)
	reads, reading := errgroup.WithContext(ctx)
	reads.SetLimit(copiesMax)
	for i := 0; i < len(c.pieces.all) && reading.Err() == nil; i++ {
		p := &c.pieces.all[i]
		isInShare := uint64(binary.BigEndian.Uint32(p.id[:])-c.checks.NextPiece) < share
		if isInShare || p.copies != allCopies || p.hasOddSize || len(known) > 0 && known[damagedPiece(p.id)] {
			reads.Go(func() error { return c.checkPiece(reading, p) })
		}
	}
	if err := cmp.Or(reads.Wait(), context.Cause(ctx)); err != nil {
		return fmt.Errorf("check the stored metadata: %w", err)
	}
	maps.DeleteFunc(c.checks.Damaged, func(name string, _ bool) bool {
		id, ok := pieces.ParseID(strings.TrimPrefix(name, piecesDir+"/"))
		return ok && c.pieces.find(id) == nil
	})
	c.checkedPieces, c.checks.NextPiece = true, c.checks.NextPiece+uint32(share)
	return c.markNewest(ctx)
}

// markNewest marks the pieces of the newest backup, as far as that is readable.
func (c *creation) markNewest(ctx context.Context) error {
	if len(c.earlier) == 0 {
		return nil
	}
	root, err := c.r.readManifest(ctx, c.earlier[len(c.earlier)-1].Name)
	if root != nil && err == nil {
		err = c.pieces.markNewest(c.cache.Tree(*root))
	}
	if isUnreadable(err) {
		return nil
	}
	return err
}

// damagedPiece returns the entry of a piece in checks.Damaged.
func damagedPiece(id pieces.ID) string { return piecesDir + "/" + id.String() }

func (c *creation) checkPiece(ctx context.Context, p *listedPiece) error {
	found, err := c.r.checkPiece(ctx, p.id)
	if err != nil {
		return err
	}
	p.isUnusable = p.isUnusable || found.content == nil || found.archived != nil
	isDamaged := found.damaged != 0
	if isDamaged && found.content != nil {
		err = c.r.putPiece(ctx, p.id, found.content, found.damaged)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if isDamaged && (found.content == nil || err != nil) {
		c.checks.Damaged[damagedPiece(p.id)] = true
		return unlessRefused(err)
	}
	if found.damaged&p.copies != 0 { // an interrupted write may have left only one copy
		c.result.MendedPieces++
	}
	p.copies |= found.damaged
	delete(c.checks.Damaged, damagedPiece(p.id))
	return nil
}

// copyMetadata stores those pieces of the cluster's metadata that the place lacks, and returns their root.
func (c *creation) copyMetadata(ctx context.Context) (root pieces.ID, _ error) {
	key := c.r.pieceKey()
	request := fs.PiecesRequest{Key: key, Known: c.pieces.usable()}
	if c.Snapshots != nil {
		request.Snapshot = c.r.snapshotName(c.result.Name)
	}
	work, ctx := errgroup.WithContext(ctx)
	work.SetLimit(2 + copiesMax)
	store := func(p pieces.Piece) error {
		switch {
		case c.pieces.isUsable(p.ID) && c.pieces.find(p.ID).isInNewest:
		case c.pieces.isUsable(p.ID): // a list that is late may have pieces that the last pruning has deleted
			work.Go(func() error {
				_, err := c.r.readPiece(ctx, p.ID)
				return err
			})
		case p.Content == nil:
			return fmt.Errorf("the node has left out a piece of the metadata that the place lacks: %w", fs.ErrCorrupt)
		default:
			work.Go(func() error { return c.writePiece(ctx, p) })
		}
		return context.Cause(ctx)
	}
	from, to := io.Pipe()
	work.Go(func() error {
		err := c.fetchPieces(ctx, request, to)
		_ = to.CloseWithError(err) // it never fails
		return err
	})
	work.Go(func() error {
		upper := pieces.NewBuilder(key, store)
		err := pieces.Receive(from, key, func(leaf pieces.Piece) error {
			if err := store(leaf); err != nil {
				return err
			}
			return upper.Add(leaf)
		})
		if err == nil {
			root, err = upper.Finish()
		}
		_ = from.CloseWithError(err) // it never fails
		return err
	})
	err := work.Wait()
	return root, err
}

// requirePiecesListed fails if the new backup builds on a piece that has left the storage since checkPieces.
func (c *creation) requirePiecesListed(ctx context.Context) error {
	left, err := c.r.listPieces(ctx, 0)
	if err != nil {
		return err
	}
	for _, p := range c.pieces.all {
		if p.isNeeded && left.find(p.id) == nil {
			return unreadablePiece(fmt.Errorf("%s: %w", pieceName(p.id, 0), os.ErrNotExist))
		}
	}
	return nil
}

// fetchPieces gets a whole dump from nodes of earlier versions, and cuts that itself.
func (c *creation) fetchPieces(ctx context.Context, r fs.PiecesRequest, to io.Writer) error {
	if from, ok := c.From.(pieceSource); ok {
		if err := from.WritePieces(ctx, r, to); !errors.Is(err, fs.ErrNotSupported) {
			return err
		}
	}
	dump, err := scratch.File(c.r.temp)
	if err != nil {
		return err
	}
	defer dump.Close() // the content is not needed any more
	if err := c.From.DumpMetadata(ctx, io.NewOffsetWriter(dump, 0)); err != nil {
		return err
	}
	records, err := loadDump(dump, c.r.temp)
	if err != nil {
		return err
	}
	defer records.Close()
	return pieces.Send(to, r.Key, r.Known, func(fn func(key, value []byte) error) error {
		return state.NewView(records).EachBackupRecord(r.Snapshot, ctx.Err, fn)
	})
}

// writePiece stores a piece, and reads it back, because older backups are deleted for its sake.
func (c *creation) writePiece(ctx context.Context, p pieces.Piece) error {
	err := c.r.putPiece(ctx, p.ID, p.Content, allCopies)
	if errors.Is(err, errRefused) && c.pieces.find(p.ID) != nil {
		if c.RenewAfter > 0 {
			return cannotRenew(err)
		}
		return fmt.Errorf("replace metadata that is damaged or archived; retrieve it, or back up to a new place: %w", err)
	}
	if err == nil {
		_, err = c.r.readPiece(ctx, p.ID)
	}
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.result.CopiedMetadataBytes += uint64(len(p.Content))
	if c.checks.Damaged[damagedPiece(p.ID)] {
		c.result.MendedPieces++
		delete(c.checks.Damaged, damagedPiece(p.ID))
	}
	return nil
}
