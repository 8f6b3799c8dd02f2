package world

import (
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/sim/internal/model"
)

func nameOf(n fs.Name) model.Name { return model.Name{Dir: model.Ino(n.Dir), Name: n.Name} }

// show is a name in the text of a call.
type show fs.Name

func (n show) String() string { return fmt.Sprintf("%d/%s", n.Dir, n.Name) }

func (c *caller) lookup() { c.lookupAt(c.pickUsedName()) }

func (c *caller) lookupAt(n fs.Name) (fs.Attr, bool) {
	k := c.begin(0, "lookup %s", show(n))
	a, err := c.resolve(k, n)
	if c.end(k, err) {
		c.reached[a.Ino] = n
		c.sawAttr(k, a)
	}
	c.history.Names(&k.Call, func(t *model.Tree) { t.Lookup(nameOf(n), model.Ino(a.Ino)) })
	return a, k.OK()
}

// withDir opens a directory for one call.
func (c *caller) withDir(k *call, use func(*vfs.DirHandle) error) error {
	d, err := c.proc.OpenDir(k.ctx, k.ino)
	if err != nil {
		return err
	}
	defer d.Release()
	return use(d)
}

func (c *caller) list() { c.listDir(c.pickDir()) }

func (c *caller) listDir(dir fs.Ino) {
	k, found := c.begin(dir, "list %d", dir), map[string]model.Ino{}
	if c.end(k, c.withDir(k, func(d *vfs.DirHandle) error {
		return d.Read(k.ctx, 0, func(e fs.Dirent) bool {
			found[e.Name] = model.Ino(e.Attr.Ino)
			return true
		})
	})) {
		c.Notef(c.name, "#%d saw %v", k.ID, found)
		c.history.Names(&k.Call, func(t *model.Tree) { t.List(model.Ino(dir), found) })
	}
}

func (c *caller) fsyncDir() {
	dir := c.pickDir()
	k := c.begin(dir, "fsync directory %d", dir).reporting()
	c.end(k, c.withDir(k, func(d *vfs.DirHandle) error { return d.Fsync(k.ctx) }))
	c.history.Fsync(&k.Call, model.Ino(dir))
}

// endCreate ends a call that adds an inode under a name.
func (c *caller) endCreate(k *call, n fs.Name, a fs.Attr, err error) {
	if k.names = []fs.Name{n}; err == nil {
		k.created, c.reached[a.Ino] = a.Ino, n
		c.Notef(c.name, "#%d made %d", k.ID, a.Ino)
		if a.IsDir() {
			c.history.Kinds[model.Ino(a.Ino)] = model.Directory
		}
	}
	if c.end(k, err) {
		c.remember(a)
		c.sawTimes(&k.Call, a)
	}
	if k.OK() && c.usesKernel(0) {
		c.kernel.Created(c.proc.FS, n, a.Ino)
	}
	c.history.Names(&k.Call, func(t *model.Tree) { t.Create(nameOf(n), model.Ino(k.created)) }, model.Ino(n.Dir))
}

func (c *caller) mkdir() { c.mkdirAt(c.pickNewName()) }

func (c *caller) mkdirAt(n fs.Name) fs.Ino { return c.makeDir(n, c.pick(4) < 3) }

// makeDir uses mkdir(2) if isPlain is true, and otherwise the call of gateways, which waits for the leader.
func (c *caller) makeDir(n fs.Name, isPlain bool) fs.Ino {
	k := c.begin(0, "mkdir %s", show(n)).changing()
	var a fs.Attr
	var err error
	if isPlain {
		a, err = c.proc.Mkdir(k.ctx, user, n.Dir, n.Name, baseMode)
	} else {
		a, _, err = c.proc.CreateWith(k.ctx, vfs.NewName{Parent: n.Dir, Name: n.Name, Maker: user},
			fs.Create{Type: fs.TypeDir}, vfs.Metadata{Attr: fs.Setattr{Set: fs.SetMode, Mode: baseMode}})
	}
	c.endCreate(k, n, a, err)
	return a.Ino
}

