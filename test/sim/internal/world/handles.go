package world

import (
	"errors"
	"syscall"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/sim/internal/model"
)

// handle is a file descriptor. It outlives the processes of its mount.
type handle struct {
	*vfs.Handle
	id         uint64
	session    fs.SessionID // under which the open began
	unknown    model.Moment // since when the leader need not know of it, because of a suspension; 0: never
	appends    bool
	temporary  bool
	broken     bool // a call has failed in a way that lasts
	lockAtRisk bool // see riskLocks
}

func (c *caller) pickFlags() uint32 {
	return syscall.O_RDWR | []uint32{0, 0, 0, syscall.O_APPEND}[c.pick(4)] | either[uint32](c.world, uncached, vfs.OpenUncached, 0)
}

// keep makes a descriptor of the result of an open. It is called before that call ends.
func (c *caller) keep(k *call, opened *vfs.Handle, flags uint32) *handle {
	if opened == nil {
		return nil
	}
	h := &handle{Handle: opened, id: uint64(k.ID), session: k.session, appends: flags&syscall.O_APPEND != 0}
	if h.Keep(h.id, 0); c.proc.conn.Dead {
		return nil
	}
	c.handles[h.id] = h
	return h
}

func (c *caller) create() { c.createIn(c.pickSlot(), c.pickFlags()|uint32(c.pick(2))*syscall.O_EXCL) }

func (c *caller) createIn(slot **handle, flags uint32) {
	c.closeIn(slot)
	c.createAt(slot, c.pickNewName(), flags)
}

func (c *caller) createAt(slot **handle, n fs.Name, flags uint32) {
	c.closeIn(slot)
	flags |= either[uint32](c.world, uncached, vfs.OpenUncached, 0)
	k := c.begin(0, "create %s, flags %#x", show(n), flags).changing()
	k.contested, k.names = true, []fs.Name{n}
	a, h, err := c.proc.Create(k.ctx, user, n.Dir, n.Name, baseMode, flags)
	*slot = c.keep(k, h, flags)
	switch {
	case err == nil && c.stamps[a.Btime] != k: // the file existed
		if c.end(k, nil) {
			c.sawAttr(k, a)
		}
		c.history.Names(&k.Call, func(t *model.Tree) { t.Lookup(nameOf(n), model.Ino(a.Ino)) })
	case errors.Is(err, fs.ErrIsDir) || errors.Is(err, fs.ErrInvalid): // a directory or a symlink has the name
		c.endCreate(k, n, a, fs.ErrExist)
	default:
		c.endCreate(k, n, a, err)
	}
}

func (c *caller) tmpfile() {
	slot, dir, flags := c.pickSlot(), c.pickDir(), c.pickFlags()
	c.closeIn(slot)
	k := c.begin(0, "tmpfile in %d", dir).changing()
	a, h, err := c.proc.Tmpfile(k.ctx, user, dir, baseMode, flags)
	if *slot = c.keep(k, h, flags); c.end(k, err) {
		c.Notef(c.name, "#%d made %d", k.ID, a.Ino)
		(*slot).temporary, c.history.Kinds[model.Ino(a.Ino)] = true, model.Temporary
		c.remember(a)
	}
	c.history.Names(&k.Call, func(t *model.Tree) { t.Use(model.Ino(dir)) })
}

func (c *caller) open() {
	if ino := c.pickFile(); ino != 0 {
		c.openIn(c.pickSlot(), ino, c.pickFlags()|[]uint32{0, 0, vfs.OpenIfUsed, vfs.OpenIfUsed, syscall.O_TRUNC}[c.pick(5)])
	}
}

func (c *caller) openIn(slot **handle, ino fs.Ino, flags uint32) {
	c.closeIn(slot)
	k := c.begin(ino, "open %d, flags %#x", ino, flags)
	k.changes = flags&syscall.O_TRUNC != 0
	a, h, _, err := c.proc.Open(k.ctx, ino, flags)
	if *slot = c.keep(k, h, flags); c.end(k, err) {
		c.sawAttr(k, a)
	}
	if k.changes {
		c.change(k, func(f *model.File) { f.Truncate(0) })
	}
}

func (c *caller) close() { c.closeIn(c.pickSlot()) }

// closeIn ignores the result, as most programs do.
func (c *caller) closeIn(slot **handle) {
	h := *slot
	if h == nil {
		return
	}
	k := c.beginOn(h, "close %d", h.Ino()).reporting()
	claims := c.closeLocks(k, h)
	err := h.Flush(k.ctx)
	delete(c.handles, h.id)
	h.Release()
	*slot = nil
	c.end(k, err)
	free(k, claims)
}

func (c *caller) fsync() {
	if h := c.pickHandle(); h != nil {
		c.fsyncOf(h)
	}
}

func (c *caller) fsyncOf(h *handle) {
	k := c.beginOn(h, "fsync %d", h.Ino()).reporting()
	if c.end(k, h.Fsync(k.ctx, false)) && !c.isLostFile(k.ino) {
		c.sawCommitted(&k.Call, c.image(k.ino))
	}
	c.history.Fsync(&k.Call, model.Ino(k.ino))
}

func (c *caller) sync() {
	k := c.begin(0, "sync").reporting()
	if c.end(k, c.proc.Sync(k.ctx)) {
		c.synced = max(c.synced, k.Begin)
	}
	if k.OK() || k.err == errDied || c.isAboutLoss(k) { // a program repeats a sync that was interrupted
		c.history.Sync(&k.Call)
	}
}
