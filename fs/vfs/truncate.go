package vfs

import (
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs/stride"
	"dfs/fs/vfs/writeback"
)

// truncateInSteps truncates a file that loses too many extents for one operation; see DESIGN.md,
// "Huge files".
func (f *FS) truncateInSteps(ctx context.Context, s fs.Setattr) (a fs.Attr, err error) {
	t := truncation{engine: f.engine, n: f.writer.Use(s.Ino), goal: s}
	defer t.n.Release()
	steps := t.n.Steps()
	defer steps.End()
	for !t.done && err == nil {
		err = steps.Do(ctx, t.shorten)
		err = t.lengths.Note(t.step, err)
	}
	if err != nil {
		return fs.Attr{}, fmt.Errorf("truncate inode %d: %w", s.Ino, err)
	}
	// The call has succeeded, and the leader frees what this loop leaves. But the caller waits
	// here, where no time-out applies, so that its next write need not.
	ctx = WithRequest(ctx, 0)
	for t.hasTail && err == nil && ctx.Err() == nil {
		err = steps.Do(ctx, func(ctx context.Context) error { return t.commit(ctx, fs.Setattr{Set: fs.SetTail}) })
	}
	atimes := f.atimes.View()
	a = t.n.Attr()
	atimes.Show(&a)
	return a, nil
}

// truncation is the state of truncateInSteps.
type truncation struct {
	*engine
	n          *writeback.Inode
	goal       fs.Setattr
	lengths    stride.Stride
	step       uint64 // bytes that the last step has tried to remove
	done       bool   // the file has had the size of goal
	hasTail    bool
	isOldLevel bool // the cluster does not know fs.SetTail
}

// shorten reads the size under the lease of its own change. So only the goal can extend the file.
func (t *truncation) shorten(ctx context.Context) error {
	if _, err := t.n.Drain(ctx); err != nil { // fsync reports lost data
		return err
	}
	a, err := t.n.Refresh(ctx)
	if err != nil {
		return err
	}
	s, left := t.goal, a.Size-min(a.Size, t.goal.Size)
	t.step = t.lengths.Next(left)
	if t.step < left && t.isOldLevel {
		s = fs.Setattr{Set: fs.SetSize, Size: a.Size - t.step, KillPriv: s.KillPriv}
	} else if t.step < left {
		s.Set |= fs.SetTail
	}
	err = t.commit(ctx, s)
	if errors.Is(err, fs.ErrInvalid) && s.Set&fs.SetTail != 0 && !t.isOldLevel {
		t.isOldLevel = true
		return nil
	}
	if !errors.Is(err, fs.ErrTooManyExtents) {
		t.mappings.Zeroed(t.goal.Ino, s.Size, fs.SizeMax)
	}
	t.done = err == nil && s.Size == t.goal.Size
	return err
}

func (t *truncation) commit(ctx context.Context, s fs.Setattr) error {
	s.Ino, s.Time = t.goal.Ino, t.now()
	r, err := writeback.Last(t.writer.DoAcquired(ctx, &s))
	if err == nil {
		t.n.Observe(r.Attr)
		t.hasTail = r.N > 0
	}
	return err
}