// mknod makes a regular file without opening it, or a symlink.
func (c *caller) mknod() {
	n := c.pickNewName()
	if c.pick(2) == 0 {
		k := c.begin(0, "mknod %s", show(n)).changing()
		a, err := c.proc.Mknod(k.ctx, user, n.Dir, n.Name, fs.TypeRegular, baseMode, 0)
		c.endCreate(k, n, a, err)
		return
	}
	made := c.begin(0, "symlink %s", show(n)).changing()
	a, err := c.proc.Symlink(made.ctx, user, n.Dir, n.Name, made.text)
	if c.endCreate(made, n, a, err); made.OK() {
		k := c.begin(a.Ino, "readlink %d", a.Ino)
		if target, err := c.proc.Readlink(k.ctx, a.Ino); c.end(k, err) && target != made.text {
			c.failf("symlink: #%d has returned %q", k.ID, target)
		}
	}
}

func (c *caller) hardLink() {
	ino, n := c.pickFile(), c.pickNewName()
	if ino == 0 {
		return
	}
	k := c.begin(0, "link %d to %s", ino, show(n)).changing().reporting()
	k.names, k.linked = []fs.Name{n}, ino
	var err error
	if h := c.slots[0]; h != nil && h.Ino() == ino && h.temporary && c.pick(2) == 0 {
		k.handle = h
		_, err = h.LinkNew(k.ctx, n.Dir, n.Name)
	} else {
		_, err = c.proc.Link(k.ctx, ino, n.Dir, n.Name)
	}
	c.end(k, err)
	c.history.Link(&k.Call, func(t *model.Tree) { t.Link(model.Ino(ino), nameOf(n)) }, model.Ino(n.Dir), model.Ino(ino))
	c.history.Naming(&k.Call, model.Ino(ino))
}

func (c *caller) unlink() { c.unlinkAt(c.pickUsedName()) }

func (c *caller) unlinkAt(n fs.Name) { c.unlinkIf(nil, n) }

func (c *caller) unlinkIf(guards vfs.Guards, n fs.Name) {
	k := c.begin(0, "unlink %s%s", show(n), showGuards(guards)).changing()
	c.end(k, c.proc.UnlinkIf(k.ctx, guards, n.Dir, n.Name))
	c.history.Names(&k.Call, func(t *model.Tree) {
		checkNames(t, guards)
		t.Unlink(nameOf(n))
	}, model.Ino(n.Dir))
}

func (c *caller) rmdir() {
	n := c.pickUsedName()
	k := c.begin(0, "rmdir %s", show(n)).changing()
	c.end(k, c.proc.Rmdir(k.ctx, n.Dir, n.Name))
	c.history.Names(&k.Call, func(t *model.Tree) { t.Rmdir(nameOf(n)) }, model.Ino(n.Dir))
}

func (c *caller) removeTree() {
	n := c.pickUsedName()
	k := c.begin(0, "remove the tree %s", show(n)).changing()
	k.contested = true
	c.end(k, c.proc.RemoveTree(k.ctx, nil, n.Dir, n.Name, fs.Remover{Root: true}))
	c.history.Names(&k.Call, func(t *model.Tree) { t.RemoveTree(nameOf(n)) }, model.Ino(n.Dir))
}

func (c *caller) rename() { c.renameTo(c.pickUsedName(), c.pickNewName(), c.pick(6)) }

// renameTo makes a plain rename, unless way is 4 or 5.
func (c *caller) renameTo(from, to fs.Name, way int) { c.renameIf(nil, from, to, way) }

