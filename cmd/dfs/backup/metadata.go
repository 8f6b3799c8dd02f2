package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"dfs/cmd/dfs/internal/scratch"
	"dfs/cmd/internal/pieces"
	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
)

// withMetadata calls fn with the metadata of a backup, which is pinned meanwhile. It may use a file in temp.
func (r *Repository) withMetadata(ctx context.Context, name, temp string, fn func(state.View) error) error {
	unpin := r.pin(ctx, name)
	defer unpin()
	use := func(records state.Reader) error {
		view := state.NewView(records)
		if _, err := view.Level(); err != nil { // it is too new
			return fmt.Errorf("backup %s: %w", name, err)
		}
		return fn(view)
	}
	root, err := r.readManifest(ctx, name)
	if err != nil {
		return err
	}
	if root == nil {
		return r.withDump(ctx, name, temp, use)
	}
	spill := r.newSpill(temp)
	defer spill.close()
	tree := pieces.NewCache(func(id pieces.ID) ([]byte, error) { return spill.read(ctx, id) }).Tree(*root)
	err = use(tree)
	if tree.Err() == nil {
		return err
	}
	if _, gone := r.choose(ctx, name); errors.Is(gone, fs.ErrNotExist) { // it was deleted, or its disk unmounted
		return inMetadata(name, fmt.Errorf("%v: %w", gone, os.ErrNotExist))
	}
	if errors.Is(err, tree.Err()) {
		return inMetadata(name, err)
	}
	return inMetadata(name, tree.Err())
}

// withDump loads the dump of an earlier version into a file in temp.
func (r *Repository) withDump(ctx context.Context, name, temp string, fn func(state.Reader) error) error {
	var records *scratch.Table
	err := r.readDump(ctx, name, func(from io.Reader) (err error) {
		records, err = loadDump(from, temp)
		return err
	})
	if err != nil {
		return err
	}
	defer records.Close()
	return fn(records)
}

func loadDump(from io.Reader, temp string) (*scratch.Table, error) {
	records, err := scratch.NewTable(temp)
	if err != nil {
		return nil, err
	}
	if err := storage.ReadDump(from, records.Set); err != nil {
		records.Close()
		return nil, err
	}
	return records, nil
}

// newCache returns a cache for reading the pieces of any backups until ctx ends.
func (r *Repository) newCache(ctx context.Context) *pieces.Cache {
	return pieces.NewCache(func(id pieces.ID) ([]byte, error) { return r.readPiece(ctx, id) })
}
