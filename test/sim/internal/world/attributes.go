package world

import (
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/model"
)

// baseMode is the mode of new files. The permissions of group and others hold the model's value.
const baseMode = 0o700

const xattrName = "user.sim"

// value returns what a call sets an attribute to.
func (k *call) value() int { return 1 + k.ID%61 }

func (w *world) showAttr(a fs.Attr) cluster.Lazy {
	return func() string {
		return fmt.Sprintf("inode %d: size %d, links %d, mode %d, owner %d, mtime %d #%d, ctime #%d, version %d", a.Ino,
			a.Size/uint64(w.blocks), a.Nlink, a.Mode&^baseMode, a.UID%user.UID, mtimeOf(a), w.setterOf(a.Mtime), w.setterOf(a.Ctime),
			a.Version)
	}
}

func modeOf(a fs.Attr) int { return int(a.Mode &^ (baseMode | fs.ModeSetuid)) }

func mtimeOf(a fs.Attr) int {
	if a.Mtime < 64 {
		return int(a.Mtime)
	}
	return 0
}

func (w *world) seeAttr(f *model.File, a fs.Attr) {
	if a.Type != fs.TypeRegular && !a.IsDir() {
		return
	}
	f.See(model.Mode, model.Is(modeOf(a)))
	f.See(model.Owner, model.Is(int(a.UID%user.UID)))
	if !a.IsDir() {
		f.See(model.Size, model.Is(int(a.Size)/int(w.blocks)))
		f.See(model.Setuid, model.IsTrue(a.Mode&fs.ModeSetuid != 0))
		f.See(model.Mtime, model.Is(mtimeOf(a)))
	}
}

// sawAttr records the attributes that a call has returned.
func (c *caller) sawAttr(k *call, a fs.Attr) {
	c.Notef(c.name, "#%d saw %v", k.ID, c.showAttr(a))
	c.remember(a)
	c.sawTimes(&k.Call, a)
	c.history.Names(&k.Call, func(t *model.Tree) { t.Links(model.Ino(a.Ino), int(a.Nlink)) })
	if a.Nlink > 0 || k.handle != nil { // otherwise the file is deleted, and nobody can rely on it
		c.history.See(&k.Call, model.Ino(a.Ino), func(f *model.File) { c.seeAttr(f, a) })
	}
}

func (c *caller) stat() { c.statOf(c.pickInode()) }

func (c *caller) statOf(ino fs.Ino) {
	k := c.begin(ino, "stat %d", ino)
	if a, err := c.getattr(k); c.end(k, err) {
		c.sawAttr(k, a)
	}
}

func (c *caller) statfs() {
	dir := c.pickDir()
	k := c.begin(dir, "statfs %d", dir)
	if s, err := c.proc.Statfs(k.ctx, dir); c.end(k, err) && s.FreeBytes > s.TotalBytes {
		c.failf("statfs: #%d has returned %+v", k.ID, s)
	}
}

func (c *caller) setattr() { c.setattrOf(c.pickInode(), c.pick(3)) }

// setattrOf sets the mode, the owner or the mtime, if which is 0, 1 or 2.
func (c *caller) setattrOf(ino fs.Ino, which int) {
	k := c.begin(ino, "%s %d", []string{"chmod", "chown", "utimes"}[which], ino).changing()
	v, setuid := k.value(), fs.ModeSetuid*uint32(c.pick(2))
	a, err := c.proc.Setattr(k.ctx, ino, fs.Setattr{Set: []fs.SetMask{fs.SetMode, fs.SetUID, fs.SetMtime}[which],
		Mode: baseMode | setuid | uint32(v), UID: user.UID + uint32(v), Mtime: fs.Time(v)})
	if c.end(k, err) {
		c.sawAttr(k, a)
	}
	c.change(k, func(f *model.File) {
		field := []model.Field{model.Mode, model.Owner, model.Mtime}[which]
		if f.Set(field, model.Is(v)); field != model.Mtime {
			f.Set(model.Setuid, model.IsTrue(field == model.Mode && setuid != 0))
		}
	})
}