func (c *caller) renameIf(guards vfs.Guards, from, to fs.Name, way int) {
	op, verb, rule := fs.Rename{Parent: from.Dir, Name: from.Name, NewParent: to.Dir, NewName: to.Name}, "rename", (*model.Tree).Rename
	switch way {
	case 4:
		op.Flags, verb, rule = fs.RenameNoReplace, "rename without replacing", (*model.Tree).RenameNoReplace
	case 5:
		op.Flags, verb, rule = fs.RenameExchange, "exchange", (*model.Tree).Exchange
	}
	k := c.begin(0, "%s %s %s%s", verb, show(from), show(to), showGuards(guards)).changing().reporting()
	k.names = []fs.Name{from, to}
	r, err := c.proc.RenameOp(k.ctx, guards, op)
	if c.end(k, err) {
		c.reached[r.Attr.Ino] = to
		k.MayBeNeedless = c.stamps[r.Parent.Ctime] != k // both names are of one file
	}
	c.history.Names(&k.Call, func(t *model.Tree) {
		if k.OK() {
			t.Lookup(nameOf(from), model.Ino(r.Attr.Ino))
		}
		checkNames(t, guards)
		rule(t, nameOf(from), nameOf(to))
	}, model.Ino(from.Dir), model.Ino(to.Dir))
	c.noteMove(k, from, r.Attr.Ino)
	if k.OK() && op.Flags == fs.RenameExchange && r.Replaced.Ino != 0 {
		c.noteMove(k, to, r.Replaced.Ino)
	}
}

// whiteout is the rename of overlayfs, which leaves a device under the old name.
// The call does not return the device, so the model learns of it from the log. That needs a mount
// without a journal, which commits every call that succeeds.
func (c *caller) whiteout() {
	if !c.isWriteThrough() {
		return
	}
	from, to := c.pickUsedName(), c.pickNewName()
	k := c.begin(0, "rename %s %s, with a whiteout", show(from), show(to)).changing().reporting()
	k.names = []fs.Name{from, to}
	r, err := c.proc.RenameWhiteout(k.ctx, user, fs.Rename{Parent: from.Dir, Name: from.Name, NewParent: to.Dir, NewName: to.Name})
	c.end(k, err)
	c.history.Names(&k.Call, func(t *model.Tree) {
		t.Rename(nameOf(from), nameOf(to))
		t.Create(nameOf(from), model.Ino(k.created))
	}, model.Ino(from.Dir), model.Ino(to.Dir))
	c.noteMove(k, from, r.Attr.Ino)
}

// findName asks for the name of a directory, as the kernel does for a file handle.
func (c *caller) findName() {
	parent, dir := c.pickDir(), c.pickDir()
	k := c.begin(0, "find the name of %d in %d", dir, parent)
	if name, err := c.proc.NameOf(k.ctx, parent, dir); c.end(k, err) {
		c.history.Names(&k.Call, func(t *model.Tree) { t.Lookup(model.Name{Dir: model.Ino(parent), Name: name}, model.Ino(dir)) })
	}
}

// noteMove is noteNaming for a rename.
func (c *caller) noteMove(k *call, from fs.Name, moved fs.Ino) {
	if k.OK() {
		c.Notef(c.name, "#%d moved %d", k.ID, moved)
	}
	// If the file got its old name only during the call, the caller cannot have meant that file.
	if !k.OK() || !slices.ContainsFunc(c.calls, func(o *call) bool {
		return o != k && (o.End == 0 || o.End > k.Begin) && slices.Contains(o.names, from)
	}) {
		c.noteNaming(k, moved)
	}
}

// noteNaming records a call that has published a file, or has failed and may have reported a loss.
func (c *caller) noteNaming(k *call, ino fs.Ino) {
	if k.OK() {
		c.history.Naming(&k.Call, model.Ino(ino))
		return
	}
	for _, l := range c.losses { // the error does not say which file it is about
		if k.err == errDied || l.code == fs.CodeOf(k.err) {
			c.history.Naming(&k.Call, model.Ino(l.ino))
		}
	}
}
