package node

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"dfs/blob"
	"dfs/blob/compact"
	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

// compaction moves file data to new blobs; see package compact.
type compaction struct {
	n     *Node
	blobs vfs.Blobs
}

// run compacts the data of all files while this node leads, and moves its backlog, until ctx ends.
// The backlog and small files are in the metadata of this node. Other data is compacted by its holders.
func (c compaction) run(ctx context.Context, holders compact.Files) {
	cfg := compact.Config{Meta: c.n.meta, Every: c.n.cfg.CompactEvery, BytesPerSecond: int64(c.n.cfg.CompactRate),
		Logger: c.n.log, Files: func(context.Context) (compact.Files, error) { return c, nil }}
	var rounds sync.WaitGroup
	defer rounds.Wait()
	if cfg.Every > 0 {
		rounds.Go(func() { packing{c}.run(ctx, cfg) })
		cfg := cfg
		cfg.Files = func(context.Context) (compact.Files, error) { return sparingWitness{holders, c.n.meta.Status}, nil }
		cfg.NoteSearch = c.n.meta.NoteSearch
		rounds.Go(func() { compact.New(cfg).Run(ctx) })
		rounds.Go(func() { compact.New(cfg).Relieve(ctx, c.n.meta.CompactionNeed) })
	}
	c.n.backlog.Run(ctx, cfg)
}

// Repack implements compact.Files.
func (c compaction) Repack(ctx context.Context, list []state.MappedExtent) (used uint64, err error) {
	return c.repackWith(ctx, list, 0)
}

// repackWith calls vfs.FS.RepackWith. Each call has its own session, so an idle node has none.
func (c compaction) repackWith(ctx context.Context, list []state.MappedExtent, replicas int) (used uint64, err error) {
	cfg := vfs.Config{Cluster: c.n.ring.Cluster(), OpTimeout: filesOp, WriteThrough: true,
		Mount:  fs.Mount{Host: string(c.n.dir.ID), Path: fs.CompactorPath, Version: c.n.deps.Version},
		Logger: slog.New(slog.DiscardHandler)} // the caller logs errors
	err = c.n.peers.AtLeader(cfg.Cluster, filesOp, func(meta *metarpc.Client) error {
		opening, cancel := context.WithTimeout(ctx, filesConnect)
		defer cancel()
		files, err := vfs.New(opening, cfg, meta, c.blobs)
		if err != nil {
			return fmt.Errorf("open a session to move file data: %w", err)
		}
		used, err = files.RepackWith(ctx, list, replicas)
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = files.Close(closing) // nothing is unflushed, and the leader ends a session that is left
		return err
	})
	return used, err
}

// backgroundBlobs marks its calls as background work. Otherwise the nodes would take compaction for a
// user, and it would give way to itself.
type backgroundBlobs struct{ vfs.Blobs }

func (b backgroundBlobs) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	return b.Blobs.Get(blob.InBackground(ctx), info, off, n)
}

func (b backgroundBlobs) Stage(ctx context.Context, tx blob.Tx, data *blob.Blob) ([]fs.NodeID, error) {
	return b.Blobs.Stage(blob.InBackground(ctx), tx, data)
}
