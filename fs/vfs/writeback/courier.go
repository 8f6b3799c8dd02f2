package writeback

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/redo"
	"dfs/fs/vfs/session"
)

// courier implements redo.Cluster, for a session that nothing else uses yet. Its calls bypass the
// cache.
type courier struct {
	*Writer
	session    *session.Session
	isRetrying bool
	fullSince  time.Time // of the first refusal for lack of space
}

func (c *courier) Session() *fs.Session      { return &c.session.Session }
func (c *courier) MayShareBlobs() bool       { return !c.client.Nodes.Limited() }
func (c *courier) LacksData(ino fs.Ino) bool { return c.losses.IsIncomplete(ino) }
func (c *courier) Locked() []fs.Ino          { return c.cfg.Locked() }
func (c *courier) Now() time.Time            { return c.cfg.Now() }

// noteRetry tells the log and the status file why the delivery waits. With nil, it does not wait
// any more.
func (c *courier) noteRetry(cause error) {
	switch {
	case cause != nil && !c.isRetrying:
		c.retrying.Add(1)
		c.log.Warn("unsynced work cannot be delivered yet", "err", cause)
	case cause == nil && c.isRetrying:
		c.retrying.Add(-1)
	}
	c.isRetrying = cause != nil
}

// persist repeats a call until it has a reply, or ctx ends.
func persist[T any](ctx context.Context, c *courier, call func(context.Context) (T, error)) (T, error) {
	if !c.isRetrying { // otherwise Commit is repeating a refused attempt
		defer c.noteRetry(nil)
	}
	for wait := client.Backoff(); ; _ = wait.Sleep(ctx) {
		step, cancel := context.WithTimeout(ctx, c.cfg.OpTimeout)
		v, err := call(step)
		cancel()
		if ctx.Err() != nil && err != nil {
			return v, context.Cause(ctx)
		}
		if !fs.MayRetry(err) {
			return v, err
		}
		c.noteRetry(err)
	}
}

// read returns the zero value for what does not exist, or is out of reach.
func read[T any](ctx context.Context, c *courier, call func(context.Context, fs.Meta) (T, error)) (T, error) {
	v, err := persist(ctx, c, func(ctx context.Context) (T, error) {
		v, _, err := metacall.Read[T]{Call: call}.Send(ctx, c.cfg.Meta, c.Session())
		return v, err
	})
	if slices.Contains([]fs.Code{fs.CodeNotExist, fs.CodeAccess, fs.CodeStale, fs.CodeNotDir}, fs.CodeOf(err)) {
		return *new(T), nil
	}
	return v, err
}

func (c *courier) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	return read(ctx, c, func(ctx context.Context, m fs.Meta) (fs.Attr, error) { return m.Getattr(ctx, ino) })
}

func (c *courier) Lookup(ctx context.Context, name fs.Name) (fs.Ino, error) {
	a, err := read(ctx, c, func(ctx context.Context, m fs.Meta) (fs.Attr, error) { return m.Lookup(ctx, name.Dir, name.Name) })
	return a.Ino, err
}

func (c *courier) NewIno(ctx context.Context) (fs.Ino, error) {
	ino, err := persist(ctx, c, func(ctx context.Context) (fs.Ino, error) { return c.client.NewInoOf(ctx, c.session) })
	return ino, c.asRefusal(ctx, err)
}

func (c *courier) Abort(ctx context.Context, id fs.TxID) (*fs.TxResult, error) {
	epoch := c.session.Epoch
	if id.Session != c.session.ID {
		epoch = 0
	}
	r, err := persist(ctx, c, func(ctx context.Context) (*fs.TxResult, error) { return c.cfg.Meta.Abort(ctx, epoch, id) })
	switch {
	case epoch == 0 && errors.Is(err, fs.ErrInvalid): // the leader is of 0.5.0
		return nil, nil
	case errors.Is(err, fs.ErrStale): // its result is deleted, so it was refused: a commit removes the entries first
		return nil, nil
	case err != nil:
		return nil, err
	case r.Err == fs.CodeFenced:
		return nil, fs.ErrFenced
	case r.Err != fs.CodeOK:
		return nil, nil
	}
	return r, nil
}

// excludeEarlierProcesses rules out the transactions that these may still have in flight; see
// fs.Tx.Done.
func (c *courier) excludeEarlierProcesses(ctx context.Context) error {
	if !c.session.IsInherited || c.session.ReadOnly {
		return nil
	}
	if _, err := c.Commit(ctx, nil, nil, func(fs.TxID) {}); !errors.As(err, new(redo.Refusal)) {
		return err
	}
	return fmt.Errorf("the session takes no transaction: %w", fs.ErrFenced)
}

func (c *courier) ReadVersion(ctx context.Context, ino fs.Ino, version uint64, write func([]byte, uint64) error) error {
	layouts := c.layoutsOf(ino, version)
	if layouts == nil {
		return fmt.Errorf("the extents of inode %d: %w", ino, fs.ErrNotExist)
	}
	return c.cfg.ReadLayouts(ctx, layouts, write)
}

