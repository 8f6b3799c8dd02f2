package storage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/disks"
	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
)

// drive is one disk of a node.
type drive struct {
	node      *node
	path      string
	class     string
	medium               // zero: the drive is broken or new
	spare     medium     // takes its place when the drive is opened next
	failed    chan error // of the process that has opened it
	isOpen    bool
	isFailing bool // it has failed, and its process has yet to notice that

	taken   uint64    // by data of others, bytes
	freedAt time.Time // when that data went

	stalledAt, stalledUntil time.Time
	fullUntil, flakyUntil   time.Time
	closedUntil             time.Time // opening it takes so long
	unusedUntil             time.Time // it is broken or drained, so its space does not count
	hasRestarted            bool      // so the set of disks may give it up after its next failure

	goneUntil time.Time // it cannot be opened, but keeps its blobs
	awayUntil time.Time // the set of disks may lack its blobs
	failedAt  time.Time // when it first failed in this process
}

// medium has the blobs of a drive.
type medium struct {
	blobs  *memstore.Store
	copies map[fs.BlobID]*diskCopy // the same blobs, for the checks
}

func (d *drive) list() []blob.Entry {
	if d.blobs == nil {
		return nil
	}
	return must.Get(d.blobs.List(context.Background(), fs.BlobID{}, blob.ListMax))
}

// fail ends the process that has opened the drive.
func (d *drive) fail() {
	d.failedAt = cmp.Or(d.failedAt, time.Now())
	d.isFailing = true
	d.failed <- errBroken
}

// wasAway reports whether a drive of the node has been away with its blobs since some time.
func (n *node) wasAway(since time.Time) bool {
	return slices.ContainsFunc(n.drives, func(d *drive) bool { return !d.awayUntil.Before(since) })
}

// erase loses all blobs.
func (d *drive) erase() {
	n := d.node
	n.s.Notef(string(n.id), "loses disk %s", d.path)
	for id := range d.copies {
		n.unreported[id], n.spoilt[id], n.missed[id] = true, time.Now(), time.Now()
	}
	d.medium, n.erasedAt = medium{}, time.Now()
}

// rot flips a bit of a copy, unless that chunk is damaged already.
func (d *drive) rot(id fs.BlobID, off uint32) {
	if c := d.copies[id]; c != nil && c.sound&chunksOf(off, 1) != 0 {
		d.node.s.Notef(string(d.node.id), "blob %v rots", id)
		c.sound, d.node.spoilt[id] = c.sound&^chunksOf(off, 1), time.Now()
		d.blobs.Damage(id, off)
	}
}

// openDrive is a drive in use by a process. It implements disks.Store.
type openDrive struct {
	*memstore.Store
	d        *drive
	p        *process
	isClosed bool
}

func (p *process) openDrive(ctx context.Context, path string, create bool) (disks.Store, error) {
	d := p.drives[slices.IndexFunc(p.drives, func(d *drive) bool { return d.path == path })]
	if err := retry.Sleep(ctx, time.Until(d.closedUntil)); err != nil {
		return nil, err
	}
	if time.Now().Before(d.goneUntil) {
		return nil, errBroken
	}
	if d.spare.blobs != nil {
		d.medium, d.spare = d.spare, medium{}
		d.awayUntil = time.Now().AddDate(1, 0, 0) // the set of disks takes it a moment later
		for id := range d.copies {
			p.gained[id], p.missed[id] = time.Now(), time.Now()
		}
	}
	if d.blobs == nil && !create {
		return nil, fs.ErrNotExist
	}
	if d.blobs == nil {
		d.medium = medium{memstore.New(memstore.Config{Node: p.id}), map[fs.BlobID]*diskCopy{}}
	}
	d.failed, d.isOpen, d.isFailing = make(chan error, 1), true, false
	return &openDrive{Store: d.blobs, d: d, p: p}, nil
}

// hangAfter is how long a disk process may be silent.
const hangAfter = 5 * time.Second

func (o *openDrive) SetCluster(string) error { return nil }
func (o *openDrive) Failed() <-chan error    { return o.d.failed }

func (o *openDrive) Close() error {
	o.isClosed, o.d.isOpen, o.d.isFailing = true, false, false
	return nil
}

func (o *openDrive) Hangs() bool { return o.d.hangs() }

func (d *drive) hangs() bool {
	return time.Now().Before(d.stalledUntil) && time.Since(d.stalledAt) > hangAfter
}

var errBroken = fmt.Errorf("the disk is broken: %w", fs.ErrUnavailable)

// await takes the time that the disk needs for a request.
func (o *openDrive) await(ctx context.Context) error {
	dice := o.p.s.Dice(o.d.path)
	seek, flakes := cluster.Between(dice, 20*time.Microsecond, 2*time.Millisecond), dice.IntN(3) == 0
	if err := retry.Sleep(ctx, max(time.Until(o.d.stalledUntil), 0)+seek); err != nil {
		return err
	}
	if o.p.ctx.Err() != nil || o.isClosed || o.d.blobs != o.Store || flakes && time.Now().Before(o.d.flakyUntil) {
		return errBroken
	}
	return ctx.Err()
}

