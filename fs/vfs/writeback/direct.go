package writeback

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/session"
)

// writeIfContended writes p without a lease if other mounts change the file all the time. No reader
// sees the data before it is durable, here or elsewhere. If it returns 0 and no error, nothing has
// changed, and the write needs the lease. That includes refusals, which the lease's records explain.
func (wr *write) writeIfContended(ctx context.Context, p []byte, off uint64) (int, error) {
	n, w := wr.n, wr.n.w
	// Stores to a mapped file would interrupt the write; see lockForStores.
	if !w.cache.Contention().BeginWrite(n.ino, len(p)) || w.cache.IsAlone(n.ino) || w.cfg.Mappings.Has(n.ino) ||
		len(p) == 0 || len(p) > w.cfg.BlobSize || off > fs.SizeMax-uint64(len(p)) {
		return 0, nil
	}
	if err := w.waitWithProgress(ctx, n.Lock); err != nil {
		return 0, err
	}
	defer n.Unlock()
	if _, err := n.Drain(ctx); err != nil { // fsync reports lost data
		return 0, err
	}
	if err := w.CommitJournal(ctx, n.ino); err != nil {
		return 0, err
	}
	if w.client.Nodes.Limited() && !w.space.reserveNow(ctx, n.addition(len(p))) {
		return 0, nil
	}
	op := &fs.Write{Ino: n.ino, Time: fs.TimeOf(w.cfg.Now()), KillPriv: wr.removes&SetID != 0}
	var after fs.Attr
	var err error
	began := time.Now()
	if !w.tasks.Run(func() { after, err = n.writeDirect(ctx, op, bytes.Clone(p), off) }) {
		return 0, fs.ErrClosed
	}
	if err != nil {
		return 0, fmt.Errorf("write inode %d at %d: %w", n.ino, off, fs.UnavailableIfUnknown(err))
	}
	if after.Ino == 0 {
		return 0, nil
	}
	n.Observe(after)
	w.cache.Contention().WroteDirect(n.ino, after.Version, time.Since(began))
	return len(p), nil
}

// writeDirect commits data in a transaction of its own, and returns the file's new attributes; none
// if the write needs the lease. The operation lock is held, and nothing is unflushed.
func (n *Inode) writeDirect(ctx context.Context, op *fs.Write, data []byte, off uint64) (fs.Attr, error) {
	w := n.w
	ctx, cancel := n.interruptible(ctx)
	defer cancel()
	defer context.AfterFunc(w.life, cancel)()
	s := w.client.Session()
	if err := session.OriginOf(ctx).MayChange(); s == nil || err != nil {
		return fs.Attr{}, err
	}
	w.budget.Give(-int64(len(data))) // so the mount keeps the reservation for it
	defer w.budget.Give(int64(len(data)))

	id, extent := s.Begin(), fs.Extent{Off: off, Len: uint64(len(data))}
	var blobs []fs.BlobInfo
	if w.staysInline(max(n.Attr().Size, extent.End()), int64(len(data))) {
		extent.Data = data
	} else {
		b := blob.New(s.NextBlob(), data)
		nodes, err := w.Stage(ctx, s, id, b, 1)
		if err != nil { // a flush tries again for as long as it takes
			s.End(id)
			if isInterrupted(ctx) {
				return fs.Attr{}, nil
			}
			return fs.Attr{}, ctx.Err()
		}
		extent.Blob, blobs = b.ID, []fs.BlobInfo{b.Info(nodes)}
	}
	op.Extents = []fs.Extent{extent}
	return n.commitDirect(ctx, s, s.Tx(id, []fs.Op{op}, blobs))
}

func (n *Inode) commitDirect(ctx context.Context, s *session.Session, tx *fs.Tx) (fs.Attr, error) {
	ctx, cancel := context.WithTimeout(ctx, n.w.cfg.OpTimeout)
	defer cancel()
	o := n.w.client.CommitOrAbort(ctx, s, tx)
	if wasRefused(o) || o.Err != nil && !o.InDoubt && isInterrupted(ctx) {
		return fs.Attr{}, nil
	}
	if o.Err != nil {
		return fs.Attr{}, cmp.Or(session.OriginOf(ctx).MayChange(), o.Err)
	}
	return o.Result.Results[0].Attr, nil
}

// errStoresWait is the cause with which lockForStores interrupts a direct write.
var errStoresWait = errors.New("the kernel is writing back a mapping")

func isInterrupted(ctx context.Context) bool { return errors.Is(context.Cause(ctx), errStoresWait) }

// lockForStores is Lock for pages that the kernel writes back. A direct write holds the lock while
// the leader waits for releases, and this mount's release may wait for these pages. So the direct
// write is aborted, and takes the lease after all.
func (n *Inode) lockForStores(ctx context.Context) error {
	n.mu.Lock()
	if n.storesWaiting++; n.interruptDirect != nil {
		n.interruptDirect(errStoresWait)
	}
	n.mu.Unlock()
	err := n.Lock(ctx)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.storesWaiting--
	return err
}

// interruptible returns the context for a direct write; the operation lock is held.
func (n *Inode) interruptible(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.interruptDirect = cancel; n.storesWaiting > 0 {
		cancel(errStoresWait)
	}
	return ctx, func() { cancel(nil) }
}

// wasRefused reports whether a transaction has certainly changed nothing, although the leader works.
func wasRefused(o client.Outcome) bool {
	if o.Err == nil {
		return o.Result.Err != fs.CodeOK
	}
	return errors.Is(o.Err, fs.ErrAborted) || !o.InDoubt && errors.Is(o.Err, fs.ErrStillFlushing)
}
