package compact

import (
	"context"
	"errors"

	"dfs/blob/catalog"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/state"
)

const (
	// packEvery is how many times Config.Every passes between two rounds of a Packer. A longer pause fills
	// the blobs better, and fewer files are moved that live only briefly.
	packEvery = 6
	// packedMin is the length from which on inline data is worth a move, bytes. A reference to a blob takes
	// about 30.
	packedMin = 128
)

// Packer moves the content of small files from the metadata into shared blobs, while its node leads. It reads
// only the extents that were written since its last complete round. One goroutine may call its methods.
type Packer struct {
	c       *Compactor
	mayPack func(context.Context) bool
	packed  uint64 // index of a log entry; older inline data has been moved
}

// NewPacker returns a Packer. mayPack reports whether the storage nodes can take the data with all its
// replicas, and without a shortage of space.
func NewPacker(cfg Config, mayPack func(context.Context) bool) *Packer {
	p := &Packer{c: New(cfg), mayPack: mayPack}
	p.c.extents = func(v state.View, ino fs.Ino, past uint64, limit int) ([]state.MappedExtent, error) {
		return v.ExtentsWrittenAfter(p.packed, ino, past, limit)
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
	moved, err = p.c.round(ctx, takeInline, func() error {
		if !p.mayPack(ctx) {
			return errMayNotPack
		}
		return nil
	})
	if !p.c.pass.Unfinished {
		p.packed = began
	}
	if errors.Is(err, errMayNotPack) {
		return moved, nil
	}
	return moved, err
}

func takeInline(p *plan, e state.MappedExtent) error {
	if !e.Inline() || e.Len < packedMin {
		return nil
	}
	return p.move([]state.MappedExtent{e})
}
