package compact

import (
	"context"
	"errors"

	"dfs/blob/catalog"
	"dfs/fs/retry"
	"dfs/raftmeta/state"
)

const (
	// A Packer waits packEvery times Config.Every between two rounds. With a longer pause, it fills
	// its blobs better, and moves fewer short-lived files.
	packEvery = 6
	// Inline data of less than packedMin bytes stays in the metadata. A move would save too little,
	// because a reference to a blob takes about 30 bytes.
	packedMin = 128
)

// Packer moves the content of small files from the metadata into shared blobs, while its node
// leads. It reads only the extents that were written since its last complete round. One goroutine
// may call its methods.
type Packer struct {
	c       *Compactor
	mayPack func(context.Context) bool
	packed  uint64 // index of a log entry; older inline data has been moved
}

// NewPacker returns a Packer. mayPack reports whether the storage nodes can take the data with all its
// replicas, and without a shortage of space.
func NewPacker(cfg Config, mayPack func(context.Context) bool) *Packer {
	p := &Packer{c: New(cfg), mayPack: mayPack}
	p.c.admit = func(ctx context.Context) error {
		if !mayPack(ctx) {
			return errMayNotPack
		}
		return nil
	}
	return p
}

// Run runs rounds until ctx ends.
func (p *Packer) Run(ctx context.Context) {
	retry.Every(ctx, packEvery*p.c.cfg.Every, func() {
		switch moved, err := p.Round(ctx); {
		case ctx.Err() != nil:
		case err != nil:
			p.c.cfg.Logger.Warn("some small files stay in the metadata; the next round tries again", "err", err, "moved", moved)
		case moved > 0:
			p.c.cfg.Logger.Info("moved small files from the metadata to storage nodes", "bytes", moved)
		}
	})
}

var errMayNotPack = errors.New("the storage nodes cannot take the data now")

// Round is like Compactor.Round. It ends early, and without an error, when mayPack says no.
func (p *Packer) Round(ctx context.Context) (moved uint64, err error) {
	if _, leads := p.c.cfg.Meta.Leader(); !leads || !p.mayPack(ctx) {
		return 0, nil
	}
	began, canRemap := uint64(0), false
	err = p.c.cfg.Meta.Local(func(v state.View, index uint64) (err error) {
		began = index
		canRemap, err = v.CanRemap()
		return err
	})
	if err != nil || !canRemap {
		return 0, err
	}
	p.c.pass = catalog.Pass{}
	r := p.c.round(ctx, inlineData{after: p.packed})
	if !p.c.pass.Unfinished {
		p.packed = began
	}
	if errors.Is(r.err, errMayNotPack) {
		return r.moved, nil
	}
	return r.moved, r.err
}

// inlineData is the search for the inline data that was written after a log entry.
type inlineData struct{ after uint64 }

func (s inlineData) list(v state.View, after place) ([]state.MappedExtent, error) {
	return v.WrittenAfter(s.after).MappedExtents(after.ino, after.end, pageExtents)
}

func (inlineData) end(*plan) error { return nil }

func (inlineData) take(p *plan, e state.MappedExtent) error {
	if !e.Inline() || e.Len < packedMin {
		return nil
	}
	return p.move([]state.MappedExtent{e})
}
