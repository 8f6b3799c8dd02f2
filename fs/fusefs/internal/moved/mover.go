package moved

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/mounthelper"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
)

const (
	// moveTimeout is how long a request about a moved directory waits until the kernel has moved
	// it, too.
	moveTimeout = 10 * time.Second
	// moveRecheck is how often a request that waits for the mover checks whether an earlier request
	// has moved its directory.
	moveRecheck = 10 * time.Millisecond
)

// Follow is called before the reply to a request for the attributes of a directory. The kernel
// sends such a request before it follows ".." from a directory that another mount has changed.
// Follow returns when the kernel has the directory at the right place. ErrStale: that failed, and
// the system call must fail, too, because ".." would lead to the old parent.
func (t *Tracker) Follow(r *protocol.Request, a *fs.Attr) error {
	if t.Mover == nil || !t.Misplaced(a) || t.isMover(r) || t.holdsRenameLocks(r) {
		return nil
	}
	ctx, cancel := context.WithTimeout(r, moveTimeout)
	defer cancel()
	if err := t.move(ctx, a); err != nil {
		return fmt.Errorf("another mount has moved directory %d, and the kernel did not follow: %w: %w",
			a.Ino, err, fs.ErrStale)
	}
	return nil
}

// expectRetry is called before the reply to a LOOKUP with a directory that the kernel has under
// another parent. If the kernel cannot move the directory at once, it resolves the path again.
// expectRetry invalidates the attributes of the new parent, so that the kernel asks for them again
// before it takes a lock. That request calls moveForRetry.
func (t *Tracker) expectRetry(r *protocol.Request, ino fs.Ino) {
	if t.Mover == nil || t.isMover(r) {
		return
	}
	t.unmoved.add(failedMove{thread: r.In.Pid, parent: r.In.NodeId, ino: ino})
	t.cache.Notify(r.Ino(), -1)
}

// moveForRetry moves the directory for which expectRetry was called, if the kernel has not moved
// it. If that fails, the system call fails with ESTALE.
func (t *Tracker) moveForRetry(r *protocol.Request) {
	ino := t.unmoved.take(r.In.Pid, r.In.NodeId)
	if ino == 0 || t.holdsRenameLocks(r) {
		return
	}
	ctx, cancel := context.WithTimeout(r, moveTimeout)
	defer cancel()
	a, err := t.conn.FS.Getattr(ctx, ino)
	if err == nil && t.Misplaced(&a) {
		err = t.move(ctx, &a)
	}
	if err != nil {
		t.conn.Logger.Debug("the kernel did not move a directory that another mount has moved", "ino", ino, "err", err)
	}
}

// holdsRenameLocks reports whether the thread of a request is in rename(2) and has locked the two
// directories. Where kernel stacks cannot tell, it says no. Then a rename of a moved directory may
// fail with ESTALE, but no program reaches a wrong parent.
func (t *Tracker) holdsRenameLocks(r *protocol.Request) bool {
	return t.conn.Can.Stacks && procfs.HoldsRenameLocks("/proc", r.In.Pid)
}

// isMover reports whether a request comes from the helper process of the mover.
func (t *Tracker) isMover(r *protocol.Request) bool {
	return t.Mover != nil && t.Mover.Pid.Load() == r.In.Pid
}

// Misplaced reports whether the kernel has a directory under a wrong parent. It is false for
// removed directories.
func (t *Tracker) Misplaced(a *fs.Attr) bool {
	return a.IsDir() && a.Nlink > 0 && a.Ino != t.conn.FS.Root() && a.Parent != 0 &&
		t.places.elsewhere(t.conn.NodeOf(a.Ino), t.conn.NodeOf(a.Parent))
}

// move waits for the Mover, and makes the kernel move a directory to its present parent.
func (t *Tracker) move(ctx context.Context, a *fs.Attr) error {
	for waits := true; waits; {
		select {
		case t.Mover.Lock <- struct{}{}:
			waits = false
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(moveRecheck):
			// The present move may need a lock that this request holds, so do not wait for it.
			if !t.Misplaced(a) {
				return nil
			}
		}
	}
	defer func() { <-t.Mover.Lock }()
	for {
		err := t.place(ctx, a.Ino)
		if !errors.Is(err, fs.ErrNotExist) { // the directory was moved again, or removed
			return err
		}
		if _, err := t.conn.FS.Getattr(ctx, a.Ino); err != nil {
			return err
		}
	}
}

// place moves a directory in the kernel. It moves the directories above it first: otherwise the
// move could look like a loop to the kernel, which refuses that.
func (t *Tracker) place(ctx context.Context, ino fs.Ino) error {
	if ino == t.conn.FS.Root() {
		return nil
	}
	for ctx.Err() == nil {
		a, err := t.conn.FS.Getattr(ctx, ino) // each time, because other mounts may move it again
		if err != nil || a.Nlink == 0 || a.Parent == 0 {
			return err
		}
		if err := t.place(ctx, a.Parent); err != nil || !t.Misplaced(&a) {
			return err
		}
		e, err := t.lookupCall(ctx, &a)
		if err != nil {
			return err
		}
		renames := t.places.renamesOf(e.Node)
		refused, err := t.Mover.Ask(ctx, &e)
		if err != nil {
			return err
		}
		if refused == "" {
			t.places.moved(e.Node, e.Dir, renames)
			return nil
		}
		t.conn.Logger.Debug("the kernel did not move a directory; trying again", "ino", ino, "err", refused)
		t.cache.DropNamesIn(a.Parent) // the kernel may have cached an old inode for the name
	}
	return ctx.Err()
}

// lookupCall returns the call by which the Mover looks up a directory under its present name.
func (t *Tracker) lookupCall(ctx context.Context, a *fs.Attr) (c mounthelper.Call, err error) {
	c = mounthelper.Call{Kind: mounthelper.CallLookup, Dir: t.conn.NodeOf(a.Parent), Node: t.conn.NodeOf(a.Ino),
		Type: fs.TypeDir}
	if c.Name, err = t.conn.FS.NameOf(ctx, a.Parent, a.Ino); err != nil || !t.ByPath {
		return c, err
	}
	c.Kind = mounthelper.CallLookupPath
	c.Path, err = t.namesTo(ctx, a.Parent)
	return c, err
}

// namesTo returns the names that lead from the root of the mount to a directory.
func (t *Tracker) namesTo(ctx context.Context, dir fs.Ino) (names []string, err error) {
	for dir != t.conn.FS.Root() && ctx.Err() == nil {
		a, err := t.conn.FS.Getattr(ctx, dir)
		if err != nil {
			return nil, err
		}
		if a.Parent == 0 || a.Parent == dir {
			return nil, fmt.Errorf("directory %d is removed, or outside of the mount: %w", dir, mounthelper.ErrNoPath)
		}
		name, err := t.conn.FS.NameOf(ctx, a.Parent, dir)
		if err != nil {
			return nil, err
		}
		names, dir = append(names, name), a.Parent
	}
	slices.Reverse(names)
	return names, ctx.Err()
}