// Commit repeats attempts by the rules of a flush, with one exception. No program can free space
// during a delivery. So Commit gives up once the cluster counts as full, if the local disk can take
// the data.
func (c *courier) Commit(ctx context.Context, ops []fs.Op, by fs.Actors, sending func(fs.TxID)) ([]fs.Result, error) {
	defer c.noteRetry(nil)
	for wait := client.Backoff(); ; _ = wait.Sleep(ctx) {
		o := c.attempt(ctx, ops, by, sending)
		if o.err == nil {
			c.ticks.Add(1)
			return o.result.Results, nil
		}
		if c.fullSince.IsZero() && errors.Is(o.err, fs.ErrNoSpace) {
			c.fullSince = time.Now()
		}
		isFinal := retryRuleOf(o.err, o.phase) == final || errors.Is(o.err, fs.ErrTooManyExtents)
		if errors.Is(o.err, fs.ErrQuota) || errors.Is(o.err, fs.ErrNoSpace) && (isFinal || c.isFull()) {
			isFinal = c.canRescue(c.redo.Bytes())
		}
		if isFinal || ctx.Err() != nil {
			return nil, c.asRefusal(ctx, o.err)
		}
		c.noteRetry(o.err)
	}
}

// isFull reports whether the delivery should stop waiting for space. It waits for fullAfter in total,
// because it blocks all calls on the mount. A delivery of saved work never waits: it is repeated later.
func (c *courier) isFull() bool { return c.cfg.IsForSavedWork || time.Since(c.fullSince) > fullAfter }

// asRefusal returns a final error as a Refusal, unless it is about the session.
func (c *courier) asRefusal(ctx context.Context, err error) error {
	switch {
	case err == nil || errors.Is(err, fs.ErrFenced):
		return err
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return redo.Refusal{Err: err}
}

// attempt stores the data of some operations, and sends them until their transaction has an outcome.
func (c *courier) attempt(ctx context.Context, ops []fs.Op, by fs.Actors, sending func(fs.TxID)) outcome {
	s, id := c.session, c.session.Begin()
	defer s.End(id)
	ops, b := c.moveDataToBlob(ops)
	var staged []fs.BlobInfo
	if b != nil {
		nodes, err := c.Stage(ctx, s, id, b, 1)
		if err != nil {
			return outcome{err: err, phase: preparing}
		}
		staged = []fs.BlobInfo{b.Info(nodes)}
	}
	call := metacall.Commit{Tx: s.Tx(id, ops, staged), CommitOptions: metacall.CommitOptions{Journal: true, Acknowledged: true}}
	call.Tx.Actors = by
	if s.IsInherited { // no other mount may see a new file before its data
		call.Want = fs.LeaseExclusive
	}
	for _, op := range ops {
		if ino := fs.Changed(op); ino != 0 && !slices.Contains(call.Changed, ino) {
			call.Changed = append(call.Changed, ino)
		}
	}
	sending(id)
	r, err := persist(ctx, c, func(ctx context.Context) (*fs.TxResult, error) {
		if err := c.cfg.Faults.At("deliver.decide.before"); err != nil {
			return nil, err
		}
		r, _, err := call.Send(ctx, c.cfg.Meta, c.Session())
		if err != nil {
			return nil, err
		}
		return r, c.cfg.Faults.At("deliver.decide.after")
	})
	if fs.CodeOf(err) == fs.CodePermission { // the session belongs to a certificate that was replaced
		err = fmt.Errorf("%w: %v", fs.ErrFenced, err)
	}
	if err != nil {
		return outcome{err: err, phase: deciding}
	}
	s.NoteCommitted(r.Index)
	return outcomeOf(r, len(ops))
}

// moveDataToBlob returns operations whose data is in a new blob, unless the metadata keeps it. The
// blob may be nil.
func (c *courier) moveDataToBlob(ops []fs.Op) ([]fs.Op, *blob.Blob) {
	ops = slices.Clone(ops)
	id, inlineLeft := c.session.NextBlob(), uint64(InlineBytesMax)
	var data []byte
	for i, op := range ops {
		write, is := op.(*fs.Write)
		if !is {
			continue
		}
		write = new(*write)
		write.Extents, ops[i] = slices.Clone(write.Extents), write
		for k, e := range write.Extents {
			if c.staysInline(write.Extents[len(write.Extents)-1].End(), int64(e.Len)) && e.Len <= inlineLeft {
				inlineLeft -= e.Len
				continue
			}
			write.Extents[k] = fs.Extent{Off: e.Off, Len: e.Len, Blob: id, BlobOff: uint64(len(data))}
			data = append(data, e.Data...)
		}
	}
	if data == nil {
		return ops, nil
	}
	return ops, blob.New(id, data)
}
