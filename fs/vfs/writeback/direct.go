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
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/internal/oplock"
	"dfs/fs/vfs/session"
)

// writeIfContended writes p without a lease if other mounts change the file all the time. No reader
// sees the data before it is durable, here or elsewhere. If it returns 0 and no error, nothing has
// changed, and the write needs the lease. That includes refusals, which the lease's records explain.
func (wr *write) writeIfContended(ctx context.Context, p []byte, off uint64) (int, error) {
	n, w := wr.n, wr.n.w
	// Stores to a mapped file would interrupt the write; see package oplock.
	if !w.cache.Contention().BeginWrite(n.ino, len(p)) || w.cache.IsAlone(n.ino) || w.cfg.Mappings.Has(n.ino) ||
		len(p) == 0 || len(p) > w.cfg.BlobSize || off > fs.SizeMax-uint64(len(p)) {
		return 0, nil
	}
	if err := w.waitWithProgress(ctx, n.Lock); err != nil {
		return 0, err
	}
	defer n.Unlock()
	if err := n.drainWithJournal(ctx); err != nil {
		return 0, err
	}
	if w.client.Nodes.Limited() && !w.space.reserveNow(ctx, n.addition(len(p))) {
		return 0, nil
	}
	began := time.Now()
	short, cancel := n.op.Interruptible(ctx)
	defer cancel()
	after, err := wr.writeDirect(short, p, off)
	if _, ok := errors.AsType[declined](err); ok {
		return 0, ctx.Err()
	}
	if err != nil {
		return 0, fmt.Errorf("write inode %d at %d: %w", n.ino, off, fs.UnavailableIfUnknown(err))
	}
	w.cache.Contention().WroteDirect(n.ino, after.Version, time.Since(began))
	return len(p), nil
}

// writeThrough writes directly as much of p as the quota allows, because no space could be reserved.
// The mount has the lease, and the operation lock is held.
func (wr *write) writeThrough(ctx context.Context, p []byte, off uint64) (int, error) {
	n := wr.n
	if err := n.drainWithJournal(ctx); err != nil {
		return 0, err
	}
	if wr.appends && off > n.Attr().Size { // the flush has lost the end, so the append begins again
		return 0, cache.ErrWanted
	}
	for wait := client.Backoff(); ; {
		_, err := wr.writeDirect(ctx, p, off)
		_, unchanged := errors.AsType[declined](err)
		switch code := fs.CodeOf(err); {
		case err == nil:
			return len(p), nil
		case !unchanged:
			wr.unknown = err
			return 0, err
		case code == fs.CodeQuota:
			r, unknown := n.w.client.Reserve(ctx, n.addition(len(p)), fs.Return{All: true})
			if unknown != nil || r.Left == 0 || r.Left >= uint64(len(p)) {
				return 0, err
			}
			p = p[:r.Left]
		case code == fs.CodeTooManyExtents && len(p) > spanMin:
			p = p[:len(p)/2]
		case !mayPass(err):
			return 0, fs.StaleIfGone(err)
		case wait.Sleep(ctx) != nil:
			if !fs.MayRetry(err) { // a refusal that would have passed is not why the write fails
				err = fmt.Errorf("%v: %w", err, fs.Unavailable(ctx.Err()))
			}
			return 0, err
		}
	}
}

// mayPass reports whether a direct write tries again after an error. It has acknowledged nothing,
// so it may fail where a flush would wait.
func mayPass(err error) bool {
	code := fs.CodeOf(err)
	return fs.MayRetry(err) || code == fs.CodeAborted || code == fs.CodeConflict || code == fs.CodeNoXattr
}

// drainWithJournal commits all earlier changes of the file. fsync reports lost data.
func (n *Inode) drainWithJournal(ctx context.Context) error {
	if _, err := n.Drain(ctx); err != nil {
		return err
	}
	return n.w.CommitJournal(ctx, n.ino)
}

// declined is the error of a direct write that has certainly changed nothing.
type declined struct{ error }

func (d declined) Unwrap() error { return d.error }

// writeDirect commits p in a transaction of its own, and returns the file's new attributes. The
// operation lock is held, and nothing is unflushed.
func (wr *write) writeDirect(ctx context.Context, p []byte, off uint64) (after fs.Attr, err error) {
	n, w := wr.n, wr.n.w
	op := &fs.Write{Ino: n.ino, Time: fs.TimeOf(w.cfg.Now()), KillPriv: wr.removes&SetID != 0}
	if !w.tasks.Run(func() { after, err = wr.sendDirect(ctx, op, bytes.Clone(p), off) }) {
		return fs.Attr{}, fs.ErrClosed
	}
	if err == nil {
		n.Observe(after)
	}
	return after, err
}

func (wr *write) sendDirect(ctx context.Context, op *fs.Write, data []byte, off uint64) (fs.Attr, error) {
	n, w := wr.n, wr.n.w
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(w.life, cancel)()
	s := w.client.Session()
	if err := session.OriginOf(ctx).MayChange(); err != nil {
		return fs.Attr{}, err
	}
	if s == nil {
		return fs.Attr{}, declined{fs.ErrFenced}
	}
	w.budget.Give(-int64(len(data))) // so the mount keeps the reservation for it
	defer w.budget.Give(int64(len(data)))

	id, extent := s.Begin(), fs.Extent{Off: off, Len: uint64(len(data))}
	var blobs []fs.BlobInfo
	if w.staysInline(max(n.Attr().Size, extent.End()), int64(len(data))) {
		extent.Data = data
	} else {
		b := blob.New(s.NextBlob(), data)
		b.Class = n.class()
		wr.tries++
		nodes, err := w.Stage(ctx, s, id, b, wr.tries)
		if err != nil {
			s.End(id)
			return fs.Attr{}, declined{err}
		}
		extent.Blob, blobs = b.ID, []fs.BlobInfo{b.Info(nodes)}
	}
	op.Extents = []fs.Extent{extent}
	return n.commitDirect(ctx, s, s.Tx(id, []fs.Op{op}, blobs))
}

func (n *Inode) commitDirect(ctx context.Context, s *session.Session, tx *fs.Tx) (fs.Attr, error) {
	ctx, cancel := context.WithTimeout(ctx, n.w.cfg.OpTimeout)
	defer cancel()
	defer n.w.cache.BeginDecision(tx.Ops)()
	if err := n.w.CommitJournal(ctx, n.ino); err != nil { // links and renames need no operation lock
		s.End(tx.ID)
		return fs.Attr{}, declined{err}
	}
	switch o := n.w.client.CommitOrAbort(ctx, s, tx); {
	case o.Err == nil && o.Result.Err == fs.CodeOK:
		return o.Result.Results[0].Attr, nil
	case o.Err == nil:
		return fs.Attr{}, declined{fs.FromCode(o.Result.Err)}
	case errors.Is(o.Err, fs.ErrAborted), !o.InDoubt && (errors.Is(o.Err, fs.ErrStillFlushing) || oplock.IsInterrupted(ctx)):
		return fs.Attr{}, declined{o.Err}
	default:
		return fs.Attr{}, cmp.Or(session.OriginOf(ctx).MayChange(), o.Err)
	}
}
