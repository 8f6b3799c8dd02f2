package reconcile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
)

const (
	// inspectDelay is the pause before the first inspection. The node may first have to catch up.
	inspectDelay = 5 * time.Second
	// InspectRest is the shortest pause after an inspection, for each blob that was examined, up to
	// inspectRestMax. Reading the lists takes a hundredth of that time or less. A node with the metadata
	// examines the whole blob table for each other node, so a hundred nodes together need about half a
	// processor for it.
	InspectRest    = 200 * time.Microsecond
	inspectRestMax = 6 * time.Hour
)

// Inspector compares the local store with the metadata, and heals missing and damaged copies.
type Inspector struct {
	*task.Env
	settler   *Settler
	labels    catalog.Labels // for healed copies
	requested chan struct{}
}

// NewInspector returns an Inspector that settles copies with s.
func NewInspector(s *Settler) *Inspector {
	return &Inspector{Env: s.Env, settler: s, requested: make(chan struct{}, 1)}
}

// Run inspects soon after the start, and then at growing intervals, up to InspectEvery, if the
// metadata has changed. The first inspections are frequent because a node with a replaced disk learns
// only while it catches up which blobs it should have. Also, a transaction may still register a blob for
// which the lost disk had voted.
func (in *Inspector) Run(ctx context.Context) {
	var last catalog.Pass
	for pause := inspectDelay; ; pause = min(2*pause, in.InspectEvery) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(pause, min(time.Duration(last.Records)*InspectRest, inspectRestMax))):
			if !in.hasChanged(ctx, &last) {
				continue
			}
		case <-in.requested:
			pause = inspectDelay
		}
		var err error
		if last, err = in.Inspect(ctx); err != nil && ctx.Err() == nil {
			in.Log.Warn("an inspection of the blob store failed; the next one starts from the beginning", "err", err)
		}
	}
}

// hasChanged reports whether another inspection is due. If the metadata cannot be reached, none is.
func (in *Inspector) hasChanged(ctx context.Context, last *catalog.Pass) bool {
	o, err := in.Catalog.Overview(ctx, in.Node)
	return err == nil && last.IsDue(o.At)
}

// Inspect compares the store with the metadata, in both directions. It examines the blobs of all nodes.
func (in *Inspector) Inspect(ctx context.Context) (p catalog.Pass, err error) {
	o, err := in.Catalog.Overview(ctx, in.Node)
	if err != nil {
		return p, fmt.Errorf("read the metadata: %w", err)
	}
	p = catalog.BeginPass(o.At)
	healed := in.Counters.Healed.Load()
	if err := in.InspectStore(ctx); err != nil {
		return p, err
	}
	p.Records, err = in.inspectExpected(ctx)
	p.Unfinished = err != nil || in.Counters.Missing.Load() > 0 || in.Counters.Unknown.Load() > 0 || in.Counters.Healed.Load() > healed
	return p, err
}

// Request makes Run inspect at once, and then as often as after a start. It never blocks.
func (in *Inspector) Request() { notify(in.requested) }

// inspectExpected checks that the store has all blobs that the metadata lists on this node, and replaces
// missing ones. It reads no data; scrubPage does. It returns how many blobs of all nodes it has examined.
func (in *Inspector) inspectExpected(ctx context.Context) (examined uint64, err error) {
	missing, began := uint64(0), uint64(0)
	for page := (&catalog.Page{}); !page.End; {
		page, err = in.Catalog.Expected(ctx, in.Node, page.Last)
		if err != nil {
			return examined, fmt.Errorf("read the list of blobs: %w", err)
		}
		examined += page.Examined
		if began == 0 {
			began = page.At.Index
		}
		if len(page.Blobs) > 0 {
			left, err := in.inspectPage(ctx, page.Blobs, nil)
			if err != nil {
				return examined, err
			}
			missing += left
		}
	}
	if in.Counters.Missing.Store(missing); missing == 0 {
		in.Counters.Whole.Store(began)
	}
	return examined, nil
}

