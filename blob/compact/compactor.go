package compact

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/state"
)

// failuresMax is how many new blobs may fail completely before a round ends.
const failuresMax = 8

// Metadata is this node's replica of the metadata; see raftmeta.Node.
type Metadata interface {
	Leader() (term uint64, leads bool)
	Local(fn func(v state.View, index uint64) error) error
}

// Files moves data of files; see vfs.FS.Repack. It may return an error for some of the data, and move
// the rest. Several goroutines call it at once.
type Files interface {
	Repack(ctx context.Context, list []state.MappedExtent) (used uint64, err error)
}

// Config configures a Compactor.
type Config struct {
	Meta Metadata
	// Files returns a session of this node. It is called only when there is something to move.
	Files          func(context.Context) (Files, error)
	Every          time.Duration // the shortest pause between two rounds
	BytesPerSecond int64         // how much each lane reads; 0: 16 MiB
	Logger         *slog.Logger
	// NoteSearch reports the progress of the search for dead bytes on full disks. Relieve calls it
	// between pages of extents, and with true when a search ends. It may be nil.
	NoteSearch func(ended bool)
}

// Compactor compacts the data of all files while its node leads.
type Compactor struct {
	cfg     Config
	rate    *rate.Limiter
	lanes   int          // see laneBytes
	last    place        // where the last round gave up; the zero value if it did not
	pass    catalog.Pass // the last round
	changes changes
	admit   func(context.Context) error // is called before each batch; an error ends the round
}

// New returns a Compactor. Its methods may be called from one goroutine.
func New(cfg Config) *Compactor {
	if cfg.BytesPerSecond <= 0 {
		cfg.BytesPerSecond = 16 << 20
	}
	if cfg.NoteSearch == nil {
		cfg.NoteSearch = func(bool) {}
	}
	return &Compactor{cfg: cfg, lanes: 1, rate: rate.NewLimiter(rate.Limit(cfg.BytesPerSecond), fs.BlobMax),
		admit: func(context.Context) error { return nil }}
}

// Run compacts the files that change, until ctx ends.
func (c *Compactor) Run(ctx context.Context) {
	for retry.Sleep(ctx, c.cfg.Every) == nil {
		if !c.isDue() {
			continue
		}
		moved, err := c.roundOfChanges(ctx)
		switch {
		case ctx.Err() != nil:
		case err != nil:
			c.cfg.Logger.Warn("could not compact some of the file data; the next round tries again", "err", err,
				"moved", moved, "next", c.cfg.Every)
		case moved > 0:
			c.cfg.Logger.Info("compacted file data", "bytes", moved)
		}
	}
}

// isDue reports whether the metadata has changed enough for another round.
func (c *Compactor) isDue() bool {
	var at catalog.Position
	err := c.cfg.Meta.Local(func(_ state.View, index uint64) error { at.Index = index; return nil })
	if err != nil || !c.pass.IsDue(at) {
		return false
	}
	c.pass = catalog.BeginPass(at)
	return true
}

// Round looks at all files once, and moves what is worth it. It returns how many bytes are in new
// blobs now. It ends early when this node does not lead any more. If something cannot be moved,
// Round goes on with the rest, and returns the first error at the end. After failuresMax failures it
// gives up, and the next round begins at that place.
func (c *Compactor) Round(ctx context.Context) (moved uint64, failed error) {
	r := c.round(ctx, allFiles{})
	return r.moved, r.err
}

// roundResult describes a round.
type roundResult struct {
	moved      uint64
	err        error // the first one
	reachedEnd bool  // the search has listed its last extent

	failedBytes, anchoredBytes uint64 // of the extents that should have moved; see heldBytes
}

