package world

import (
	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/sim/internal/model"
)

// This file has the calls that only gateways make.

func guardsOf(files ...fs.Attr) (g vfs.Guards) {
	for _, a := range files {
		g = append(g, vfs.Guard{Ino: a.Ino, Version: a.Version})
	}
	return g
}

// renameWith renames a file if it is unchanged, and may move the file that has the new name aside.
func (c *caller) renameWith() {
	from, to := c.pickUsedName(), c.pickNewName()
	a, ok := c.lookupAt(from)
	aside := fs.Name{Dir: to.Dir, Name: names[c.pick(len(names))]}
	if !ok || from == to || from == aside {
		return
	}
	op, way := fs.Rename{Parent: from.Dir, Name: from.Name, NewParent: to.Dir, NewName: to.Name}, c.pick(2)
	k := c.begin(0, "rename %s %s %s", show(from), show(to),
		[]string{"if it is unchanged", "after moving that aside"}[way]).changing().reporting()
	k.guards = guardsOf(a)
	k.names = []fs.Name{from, to, aside}[:2+way]
	var err error
	switch way {
	case 0:
		_, _, err = c.proc.RenameWith(k.ctx, vfs.Entry{Parent: from.Dir, Name: from.Name, Attr: a},
			vfs.NewName{Parent: to.Dir, Name: to.Name}, vfs.Metadata{})
	default:
		err = c.proc.RenameAside(k.ctx, k.guards, op, aside.Name)
	}
	c.end(k, err)
	c.history.Names(&k.Call, func(t *model.Tree) {
		if t.Use(model.Ino(a.Ino)); way > 0 {
			t.RenameNoReplace(nameOf(to), nameOf(aside))
		}
		t.RenameNoReplace(nameOf(from), nameOf(to))
	}, model.Ino(from.Dir), model.Ino(to.Dir))
	c.noteNaming(k, a.Ino)
}

// moveRange moves blocks from one file to another, as the completion of a multipart upload does.
func (c *caller) moveRange() {
	src, record := c.pickHandle(), c.pickUsedName()
	dst, ok := c.lookupAt(record)
	if src == nil || !ok || dst.Type != fs.TypeRegular || dst.Ino == src.Ino() {
		return
	}
	off, count := c.pickRange()
	read, blocks := c.readAt(src, off, count)
	from, err := c.View().Getattr(src.Ino())
	if len(blocks) == 0 || err != nil {
		return
	}
	k := c.begin(0, "move %d+%d from %d to %d", off, len(blocks), src.Ino(), dst.Ino).changing().reporting()
	k.guards, k.source = guardsOf(from, dst), src
	_, err = c.proc.MoveRange(k.ctx, vfs.Move{Src: k.guards[0], Dst: k.guards[1],
		SrcOff: c.blocks.bytes(off), Len: c.blocks.bytes(len(blocks)),
		Record: vfs.Entry{Parent: record.Dir, Name: record.Name, Attr: dst}, NewName: record.Name})
	c.end(k, err)
	c.noteNaming(k, src.Ino())
	c.history.Change(&k.Call, model.Ino(src.Ino()), func(f *model.File) {
		f.Zero(off, off+len(blocks))
		f.Allow(model.Mtime, model.Is(0))
		f.DropPrivileges(true)
	})
	c.changeFrom(read, k, dst.Ino, func(f *model.File) {
		f.Write(0, blocks)
		f.DropPrivileges(true)
	})
}

// listAttrs lists a directory with the attributes of its entries.
func (c *caller) listAttrs() {
	dir := c.pickDir()
	k := c.begin(dir, "list %d with attributes", dir)
	if list, err := c.proc.List(k.ctx, dir, 0, fs.ReaddirMax); c.end(k, err) {
		for _, e := range list.Entries {
			if e.Attr.Ino != c.mappedFile {
				c.sawAttr(k, e.Attr)
			}
		}
	}
}

// replace gives a file the content of another one, as a gateway's PUT does.
func (c *caller) replace() {
	src := c.pickHandle()
	dst, ok := c.lookupAt(c.pickUsedName())
	if src == nil || !ok || dst.Type != fs.TypeRegular || dst.Ino == src.Ino() {
		return
	}
	read, blocks := c.readAt(src, 0, blocksMax)
	if !read.OK() {
		return
	}
	k := c.begin(dst.Ino, "replace the content of %d by that of %d", dst.Ino, src.Ino()).changing().reporting()
	k.guards, k.source = guardsOf(dst), src
	_, err := src.Replace(k.ctx, k.guards[0])
	if !c.end(k, err) {
		c.history.Naming(&k.Call, model.Ino(src.Ino()))
	}
	c.changeFrom(read, k, k.ino, func(f *model.File) {
		f.Truncate(0)
		f.Write(0, blocks)
		f.Set(model.Setuid, model.Is(0))
	})
}

// replaceFrom is replace for a source that has a name. The source keeps that name, and loses its data.
func (c *caller) replaceFrom() {
	n := c.pickUsedName()
	src, _ := c.lookupAt(n)
	to := c.pickName()
	dst, _ := c.lookupAt(to)
	if src.Type != fs.TypeRegular || dst.Type != fs.TypeRegular || src.Ino == dst.Ino || src.Size == 0 {
		return
	}
	read, blocks := c.readVersionOf(src.Ino)
	if !read.OK() || c.blocks.bytes(len(blocks)) != src.Size {
		return
	}
	k := c.begin(0, "move the content of %d to %d", src.Ino, dst.Ino).changing().reporting()
	k.guards = append(guardsOf(src, dst), vfs.Guard{Name: to, Ino: dst.Ino}, vfs.Guard{Name: n, Ino: src.Ino})
	from := vfs.Entry{Parent: n.Dir, Name: n.Name, Attr: src}
	var err error
	if dst.Nlink > 1 || src.Nlink > 1 { // otherwise it renames, which the workout of the rules checks
		_, err = c.proc.MoveOverFrom(k.ctx, vfs.Entry{Parent: to.Dir, Name: to.Name, Attr: dst}, from, n.Name, vfs.Metadata{})
	} else {
		_, err = c.proc.ReplaceFrom(k.ctx, &dst, from, n.Name, vfs.Metadata{})
	}
	c.end(k, err)
	c.noteNaming(k, src.Ino)
	c.history.Change(&k.Call, model.Ino(src.Ino), func(f *model.File) {
		f.Zero(0, len(blocks))
		f.Allow(model.Mtime, model.Is(0))
		f.DropPrivileges(true)
	})
	c.changeFrom(read, k, dst.Ino, func(f *model.File) {
		f.Truncate(0)
		f.Write(0, blocks)
		f.DropPrivileges(true)
	})
}