// inspectPage checks that the store has the expected blobs, which are in the order of their ids,
// and replaces missing and damaged ones. It returns how many it could not replace. With deep it
// reads and checks all bytes.
func (in *Inspector) inspectPage(ctx context.Context, mine []fs.BlobInfo, deep *rate.Limiter) (left uint64, err error) {
	held, err := in.listRange(ctx, mine[0].ID, mine[len(mine)-1].ID)
	if err != nil {
		return 0, err
	}
	type damage struct {
		id    fs.BlobID
		fault error
	}
	var found []damage
	for _, info := range mine {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		if fault := in.checkCopy(ctx, &info, held, deep); fault != nil {
			found = append(found, damage{info.ID, fault})
		}
	}
	level := slog.LevelWarn
	if len(found) > healsLogged {
		in.Log.Warn("replacing many missing or damaged copies of this node", "count", len(found), "first", found[0].id.String(), "fault", found[0].fault)
		level = slog.LevelDebug
	}
	// Several at a time, because the store syncs them together: a node that has lost a disk has to
	// replace millions.
	var failed atomic.Uint64
	var heals errgroup.Group
	heals.SetLimit(in.RepairParallel)
	for _, d := range found {
		heals.Go(func() error {
			if ctx.Err() == nil && !in.healOrLog(ctx, d.id, d.fault, level) {
				failed.Add(1)
			}
			return ctx.Err()
		})
	}
	err = heals.Wait()
	return failed.Load(), err
}

// healsLogged is how many replaced copies of a page are logged one by one.
const healsLogged = 8

// listRange lists the store's blobs with ids from one to another, both included.
func (in *Inspector) listRange(ctx context.Context, from, to fs.BlobID) (map[fs.BlobID]blob.Entry, error) {
	held := map[fs.BlobID]blob.Entry{}
	for after := task.JustBelow(from); ; {
		page, err := in.Store.List(ctx, after, listPage)
		if err != nil {
			return nil, fmt.Errorf("list: %w", err)
		}
		for _, e := range page {
			if to.Less(e.ID) {
				return held, nil
			}
			held[e.ID] = e
		}
		if len(page) < listPage {
			return held, nil
		}
		after = page[len(page)-1].ID
	}
}

// checkCopy returns what is wrong with a copy that this node should have. It returns nil if nothing
// is wrong, or if that cannot be determined now.
func (in *Inspector) checkCopy(ctx context.Context, info *fs.BlobInfo, held map[fs.BlobID]blob.Entry, deep *rate.Limiter) error {
	e, ok := held[info.ID]
	switch {
	case !ok:
		return fs.ErrNotExist
	case e.Length != info.Length || e.Sum != info.Sum:
		return fmt.Errorf("the store has a different blob with this id (%d bytes, checksum %08x): %w", e.Length, e.Sum, fs.ErrCorrupt)
	case deep == nil:
		return nil
	}
	if deep.WaitN(ctx, int(info.Length)) != nil {
		return nil // the keeper is being closed
	}
	r, err := in.Store.Get(ctx, info, 0, info.Length)
	if err == nil {
		_, err = r.Verify(info, 0, info.Length)
	}
	if errors.Is(err, fs.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// InspectStore settles all copies in the store, and counts the live ones that it has to leave
// although the metadata does not list them.
func (in *Inspector) InspectStore(ctx context.Context) error {
	in.settler.learnCommitted(ctx)
	unknown := 0
	err := eachPage(ctx, in.Store, func(page []blob.Entry) error {
		n, err := in.settler.settle(ctx, page, false)
		unknown += n
		return err
	})
	if err != nil {
		return err
	}
	in.Counters.Unknown.Store(uint64(unknown))
	if unknown > 0 {
		in.Log.Info("this node has blobs that the metadata does not list here; they are deleted when this node has caught up", "count", unknown)
	}
	return nil
}