// round is Round for any search.
func (c *Compactor) round(ctx context.Context, s search) roundResult {
	b := batches{c: c, ended: make(chan batchResult)}
	p := plan{full: func(batch []state.MappedExtent) error {
		if err := c.admit(ctx); err != nil {
			return err
		}
		b.start(ctx, batch)
		if b.failures >= failuresMax || ctx.Err() != nil {
			return cmp.Or(b.failed, ctx.Err())
		}
		return nil
	}}
	take := func(e state.MappedExtent) error { return s.take(&p, e) }
	reachedEnd, err := c.eachExtent(ctx, s, c.scanPause, take)
	if err == nil {
		err = s.end(&p)
	}
	if err == nil {
		err = p.end()
	}
	b.await(0)
	err = cmp.Or(b.failed, err)
	c.pass.Unfinished = c.pass.Unfinished || err != nil
	return roundResult{b.moved, err, reachedEnd, b.failedBytes, p.anchoredBytes}
}

func (c *Compactor) repack(ctx context.Context, batch []state.MappedExtent) (uint64, error) {
	for left := readSize(batch); left > 0; left -= fs.BlobMax {
		if err := c.rate.WaitN(ctx, min(left, fs.BlobMax)); err != nil {
			return 0, err
		}
	}
	batch, err := c.present(batch)
	if err != nil || len(batch) == 0 {
		return 0, err
	}
	// A search of changed files finds the history of one file before the next present file.
	slices.SortStableFunc(batch, func(a, b state.MappedExtent) int { return cmp.Compare(a.Ino, b.Ino) })
	return repackByPolicy(ctx, c.cfg, batch)
}

// repackByPolicy moves a batch to one blob for each policy of its files. A shared blob would get the
// zones of all of them.
func repackByPolicy(ctx context.Context, cfg Config, batch []state.MappedExtent) (used uint64, err error) {
	type policies struct{ file, inherited fs.Policy }
	lists := map[policies][]state.MappedExtent{}
	err = cfg.Meta.Local(func(v state.View, _ uint64) (err error) {
		var policy fs.Policy
		for i, e := range batch {
			if i == 0 || e.Ino != batch[i-1].Ino {
				if policy, err = v.FilePolicy(e.Ino); err != nil {
					return fmt.Errorf("read the policy of inode %d: %w", e.Ino, err)
				}
			}
			both := policies{policy, inheritedPolicy(&e)}
			lists[both] = append(lists[both], e)
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	files, err := cfg.Files(ctx)
	if err != nil {
		return 0, fmt.Errorf("open a session to move file data: %w", err)
	}
	for _, list := range lists {
		moved, failed := files.Repack(ctx, list)
		used, err = used+moved, cmp.Or(err, failed)
	}
	return used, err
}

// readSize returns how many bytes are read to copy a batch. Storage nodes read whole chunks, to verify
// them, and the session caches these for the next extents.
func readSize(batch []state.MappedExtent) (bytes int) {
	type chunk struct {
		blob fs.BlobID
		off  uint32
	}
	read := map[chunk]bool{}
	for _, e := range batch {
		if e.Inline() {
			bytes += int(e.Len)
			continue
		}
		from, to := blob.Cover(e.Stored.Length, uint32(e.BlobOff), uint32(e.Len))
		for ; from < to; from += blob.ChunkSize {
			if c := (chunk{e.Blob, from}); !read[c] {
				read[c] = true
				bytes += int(min(blob.ChunkSize, to-from))
			}
		}
	}
	return bytes
}

// present returns those extents that still exist. A batch may have been collected for minutes, and
// the blobs of the others may be deleted by now.
func (c *Compactor) present(batch []state.MappedExtent) (list []state.MappedExtent, err error) {
	err = c.cfg.Meta.Local(func(v state.View, _ uint64) error {
		for _, e := range batch {
			is := e.Inline()
			if !is {
				var err error
				is, err = v.Maps(e.Ino, e.Off, e.Blob, uint32(e.BlobOff), uint32(e.Len))
				if err != nil && !errors.Is(err, fs.ErrNotExist) { // its snapshot may be gone
					return fmt.Errorf("read the extents of inode %d: %w", e.Ino, err)
				}
			}
			if is {
				list = append(list, e)
			}
		}
		return nil
	})
	return list, err
}
