package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
	"dfs/fs/broadcast"
)

const (
	// inspectDelay is the pause before the first inspection. The node may first have to catch up.
	inspectDelay = 5 * time.Second
	// inspectRetryMax bounds the pause after an inspection that has failed, as while a disk opens.
	inspectRetryMax = 20 * time.Second
	// healRetryEvery is the pause between two attempts to heal one copy while no inspection runs.
	healRetryEvery = 30 * time.Second
	// InspectRest is the minimum pause after an inspection, per blob in the cluster, up to
	// inspectRestMax. The nodes with metadata look up each replica for the others. So all inspections
	// together take about a tenth of a core, however many nodes there are.
	InspectRest    = 200 * time.Microsecond
	inspectRestMax = 6 * time.Hour
)

// Inspector compares the local store with the metadata, and heals missing and damaged copies.
type Inspector struct {
	*task.Env
	CatchUpMax time.Duration // limits each wait for current metadata

	settler   *Settler
	labels    catalog.Labels // for healed copies
	requested chan struct{}
	suspects  chan fs.BlobID
	// again says that a copy was not healed for a reason that may pass, so an inspection is due.
	again atomic.Bool
	// unhealed is the last copy whose heal has failed since an inspection began.
	unhealed atomic.Pointer[fs.BlobID]

	mu     sync.Mutex // held while Counters.Whole changes
	losses uint64     // calls of doubt; an inspection that one has overtaken proves nothing

	rechecks                    *rate.Limiter // of suspects that are in the damage list
	healsLogged, failuresLogged *rate.Limiter
}

func NewInspector(s *Settler) *Inspector {
	s.healsFirst.Store(true)
	return &Inspector{Env: s.Env, settler: s, requested: make(chan struct{}, 1), suspects: make(chan fs.BlobID, suspectsMax),
		rechecks: rate.NewLimiter(1, 8), healsLogged: newLogLimit(), failuresLogged: newLogLimit(), CatchUpMax: catchUpMax}
}

// Run inspects soon after the start, and then, if the metadata has changed, at intervals that
// double up to InspectEvery. The first inspections are frequent because a node with a replaced disk
// learns which blobs it should have only as it catches up. Also, an in-flight transaction may still
// register a blob for which the lost disk had voted.
func (in *Inspector) Run(ctx context.Context) {
	var last catalog.Pass
	for pause := inspectDelay; ; pause = min(2*pause, in.InspectEvery) {
		switch isCutShort := in.rest(ctx, max(pause, min(time.Duration(last.Records)*InspectRest, inspectRestMax))); {
		case ctx.Err() != nil:
			return
		case isCutShort:
			pause = inspectDelay
		case !in.hasChanged(ctx, &last):
			continue
		}
		var err error
		if last, err = in.Inspect(ctx); err != nil && ctx.Err() == nil {
			in.Log.Warn("an inspection of the blob store failed; the next one starts from the beginning", "err", err)
			pause = min(pause, inspectRetryMax/2)
			last.Records /= 100 // rest only as long as the scan took: the node's copies may be in doubt meanwhile
		}
	}
}

// rest waits for the next inspection, which takes hours on a large node. It returns true early after a
// Request, and when heals work again.
func (in *Inspector) rest(ctx context.Context, length time.Duration) bool {
	for over := time.After(length); ; {
		select {
		case <-ctx.Done():
			return false
		case <-over:
			return false
		case <-in.requested:
			return true
		case <-time.After(healRetryEvery):
			if in.healsAgain(ctx) {
				return true
			}
		}
	}
}

// healsAgain repeats one failed heal, as a sample of all.
func (in *Inspector) healsAgain(ctx context.Context) bool {
	id := in.unhealed.Load()
	if id == nil || in.Pacer.IsPaused() {
		return false
	}
	if in.Unreadable.Refresh(); in.isBeyondRepair(*id) {
		return false
	}
	r, _, err := in.expectedHere(ctx, *id)
	return err == nil && (r == nil || in.verifyAndHeal(ctx, &r.BlobInfo))
}

// hasChanged reports whether another inspection is due. If the metadata cannot be reached, none is.
func (in *Inspector) hasChanged(ctx context.Context, last *catalog.Pass) bool {
	o, err := in.Catalog.Overview(ctx, in.Node)
	return err == nil && (last.IsDue(o.At) || in.again.Load())
}

// Inspect compares the store with the metadata, in both directions. It heals first: a node that was away
// may need days to verify and drop the copies that have moved elsewhere.
func (in *Inspector) Inspect(ctx context.Context) (p catalog.Pass, err error) {
	losses := in.lossCount()
	o, err := in.Catalog.Overview(ctx, in.Node)
	if err != nil {
		return catalog.Pass{Unfinished: true}, fmt.Errorf("read the metadata: %w", err)
	}
	p = catalog.BeginPass(o.At)
	healed := in.Counters.Healed.Load()
	in.again.Store(false)
	in.unhealed.Store(nil)
	in.Unreadable.Refresh()
	if p.Records, err = in.inspectExpected(ctx, losses); err == nil {
		err = in.tidy(ctx, losses)
	}
	if errors.Is(err, errOvertaken) {
		return p, nil
	}
	p.Unfinished = err != nil || in.Counters.Unknown.Load() > 0 || in.Counters.Healed.Load() > healed
	return p, err
}

