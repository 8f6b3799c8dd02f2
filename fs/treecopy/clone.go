package treecopy

import (
	"context"
	"errors"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Cloner copies a tree from a snapshot of the cluster into a vfs.Stage. Unlike Copier, it reads no
// file data, and commits hundreds of files in one transaction.
type Cloner struct {
	From Source // its inodes must be those of a snapshot, or of the trash
	// Admit is called for each name before it is copied, and for a directory before its entries. An
	// error ends the clone. Admit may change the mode, the owner and the extended attributes that the
	// copy gets. With Progress.Count it is called twice for each name, from two goroutines.
	Admit    func(context.Context, *Entry) error
	Progress *Progress // may be nil
}

// StagedName is the name of the copy in the stage.
const StagedName = "clone"

// Progress counts names.
type Progress struct {
	Count       bool // read the source a second time, to set Total
	Done, Total atomic.Uint64
}

// Clone copies a file, or a directory with everything in it, to StagedName in the stage. Its
// memory grows only with the depth of the tree, and with the files whose other names it has not met.
func (c *Cloner) Clone(ctx context.Context, top fs.Attr, to *vfs.Stage) error {
	group, ctx := errgroup.WithContext(ctx)
	counting, stop := context.WithCancel(ctx)
	defer stop()
	if c.Progress != nil && c.Progress.Count {
		group.Go(func() error {
			var n counter
			if c.walk(counting, top, n.enter, n.leave) == nil { // otherwise the copy meets the same error, or is complete
				c.Progress.Total.Store(uint64(n))
			}
			return nil
		})
	}
	batches := make(chan *batch, 1)
	group.Go(func() error {
		defer close(batches)
		b := &builder{to: to, full: batches, open: &batch{}}
		if err := c.walk(ctx, top, b.enter, b.leave); err != nil {
			return err
		}
		return b.send(ctx)
	})
	group.Go(func() error {
		defer stop()
		for b := range batches {
			if err := commit(ctx, to, b.ops, b.entries); err != nil {
				return err
			}
			if c.Progress != nil {
				c.Progress.Done.Add(b.names)
			}
		}
		return nil
	})
	return group.Wait()
}

type counter uint64

func (n *counter) enter(context.Context, *Entry) error { *n++; return nil }
func (n *counter) leave(context.Context, *Entry) error { return nil }

// admitted is the Visitor that passes the entries which Admit accepts to a counter or a builder.
type admitted struct {
	admit        func(context.Context, *Entry) error
	enter, leave func(context.Context, *Entry) error
}

func (v admitted) Enter(ctx context.Context, e *Entry) (bool, error) {
	if err := v.admit(ctx, e); err != nil {
		return false, e.failed(err)
	}
	return true, v.enter(ctx, e)
}

func (v admitted) Leave(ctx context.Context, e *Entry, listing error) error {
	if listing != nil {
		return listing
	}
	return v.leave(ctx, e)
}

func (c *Cloner) walk(ctx context.Context, top fs.Attr, enter, leave func(context.Context, *Entry) error) error {
	tree := sourceTree{c.From, readsAtOnce}
	e, err := tree.top(ctx, StagedName, &top)
	if err != nil {
		return err
	}
	return Walk(ctx, tree, e, 0, admitted{c.Admit, enter, leave})
}

// commit applies operations in order, in as many transactions as the limits of the cluster require.
// entries has the source of each operation.
func commit(ctx context.Context, to *vfs.Stage, ops []fs.Op, entries []*Entry) error {
	err := to.Commit(ctx, ops)
	if errors.Is(err, fs.ErrTooManyExtents) {
		if first, ok := ops[0].(*fs.Clone); ok && len(ops) == 1 && first.Len > 1 {
			second := *first
			first.Len /= 2
			second.SrcOff, second.DstOff, second.Len = first.SrcOff+first.Len, first.DstOff+first.Len, second.Len-first.Len
			ops, entries = []fs.Op{first, &second}, []*Entry{entries[0], entries[0]}
		}
		if half := len(ops) / 2; half > 0 {
			if err := commit(ctx, to, ops[:half], entries[:half]); err != nil {
				return err
			}
			return commit(ctx, to, ops[half:], entries[half:])
		}
	}
	if refused, ok := errors.AsType[*vfs.RefusedOp](err); ok {
		return entries[refused.Index].failed(err)
	}
	return err
}