func (o *openDrive) Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) ([]fs.NodeID, error) {
	if err := o.await(ctx); err != nil {
		return nil, err
	}
	if time.Now().Before(o.d.fullUntil) {
		return nil, fs.ErrNoSpace
	}
	s, byMover := o.p.s, callerOf(ctx) == mover
	if s.written[b.ID] == nil { // parity
		s.written[b.ID] = slices.Clone(b.Data)
	}
	s.checkBytes(b.ID, 0, b.Data)
	voters, err := o.Store.Stage(ctx, tx, b)
	if err != nil {
		return nil, err
	}
	c := &diskCopy{label: tx, sound: chunksOf(0, uint32(len(b.Data))), stagedAt: time.Now()}
	if old := o.d.copies[b.ID]; old != nil {
		c.label = labelAfter(old.label, tx)
		if got := must.Get(o.Store.List(ctx, blob.JustBelow(b.ID), 1))[0].Tx; got != c.label {
			s.cfg.Failf("label: blob %v had the label %v, was staged under %v, and now has %v", b.ID, old.label, tx, got)
		}
	} else if !byMover {
		if o.p.gained[b.ID] = time.Now(); !o.p.has(b.ID) && !o.p.spoilt[b.ID].IsZero() {
			o.p.missed[b.ID] = time.Now()
		}
	}
	o.d.copies[b.ID], o.p.staged[b.ID] = c, time.Now()
	if catalog.IsReserved(tx.ID.Session) || byMover {
		s.Notef(string(o.p.id), "    stages %v on %s under %v", b.ID, o.d.path, tx.ID)
		o.p.noteVerified(b.ID)
	}
	return voters, nil
}

// labelAfter returns the label of a copy that is staged again; see blob/replica/DESIGN.md, "Labels".
func labelAfter(old, again blob.Tx) blob.Tx {
	isGreater := cmp.Or(cmp.Compare(again.ID.Session, old.ID.Session), cmp.Compare(again.ID.Seq, old.ID.Seq)) >= 0
	if isLive := old == (blob.Tx{}); isGreater && (!isLive || again.ID.Session == blob.RepairSession) {
		return again
	}
	return old
}

func (o *openDrive) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	if err := o.await(ctx); err != nil {
		return nil, err
	}
	if o.p.beforeRead != nil {
		if err := o.p.beforeRead(ctx, info.ID); err != nil {
			return nil, err
		}
	}
	isUpkeep := blob.WantsOwnCopy(ctx) || callerOf(ctx) == mover
	if isUpkeep && off == 0 {
		o.p.s.ambush(o.d, info.ID)
	}
	if callerOf(ctx) == mover {
		o.p.chaseMove(*info)
	}
	r, err := o.Store.Get(ctx, info, off, n)
	if err == nil {
		o.p.s.checkBytes(info.ID, r.Off, r.Data)
		if isUpkeep && o.p.isSound(info) {
			o.p.noteVerified(info.ID)
		}
		if c := o.d.copies[info.ID]; c != nil && callerOf(ctx) == mover && c.sound&chunksOf(off, n) == allChunks(info) {
			c.verifiedAt = time.Now()
		}
	}
	return r, err
}

func (o *openDrive) List(ctx context.Context, after fs.BlobID, limit int) ([]blob.Entry, error) {
	if err := o.await(ctx); err != nil {
		return nil, err
	}
	return o.Store.List(ctx, after, limit)
}

func (o *openDrive) Usage(ctx context.Context) (blob.Usage, error) {
	u, err := o.Store.Usage(ctx)
	u.ReadOnly = time.Now().Before(o.d.fullUntil)
	u.FreeBytes -= min(u.FreeBytes, o.d.taken)
	return u, err
}

func (o *openDrive) Commit(ctx context.Context, ids []fs.BlobID) error {
	if err := o.await(ctx); err != nil {
		return err
	}
	for _, id := range ids {
		if c := o.d.copies[id]; c != nil {
			if callerOf(ctx) == mover && c.label.ID.Session == blob.RepairSession {
				o.p.s.cfg.Failf("move: node %s makes blob %v live, which a repair has staged", o.p.id, id)
			}
			c.label = blob.Tx{}
		}
	}
	return o.Store.Commit(ctx, ids)
}

func (o *openDrive) Drop(ctx context.Context, staged []blob.Staged) error {
	if err := o.await(ctx); err != nil {
		return err
	}
	for _, d := range staged {
		if c := o.d.copies[d.ID]; c != nil && c.label.ID == d.Tx {
			o.noteRemoval(ctx, d.ID)
		}
	}
	return o.Store.Drop(ctx, staged)
}

func (o *openDrive) Delete(ctx context.Context, ids []fs.BlobID) error {
	if err := o.await(ctx); err != nil {
		return err
	}
	for _, id := range ids {
		if o.d.copies[id] != nil && callerOf(ctx) == mover {
			o.noteRemoval(ctx, id)
		}
		delete(o.d.copies, id) // watchedStore has checked the other callers
	}
	return o.Store.Delete(ctx, ids)
}

func (o *openDrive) noteRemoval(ctx context.Context, id fs.BlobID) {
	old := o.d.copies[id]
	delete(o.d.copies, id)
	if by := callerOf(ctx); by == mover {
		o.p.checkMove(id, old)
	} else {
		o.p.checkDrop(id, old, by)
	}
}