// Request says that the store may have lost blobs, so that earlier inspections no longer count. It makes
// Run inspect at once, and then as often as after a start. It never blocks.
func (in *Inspector) Request() {
	in.doubt()
	in.wake()
}

// doubt voids the inspections that have begun so far.
func (in *Inspector) doubt() (wasWhole bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.losses++
	in.settler.healsFirst.Store(true)
	wasInspected := in.Counters.Inspected.Swap(0) != 0
	return in.Counters.Whole.Swap(0) != 0 || wasInspected
}

func (in *Inspector) lossCount() uint64 {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.losses
}

// wake is Request if nothing was lost, so that the last inspection still counts.
func (in *Inspector) wake() { broadcast.Notify(in.requested) }

// inspectExpected checks that the store has all blobs that the metadata lists on this node, and
// heals missing ones. It returns how many blobs the cluster has, or after an error how many were
// examined.
func (in *Inspector) inspectExpected(ctx context.Context, losses uint64) (examined uint64, err error) {
	r, began := &refill{Inspector: in, losses: losses}, uint64(0)
	unneeded, page := in.Damage.Snapshot(), &catalog.Page{}
	for !page.End {
		var held heldCopies
		if page, held, err = in.comparablePage(ctx, page.Last); err != nil {
			return examined, err
		}
		examined += page.Examined
		began = cmp.Or(began, page.At.Index)
		for i := range page.Blobs {
			unneeded.Remove(page.Blobs[i].ID)
		}
		if err := r.healPage(ctx, page, held); err != nil {
			return examined, err
		}
	}
	in.removeUnneeded(ctx, unneeded, began)
	in.mu.Lock()
	defer in.mu.Unlock()
	in.settler.healsFirst.Store(losses != in.losses)
	in.Counters.Missing.Store(r.missing)
	if r.missing <= uint64(in.Damage.Lost()) && losses == in.losses {
		in.Counters.Inspected.Store(began)
	}
	if r.missing == 0 && losses == in.losses {
		in.Counters.Whole.Store(began)
	}
	return max(examined, page.Total), nil
}

// heldCopies are the copies that the store has in a range of ids.
type heldCopies map[fs.BlobID]blob.Entry

// comparablePage is readPage. If the store lacks a blob, it reads both again from current metadata. If
// there is none, the node's copies are in doubt.
func (in *Inspector) comparablePage(ctx context.Context, after fs.BlobID) (*catalog.Page, heldCopies, error) {
	page, held, err := in.readPage(ctx, after)
	if err != nil {
		return nil, nil, err
	}
	for _, b := range page.Blobs {
		if _, exists := held[b.ID]; exists || in.Damage.Has(b.ID) {
			continue
		}
		if _, err := in.isListedNow(ctx, b.ID); err != nil {
			in.doubt()
			return nil, nil, fmt.Errorf("find out whether this node should have blob %s: %w", b.ID, err)
		}
		return in.readPage(ctx, after)
	}
	return page, held, nil
}

// readPage returns the next blobs that this node should have, and what the store has in their range.
func (in *Inspector) readPage(ctx context.Context, after fs.BlobID) (page *catalog.Page, held heldCopies, err error) {
	if page, err = in.Catalog.Expected(ctx, in.Node, after); err != nil {
		return nil, nil, fmt.Errorf("read the list of blobs: %w", err)
	}
	if n := len(page.Blobs); n > 0 {
		held, err = in.listRange(ctx, page.Blobs[0].ID, page.Blobs[n-1].ID)
	}
	return page, held, err
}

func (in *Inspector) inspectCopy(ctx context.Context, info *fs.BlobInfo, exists bool) (healed bool) {
	switch {
	case ctx.Err() != nil || in.isBeyondRepair(info.ID):
		return false
	case exists:
		return in.verifyAndHeal(ctx, info)
	case in.Pacer.IsPaused(): // a pause stops only the refill of a disk
		in.again.Store(true)
		return false
	}
	return in.healOrRecord(ctx, info.ID, fs.ErrNotExist)
}

func (in *Inspector) listRange(ctx context.Context, from, to fs.BlobID) (heldCopies, error) {
	held := heldCopies{}
	for after := blob.JustBelow(from); ; {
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

// InspectStore settles all copies in the store, and counts the unlisted ones that it must keep.
func (in *Inspector) InspectStore(ctx context.Context) error { return in.tidy(ctx, in.lossCount()) }

// tidy is InspectStore. Between two pages it gives way to heals, with errOvertaken: at once after a loss,
// and otherwise after InspectEvery.
func (in *Inspector) tidy(ctx context.Context, losses uint64) error {
	in.settler.learnCommitted(ctx)
	unknown, began, dropped := 0, time.Now(), in.Counters.Dropped.Load()
	err := eachPage(ctx, in.Store, func(page []blob.Entry) error {
		healsWait := in.lossCount() != losses || time.Since(began) > in.InspectEvery && (in.again.Load() || len(in.requested) > 0)
		if healsWait && in.Counters.Dropped.Load() > dropped { // without progress, the next one would stop here, too
			return errOvertaken
		}
		n, err := in.settler.settle(ctx, page, false)
		unknown += n
		return err
	})
	if err != nil {
		return err
	}
	in.Counters.Unknown.Store(uint64(unknown))
	if unknown > 0 {
		in.Log.Info("this node has blobs that the metadata does not list here; "+
			"they are deleted when it has caught up, and the listed copies are complete and sound", "count", unknown)
	}
	return nil
}
