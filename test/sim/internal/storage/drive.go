package storage

import (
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
	node   *node
	path   string
	blobs  *memstore.Store // nil: the drive is broken or new
	failed chan error      // of the process that has opened it

	stalledAt, stalledUntil time.Time
	fullUntil               time.Time
	unusedUntil             time.Time // it is broken or drained, so its space does not count
}

func (d *drive) list() []blob.Entry {
	if d.blobs == nil {
		return nil
	}
	return must.Get(d.blobs.List(context.Background(), fs.BlobID{}, blob.ListMax))
}

// erase loses all blobs.
func (d *drive) erase() {
	d.node.s.Notef(string(d.node.id), "loses disk %s", d.path)
	for _, e := range d.list() {
		d.node.unreported[e.ID], d.node.spoilt[e.ID] = true, time.Now()
	}
	d.blobs = nil
}

// openDrive is a drive in use by a process. It implements disks.Store.
type openDrive struct {
	*memstore.Store
	d *drive
	p *process
}

func (p *process) openDrive(_ context.Context, path string, create bool) (disks.Store, error) {
	d := p.drives[slices.IndexFunc(p.drives, func(d *drive) bool { return d.path == path })]
	if d.blobs == nil && !create {
		return nil, fs.ErrNotExist
	}
	if d.blobs == nil {
		d.blobs = memstore.New(memstore.Config{Node: p.id})
	}
	d.failed = make(chan error, 1)
	return &openDrive{d.blobs, d, p}, nil
}

// hangAfter is how long a disk process may be silent.
const hangAfter = 5 * time.Second

func (o *openDrive) SetCluster(string) error { return nil }
func (o *openDrive) Failed() <-chan error    { return o.d.failed }
func (o *openDrive) Close() error            { return nil }

func (o *openDrive) Hangs() bool {
	return time.Now().Before(o.d.stalledUntil) && time.Since(o.d.stalledAt) > hangAfter
}

var errBroken = fmt.Errorf("the disk is broken: %w", fs.ErrUnavailable)

// await takes the time that the disk needs for a request.
func (o *openDrive) await(ctx context.Context) error {
	seek := cluster.Between(o.p.s.Dice(o.d.path), 20*time.Microsecond, 2*time.Millisecond)
	if err := retry.Sleep(ctx, max(time.Until(o.d.stalledUntil), 0)+seek); err != nil {
		return err
	}
	if o.p.ctx.Err() != nil || o.d.blobs != o.Store {
		return errBroken
	}
	return nil
}

func (o *openDrive) Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) ([]fs.NodeID, error) {
	if err := o.await(ctx); err != nil {
		return nil, err
	}
	if time.Now().Before(o.d.fullUntil) {
		return nil, fs.ErrNoSpace
	}
	isUpkeep := catalog.IsReserved(tx.ID.Session) || len(o.p.drives) > 1 && o.p.isSound(new(b.Info(nil))) // or a move
	voters, err := o.Store.Stage(ctx, tx, b)
	if err == nil && isUpkeep {
		o.p.s.Notef(string(o.p.id), "    stages %v on %s under %v", b.ID, o.d.path, tx.ID)
		o.p.noteVerified(b.ID)
	}
	return voters, err
}

func (o *openDrive) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	if err := o.await(ctx); err != nil {
		return nil, err
	}
	r, err := o.Store.Get(ctx, info, off, n)
	if err == nil && blob.WantsOwnCopy(ctx) && o.p.isSound(info) {
		o.p.noteVerified(info.ID)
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
	return u, err
}

func (o *openDrive) Commit(ctx context.Context, ids []fs.BlobID) error {
	if err := o.await(ctx); err != nil {
		return err
	}
	return o.Store.Commit(ctx, ids)
}

func (o *openDrive) Drop(ctx context.Context, staged []blob.Staged) error {
	err := o.await(ctx)
	for i := 0; i < len(staged) && err == nil; i++ {
		o.p.checkDrop(staged[i].ID, func() { err = o.Store.Drop(ctx, staged[i:i+1]) })
	}
	return err
}

func (o *openDrive) Delete(ctx context.Context, ids []fs.BlobID) error {
	err := o.await(ctx)
	for i := 0; i < len(ids) && err == nil; i++ {
		o.p.checkDrop(ids[i], func() { err = o.Store.Delete(ctx, ids[i:i+1]) })
	}
	return err
}
