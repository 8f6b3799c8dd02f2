package node

import (
	"context"
	"fmt"
	"log/slog"

	"dfs/blob/compact"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// compaction moves file data to new blobs; see package compact.
type compaction struct {
	n       *Node
	backlog *compact.Backlog
}

func (c compaction) config() compact.Config {
	return compact.Config{Meta: c.n.meta, Every: c.n.cfg.CompactEvery, Logger: c.n.log,
		Files: func(context.Context) (compact.Files, error) { return c, nil }}
}

// runRounds compacts the data of all files while this node leads, until ctx ends.
func (c compaction) runRounds(ctx context.Context) error {
	if c.n.cfg.CompactEvery > 0 {
		compact.New(c.config()).Run(ctx)
	}
	return nil
}

// runBacklog moves the data of small fsyncs out of the metadata, until ctx ends.
func (c compaction) runBacklog(ctx context.Context) error {
	c.backlog.Run(ctx, c.config())
	return nil
}

// Repack implements compact.Files. Each call has its own session, so an idle node has none.
func (c compaction) Repack(ctx context.Context, list []state.MappedExtent) (uint64, error) {
	client, err := c.n.openSession(ctx, fs.CompactorPath, slog.New(slog.DiscardHandler)) // the caller logs errors
	if err != nil {
		return 0, fmt.Errorf("open a session to move file data: %w", err)
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), filesCloseMax)
		defer cancel()
		_ = client.Close(ctx) // nothing is unflushed, and the leader ends a session that is left
	}()
	return client.FS.Repack(ctx, list)
}