// setfacl sets an ACL that says no more than a mode.
func (c *caller) setfacl() {
	ino := c.pickInode()
	k := c.begin(ino, "setfacl %d", ino).changing()
	entry := func(tag, permissions int) []byte {
		return []byte{byte(tag), 0, byte(permissions), 0, 0xff, 0xff, 0xff, 0xff}
	}
	acl := slices.Concat([]byte{2, 0, 0, 0}, entry(0x01, 7), entry(0x04, k.value()>>3), entry(0x20, k.value()&7))
	c.end(k, c.proc.Setxattr(k.ctx, ino, fs.XattrACLAccess, acl, 0))
	c.change(k, func(f *model.File) { f.Set(model.Mode, model.Is(k.value())) })
}

// chattr changes a flag that forbids nothing.
func (c *caller) chattr() {
	ino := c.pickInode()
	k := c.begin(ino, "chattr %d", ino).changing()
	c.end(k, c.proc.SetFlags(k.ctx, ino, fs.NoAtime*fs.InodeFlags(c.pick(2))))
}

func (c *caller) setxattr() {
	ino := c.pickInode()
	if c.pick(4) < 3 {
		k := c.begin(ino, "setxattr %d", ino).changing()
		c.end(k, c.proc.Setxattr(k.ctx, ino, xattrName, []byte{byte(k.value())}, 0))
		c.change(k, func(f *model.File) { f.Set(model.Xattr, model.Is(k.value())) })
		return
	}
	c.removexattr(ino, xattrName, model.Xattr)
}

func (c *caller) removexattr(ino fs.Ino, name string, field model.Field) {
	k := c.begin(ino, "removexattr %d %s", ino, name).changing()
	err := c.proc.Removexattr(k.ctx, ino, name)
	if errors.Is(err, fs.ErrNoXattr) && !c.isAboutLoss(&call{Call: k.Call, err: err}) {
		c.endGetxattr(k, field, nil, err)
		return
	}
	c.end(k, err)
	c.touch(k, setsCtime, ino)
	c.change(k, func(f *model.File) { f.Set(field, model.Is(0)) })
}

func (c *caller) getxattr() {
	ino := c.pickInode()
	if c.pick(4) < 3 {
		c.getxattrOf(ino)
		return
	}
	k, possible := c.begin(ino, "listxattr %d", ino), model.Is(0)
	list, err := c.proc.Listxattr(k.ctx, ino)
	if c.end(k, err); slices.Contains(list, xattrName) {
		possible = ^possible
	}
	c.see(k, func(f *model.File) { f.See(model.Xattr, possible) })
}

func (c *caller) getxattrOf(ino fs.Ino) {
	k := c.begin(ino, "getxattr %d", ino)
	value, err := c.proc.Getxattr(k.ctx, ino, xattrName)
	c.endGetxattr(k, model.Xattr, value, err)
}

func (c *caller) endGetxattr(k *call, field model.Field, value []byte, err error) {
	if errors.Is(err, fs.ErrNoXattr) {
		value, err = []byte{0}, nil
	}
	if c.end(k, err) {
		c.Notef(c.name, "#%d saw %d", k.ID, value[0])
		c.see(k, func(f *model.File) { f.See(field, model.Is(int(value[0]))) })
	}
}

// capability sets, removes or reads the capabilities of a file, which each write removes.
func (c *caller) capability() {
	h := c.pickHandle() // a deleted file that nobody has open may lack its last writes
	if h == nil {
		return
	}
	switch ino := h.Ino(); {
	case c.pick(2) == 0:
		k := c.begin(ino, "setcap %d", ino).changing()
		c.end(k, c.proc.Setxattr(k.ctx, ino, fs.CapabilityXattr, []byte{byte(k.value())}, 0))
		c.change(k, func(f *model.File) { f.Set(model.Capability, model.Is(k.value())) })
	case c.pick(3) == 0:
		c.removexattr(ino, fs.CapabilityXattr, model.Capability)
	default:
		k := c.begin(ino, "getcap %d", ino)
		value, err := c.proc.Getxattr(k.ctx, ino, fs.CapabilityXattr)
		c.endGetxattr(k, model.Capability, value, err)
	}
}
