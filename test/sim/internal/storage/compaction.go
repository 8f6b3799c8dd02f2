package storage

import (
	"cmp"
	"context"
	"slices"

	"dfs/blob/compact"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// Repack copies parts of files to a new blob; see vfs.FS.Repack.
type Repack func(context.Context, []state.MappedExtent) (used uint64, err error)

// Compact runs one round of the leader's compactor and one of its packer, unless one is running.
func (s *Nodes) Compact(repack Repack) {
	p := s.leader
	if p == nil || s.repack != nil {
		return
	}
	s.repack = repack
	defer func() { s.repack = nil }()
	cfg := compact.Config{Meta: p, Logger: s.Logger(string(p.id)),
		Files: func(context.Context) (compact.Files, error) { return p.keeper, nil }}
	moved, err := compact.New(cfg).Round(p.ctx)
	s.Notef(string(p.id), "has compacted %d bytes: %v", moved, err)
	if moved, err = compact.NewPacker(cfg, func(context.Context) bool { return true }).Round(p.ctx); moved > 0 || err != nil {
		s.Notef(string(p.id), "has packed %d bytes of small files: %v", moved, err)
	}
}

// Local implements compact.Metadata.
func (p *process) Local(fn func(state.View, uint64) error) error {
	return fn(p.entry().View, p.applied)
}

// repack checks the list that a node has got from the leader, and has it copied.
func (p *process) repack(ctx context.Context, list []state.MappedExtent) (uint64, error) {
	s := p.s
	if !slices.IsSortedFunc(list, func(a, b state.MappedExtent) int { return cmp.Or(cmp.Compare(a.Ino, b.Ino), cmp.Compare(a.Off, b.Off)) }) {
		s.cfg.Failf("compaction: the extents for node %s are out of order", p.id)
	}
	seen, isSent := ctx.Value(seenKey{}).(*entry)
	if !isSent {
		seen = s.last()
	}
	for _, e := range list {
		if e.Inline() || !e.Stored.InStripe() {
			continue
		}
		_, isKnown, _ := seen.Stripe(e.Stored.Stripe)
		stripe, exists, _ := s.View().Stripe(e.Stored.Stripe)
		if parity := len(stripe.Blobs) - stripe.Data; isKnown && exists && e.Stored.Policy.Replicas <= parity {
			s.cfg.Failf("compaction: %d copies are to replace blob %v with its %d parity blobs", e.Stored.Policy.Replicas, e.Blob, parity)
		}
	}
	if s.repack == nil { // the round has ended
		return 0, fs.ErrUnavailable
	}
	return s.repack(ctx, list)
}
