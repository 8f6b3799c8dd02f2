package node

import (
	"context"

	"dfs/blob/compact"
	"dfs/fs"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

// packing moves the content of small files from the metadata to blobs; see compact.Packer. Nobody
// waits for that, so it must cost neither a replica nor space that users need.
type packing struct{ compaction }

func (p packing) run(ctx context.Context, cfg compact.Config) {
	cfg.Files = func(context.Context) (compact.Files, error) { return p, nil }
	compact.NewPacker(cfg, func(ctx context.Context) bool {
		s, err := p.n.meta.Status(ctx)
		return err == nil && mayPack(s, p.n.meta.MetadataBytes())
	}).Run(ctx)
}

// Repack implements compact.Files.
func (p packing) Repack(ctx context.Context, list []state.MappedExtent) (uint64, error) {
	s, err := p.n.meta.Status(ctx)
	if err != nil {
		return 0, err
	}
	return p.repackWith(ctx, list, fullReplicas(s))
}

// fullReplicas returns how many replicas a blob has if all servers work.
func fullReplicas(s *fs.Status) int {
	servers := 0
	for _, n := range s.Nodes {
		if n.Member && n.Storing && !n.Witness {
			servers++
		}
	}
	return max(1, min(s.Replicas, servers))
}

// metadataMarginMax is half of the most free space that gossip can report for metadata.
const metadataMarginMax = 4 << 30

// mayPack reports whether a blob would get all its replicas, on nodes where no trash would have to
// give way for it. The disks of the metadata need space, too: the data passes through the log, and
// snapshots keep a copy.
func mayPack(s *fs.Status, metadataBytes int64) bool {
	margin, roomy := uint64(min(metadataBytes/2, metadataMarginMax)), 0
	for _, n := range s.Nodes {
		if n.Metadata && n.State.Works() && (n.Load.MetaFull || n.Load.MetaFreeBytes < margin) {
			return false
		}
		kept := space.LeftByTrash(n.Load.DiskTotalBytes) + space.Headroom(n.Load.DiskTotalBytes)
		if n.Member && space.Of(&n.NodeInfo).TakesRepairs && n.Load.DiskFreeBytes > kept {
			roomy++
		}
	}
	return s.Level >= state.LevelPacking && roomy >= fullReplicas(s)
}
