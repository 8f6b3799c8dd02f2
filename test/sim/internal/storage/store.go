package storage

import (
	"context"
	"errors"
	"slices"
	"time"

	"dfs/blob"
	"dfs/blob/disks"
	"dfs/fs"
	"dfs/test/sim/internal/cluster"
)

// caller says who has called a node's set of disks. The drives find it in the context.
type caller int

const (
	mover caller = iota // nobody has: the set moves a blob
	keeper
	peer
)

type callerKey struct{}

func callerOf(ctx context.Context) caller {
	by, _ := ctx.Value(callerKey{}).(caller)
	return by
}

// watchedStore checks the replies of a node's set of disks against the drives.
type watchedStore struct {
	*disks.Set
	p  *process
	by caller
}

func (p *process) storeFor(by caller) watchedStore { return watchedStore{p.store, p, by} }

func (w watchedStore) mark(ctx context.Context) context.Context {
	return context.WithValue(ctx, callerKey{}, w.by)
}

func (w watchedStore) failf(format string, args ...any) {
	if w.p.ctx.Err() == nil { // nobody hears a process that was killed
		w.p.s.cfg.Failf(format, args...)
	}
}

func (w watchedStore) Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) ([]fs.NodeID, error) {
	p, began, wasFenced := w.p, time.Now(), w.p.isFenced(tx.Epoch, tx.ID.Session)
	w.checkClass(tx, b)
	voters, err := w.Set.Stage(w.mark(ctx), tx, b)
	switch {
	case errors.Is(err, fs.ErrNoSpace):
		w.checkFull(began)
	case err != nil:
	case wasFenced || p.staged[b.ID].Before(began):
		w.failf("vote: node %s votes for blob %v, but has not written it, or knows that its session has ended", p.id, b.ID)
	default:
		p.votes[b.ID] = append(p.votes[b.ID], vote{p.s.now(), tx})
		p.s.labelled = append(p.s.labelled, labelled{p.id, b.ID, vote{p.s.now(), tx}})
	}
	return voters, err
}

// checkFull fails the run if the node has had a disk with space ever since some time.
func (w watchedStore) checkFull(since time.Time) {
	for _, d := range w.p.drives {
		if since.After(d.fullUntil) && since.After(d.unusedUntil) {
			w.failf("space: node %s says that it is full, but disk %s is not", w.p.id, d.path)
		}
	}
}

func (w watchedStore) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	began := time.Now()
	r, err := w.Set.Get(w.mark(ctx), info, off, n)
	isExcused := errors.As(err, new(*blob.DiskFailedError)) && w.p.wasAway(began)
	if errors.Is(err, fs.ErrNotExist) && w.p.hasHadSince(info.ID, began) && !isExcused {
		w.failf("missing: node %s says that it lacks blob %v, which it has", w.p.id, info.ID)
	}
	return r, err
}

func (w watchedStore) List(ctx context.Context, after fs.BlobID, limit int) ([]blob.Entry, error) {
	began := time.Now()
	list, err := w.Set.List(w.mark(ctx), after, limit)
	if len(list) > 0 {
		w.p.listed[list[0].ID] = time.Now()
	}
	if err != nil || w.p.wasAway(began) {
		return list, err
	}
	for _, d := range w.p.drives {
		for id := range d.copies {
			isInPage := after.Less(id) && (len(list) < limit || !list[len(list)-1].ID.Less(id))
			if isInPage && !slices.ContainsFunc(list, func(e blob.Entry) bool { return e.ID == id }) && w.p.hasHadSince(id, began) {
				w.failf("missing: the list of node %s lacks blob %v, which the node has", w.p.id, id)
			}
		}
	}
	return list, nil
}

func (w watchedStore) Commit(ctx context.Context, ids []fs.BlobID) error {
	for _, id := range ids {
		if !w.p.mayCommit[id] {
			w.failf("verdict: node %s makes blob %v live, which no verdict permits", w.p.id, id)
		}
	}
	return w.Set.Commit(w.mark(ctx), ids)
}

func (w watchedStore) Drop(ctx context.Context, staged []blob.Staged) error {
	return w.Set.Drop(w.mark(ctx), staged)
}

func (w watchedStore) Delete(ctx context.Context, ids []fs.BlobID) error {
	for _, id := range ids {
		w.p.s.checkGrace(id, "node "+string(w.p.id)+" deletes")
	}
	return w.Set.Delete(w.mark(ctx), ids)
}

// chaseMove reads and lists a blob while it moves to another disk. That takes too little time for
// other callers to meet it.
func (p *process) chaseMove(info fs.BlobInfo) {
	delay := func() time.Duration {
		return cluster.Between(p.s.Dice("chase"), 10*time.Microsecond, 2*time.Millisecond)
	}
	for range 2 { // watchedStore checks the replies
		time.AfterFunc(delay(), func() { _, _ = p.storeFor(peer).Get(p.ctx, &info, 0, 1) })
		time.AfterFunc(2*delay(), func() { _, _ = p.storeFor(peer).List(p.ctx, blob.JustBelow(info.ID), 1) })
	}
}

func isDamage(err error) bool { return errors.Is(err, fs.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) }

// serveGet tells the keeper of the damage that a reader finds.
func (p *process) serveGet(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	r, err := p.storeFor(peer).Get(ctx, info, off, n)
	if isDamage(err) {
		p.keeper.Suspect(info.ID)
	}
	return r, err
}

// ownStore is how a keeper's Client reaches its own node.
type ownStore struct{ watchedStore }

func (o ownStore) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	r, err := o.p.serveGet(ctx, info, off, n)
	o.p.noteRead(ctx, o.p.node, info.ID, chunksOf(off, n), err == nil)
	return r, err
}
