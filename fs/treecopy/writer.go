package treecopy

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"

	"golang.org/x/sync/errgroup"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Files is a Tree with the content of its files.
type Files interface {
	Tree
	// CopyData copies the content of a regular file to a new, empty one.
	CopyData(ctx context.Context, e *Entry, to *vfs.Handle) error
}

// writer is the Visitor of a Copier and of an Updater. The walk itself makes the directories. All other
// work is done in jobs, which start in the order of the walk. So a job may wait for earlier ones.
type writer struct {
	from     Files
	to       *vfs.FS
	parallel int
	update   *update                             // nil: the target is empty
	complete func(e *Entry, isCopied bool) error // gets each file once, and each directory
	failed   func(*Entry, error) error           // the copy goes on if it returns nil

	root *targetDir // the directory that gets the top of the tree
	jobs *errgroup.Group
}

// targetDir is a directory of the target whose entries are being made.
type targetDir struct {
	ino  fs.Ino
	jobs sync.WaitGroup // of its entries
	// old has the names from before that the source has not shown yet. Only the walk uses it, and after
	// that the last job.
	old map[string]fs.Ino

	// These are only for an update.
	entered fs.Attr // when the work in the directory began
	receipt receipt
}

// run copies top into the directory to. If top has no name, that directory itself becomes its copy.
func (w *writer) run(ctx context.Context, top *Entry, to fs.Ino) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	w.root = &targetDir{ino: to}
	w.jobs, ctx = errgroup.WithContext(ctx)
	w.jobs.SetLimit(max(w.parallel, 1))
	err := Walk(ctx, w.from, top, min(w.parallel/2, readsAtOnce), w)
	if err != nil {
		cancel(err)
		err = context.Cause(ctx) // that of a job, if one has ended the walk
	}
	return cmp.Or(err, w.jobs.Wait())
}

// start runs a job for an entry. Without parallel work it runs at once.
func (w *writer) start(ctx context.Context, e *Entry, job func() error) error {
	run := func() error { return w.judge(e, job()) }
	if w.parallel <= 1 {
		return run()
	}
	w.jobs.Go(run)
	return ctx.Err()
}

func (w *writer) judge(e *Entry, err error) error {
	if err == nil {
		return nil
	}
	return w.failed(e, err)
}

// Enter implements Visitor.
func (w *writer) Enter(ctx context.Context, e *Entry) (descend bool, _ error) {
	parent := w.root
	if e.Dir != nil {
		parent = e.Dir.open
	}
	old := parent.old[e.Name]
	delete(parent.old, e.Name)
	if e.Attr.Type == 0 {
		return false, nil
	}
	if e.Attr.IsDir() {
		err := w.openDir(ctx, e, parent.ino, old)
		return err == nil, w.judge(e, err)
	}
	parent.jobs.Add(1)
	return false, w.start(ctx, e, e.link.inTurn(func() error {
		defer parent.jobs.Done()
		return w.name(ctx, e, parent.ino, old)
	}))
}

// Leave implements Visitor. A directory gets its attributes after its entries, which would change its
// times, and inherit its default ACL and its group.
func (w *writer) Leave(ctx context.Context, e *Entry, listing error) error {
	if err := w.judge(e, listing); err != nil || e.open == nil {
		return err
	}
	return w.start(ctx, e, func() error {
		e.open.jobs.Wait()
		if w.update != nil && listing == nil { // otherwise the source may have further names
			if err := w.judge(e, w.update.removeOthers(ctx, e)); err != nil {
				return err
			}
		}
		e.open.old = nil
		return w.finish(ctx, e, false)
	})
}

func (w *writer) isDryRun() bool { return w.update != nil && w.update.DryRun }

func owner(e *Entry) vfs.Caller { return vfs.Caller{UID: e.Attr.UID, GID: e.Attr.GID} }

// firstMode admits only the owner to an incomplete copy. Until the copy has its ACL, the source's group
// bits could grant too much.
func firstMode(e *Entry) uint32 { return e.Attr.Mode & 0o700 }

