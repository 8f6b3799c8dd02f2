package fusefs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

const (
	// moveTimeout is how long a request about a moved directory waits until the kernel has moved
	// it, too.
	moveTimeout = 10 * time.Second
	// turnRecheck is how often a request that waits for the mover checks whether an earlier request
	// has moved its directory.
	turnRecheck = 10 * time.Millisecond
)

// mover moves directories in the kernel's cache after another mount has moved them. Otherwise ".."
// would lead to the old parent. It lets a helper process (RunHelper) look up the new name; then
// the kernel moves the directory. See DESIGN.md, "Moved directories".
type mover struct {
	*helper
	front  *front
	logger *slog.Logger
}

// follow is called before the answer to a request for the attributes of a directory. The kernel
// sends such a request before it follows ".." from a directory that another mount has changed.
// follow returns when the kernel has the directory at the right place. ErrStale: that failed, and
// the system call must fail, too, because ".." would lead to the old parent.
func (f *front) follow(r *request, a *fs.Attr) error {
	if f.mover == nil || !f.misplaced(a) || f.isMover(r) || f.holdsRenameLocks(r) {
		return nil
	}
	ctx, cancel := context.WithTimeout(r, moveTimeout)
	defer cancel()
	if err := f.mover.follow(ctx, a); err != nil {
		return fmt.Errorf("another mount has moved directory %d, and the kernel did not follow in time: %w: %w", a.Ino, err, fs.ErrStale)
	}
	return nil
}

// expectRetry is called before a LOOKUP is answered with a directory that the kernel has under
// another parent. If the kernel cannot move the directory at once, it resolves the path again.
// expectRetry invalidates the attributes of the new parent, so that the kernel asks for them again
// before it takes a lock. That request calls moveForRetry.
func (f *front) expectRetry(r *request, ino fs.Ino) {
	if f.mover == nil || f.isMover(r) {
		return
	}
	f.unmoved.add(failedMove{thread: r.in.Pid, parent: r.in.NodeId, ino: ino})
	f.notify(r.ino(), -1)
}

// moveForRetry moves the directory for which expectRetry was called, if the kernel has not moved
// it. If that fails, the system call fails with ESTALE.
func (f *front) moveForRetry(r *request) {
	ino := f.unmoved.take(r.in.Pid, r.in.NodeId)
	if ino == 0 || f.holdsRenameLocks(r) {
		return
	}
	ctx, cancel := context.WithTimeout(r, moveTimeout)
	defer cancel()
	a, err := f.fs.Getattr(ctx, ino)
	if err == nil && f.misplaced(&a) {
		err = f.mover.follow(ctx, &a)
	}
	if err != nil {
		f.logger.Debug("the kernel did not move a directory that another mount has moved", "ino", ino, "err", err)
	}
}

// holdsRenameLocks reports whether the thread of a request is in rename(2) and has locked the two
// directories. Where kernel stacks cannot tell, it says no. Then a rename of a moved directory may
// fail with ESTALE, but no program reaches a wrong parent.
func (f *front) holdsRenameLocks(r *request) bool {
	return f.can.stacks && holdsRenameLocks("/proc", r.in.Pid)
}

// isMover reports whether a request comes from the helper process of the mover.
func (f *front) isMover(r *request) bool { return f.mover != nil && f.mover.pid.Load() == r.in.Pid }

// misplaced reports whether the kernel has a directory under a wrong parent. It is false for
// removed directories.
func (f *front) misplaced(a *fs.Attr) bool {
	return a.IsDir() && a.Nlink > 0 && a.Ino != f.fs.Root() && a.Parent != 0 && f.places.elsewhere(f.nodeOf(a.Ino), f.nodeOf(a.Parent))
}

// standIn answers a LOOKUP by a thread that renames a directory which the kernel has elsewhere. The
// thread holds the locks that the kernel needs to move the directory, so with the real inode,
// rename(2) would fail with ESTALE. Instead the kernel gets a new inode, a stand-in, and renames
// that. No other program uses the stand-in, because the kernel looks the name up again before each
// use.
func (f *front) standIn(r *request, name string, a *fs.Attr, out *fuse.EntryOut) bool {
	parent := placeOf(r, name)
	if !a.IsDir() || parent == 0 || a.Ino >= 1<<standInShift || !f.places.elsewhere(f.nodeOf(a.Ino), parent) ||
		!f.holdsRenameLocks(r) {
		return false
	}
	f.places.gaveStandIn(f.nodeOf(a.Ino), lookedUp{r.in.Pid, parent})
	f.fillEntry(out, a, vfs.Validity{})
	out.NodeId = firstStandIn | f.standIns.Add(1)<<standInShift&(firstStandIn-1) | uint64(a.Ino)
	return true
}

func (m *mover) follow(ctx context.Context, a *fs.Attr) error {
	for waits := true; waits; {
		select {
		case m.turn <- struct{}{}:
			waits = false
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(turnRecheck):
			// The present move may need a lock that this request holds, so do not wait for it.
			if !m.front.misplaced(a) {
				return nil
			}
		}
	}
	defer func() { <-m.turn }()
	for {
		err := m.place(ctx, a.Ino)
		if !errors.Is(err, fs.ErrNotExist) { // the directory was moved again, or removed
			return err
		}
		if _, err := m.front.fs.Getattr(ctx, a.Ino); err != nil {
			return err
		}
	}
}

// place moves a directory in the kernel. It moves the directories above it first: otherwise the
// move could look like a loop to the kernel, which refuses that.
func (m *mover) place(ctx context.Context, ino fs.Ino) error {
	f := m.front
	if ino == f.fs.Root() {
		return nil
	}
	for ctx.Err() == nil {
		a, err := f.fs.Getattr(ctx, ino) // each time, because other mounts may move it again
		if err != nil || a.Nlink == 0 || a.Parent == 0 {
			return err
		}
		if err := m.place(ctx, a.Parent); err != nil || !f.misplaced(&a) {
			return err
		}
		name, err := f.fs.NameOf(ctx, a.Parent, ino)
		if err != nil {
			return err
		}
		e := helperCall{Kind: callLookup, Dir: f.nodeOf(a.Parent), Name: name, Node: f.nodeOf(ino), Type: fs.TypeDir}
		renames := f.places.renamesOf(e.Node)
		refused, err := m.ask(ctx, &e)
		if err != nil {
			return err
		}
		if refused == "" {
			f.places.moved(e.Node, e.Dir, renames)
			return nil
		}
		m.logger.Debug("the kernel did not move a directory; trying again", "ino", ino, "err", refused)
		f.DropNames() // the kernel may have cached an old inode for the name
	}
	return ctx.Err()
}