// openDir creates the copy of a directory, or reuses the directory that the target has under that name.
// old is the inode that has the name in the target, or 0.
func (w *writer) openDir(ctx context.Context, e *Entry, parent, old fs.Ino) (err error) {
	if e.Name == "" {
		e.made = parent
	} else if old != 0 {
		if _, err := w.update.reuse(ctx, e, parent, old); err != nil {
			return err
		}
	}
	dir := &targetDir{ino: e.made}
	switch {
	case e.made != 0 && w.update != nil:
		err = w.update.enterOld(ctx, e, dir)
	case e.made == 0 && w.isDryRun():
		w.update.announce(e, old)
	case e.made == 0:
		dir.entered, err = w.to.Mkdir(ctx, owner(e), parent, e.Name, firstMode(e))
		e.made, dir.ino = dir.entered.Ino, dir.entered.Ino
		if err == nil && w.update != nil {
			err = w.update.enterNew(ctx, e, dir)
		}
	}
	if err == nil {
		e.open = dir
	}
	return err
}

// name copies an entry that is not a directory, or links it to an earlier copy of the same file.
// old is the inode that has the name in the target, or 0.
func (w *writer) name(ctx context.Context, e *Entry, parent, old fs.Ino) (err error) {
	if e.link == nil {
		return w.file(ctx, e, parent, old)
	}
	if old != 0 {
		if old, err = w.update.freeOfDir(ctx, e, parent, old); err != nil {
			return err
		}
	}
	if old != 0 && slices.Contains(e.link.copies, old) {
		return nil
	}
	for _, ino := range e.link.copies {
		if w.update != nil {
			if err := w.update.checkLinkable(ctx, ino); err != nil {
				return err
			}
		}
		if old != 0 {
			err = w.update.relink(ctx, e, parent, ino)
		} else if w.isDryRun() {
			w.update.announce(e, old)
		} else {
			_, err = w.to.Link(ctx, ino, parent, e.Name)
		}
		if w.update == nil || !errors.Is(err, fs.ErrCrossDevice) {
			return err
		}
	}
	if err != nil {
		w.update.Unlinked(e)
	}
	if err := w.file(ctx, e, parent, old); err != nil {
		return err
	}
	e.link.copies = append(e.link.copies, e.made)
	return nil
}

// file makes an inode that is no directory, unless old is a copy of it.
func (w *writer) file(ctx context.Context, e *Entry, parent, old fs.Ino) (err error) {
	name := e.Name
	if old != 0 {
		if name, err = w.update.reuse(ctx, e, parent, old); err != nil {
			return err
		}
		if e.made != 0 {
			return w.finish(ctx, e, false)
		}
	}
	if w.isDryRun() {
		w.update.announce(e, old)
		return w.complete(e, true)
	}
	var made fs.Attr
	switch a := &e.Attr; a.Type {
	case fs.TypeRegular:
		made, err = w.regular(ctx, e, parent, name)
	case fs.TypeSymlink:
		made, err = w.to.Symlink(ctx, owner(e), parent, e.Name, e.Target)
	default:
		made, err = w.to.Mknod(ctx, owner(e), parent, e.Name, a.Type, firstMode(e), a.Rdev)
	}
	if err != nil {
		return err
	}
	e.made = made.Ino
	if w.update != nil && e.Attr.Type == fs.TypeRegular {
		return w.update.finishWhenDurable(ctx, e)
	}
	return w.finish(ctx, e, true)
}

// regular copies a regular file. If name is a temporary one, it then renames the copy over the old file.
// During an update, it removes a copy that has failed.
func (w *writer) regular(ctx context.Context, e *Entry, parent fs.Ino, name string) (fs.Attr, error) {
	if w.update != nil {
		if err := awaitQuiet(ctx, e); err != nil {
			return fs.Attr{}, err
		}
	}
	made, h, err := w.to.Create(ctx, owner(e), parent, name, firstMode(e), syscall.O_WRONLY|syscall.O_EXCL)
	if err != nil {
		return made, err
	}
	defer h.Release()
	if err = w.from.CopyData(ctx, e, h); err == nil && name != e.Name {
		err = w.update.replace(ctx, e, parent, name)
	}
	if err != nil && w.update != nil {
		_ = w.to.Unlink(ctx, parent, name) // otherwise the next update replaces or removes it
	}
	return made, err
}

// finish gives the copy of an entry its attributes.
func (w *writer) finish(ctx context.Context, e *Entry, isCopied bool) error {
	if e.made == 0 { // a new directory in a dry run
		return w.complete(e, isCopied)
	}
	has, err := w.to.Getattr(ctx, e.made)
	switch {
	case err != nil:
	case w.update != nil:
		err = w.update.setAttributes(ctx, e, &has)
	default:
		err = setAttributes(ctx, w.to, e, has, func(string) bool { return false })
	}
	if err != nil {
		return err
	}
	return w.complete(e, isCopied)
}
