package statetest

import (
	"slices"
	"strings"

	"dfs/fs"
)

func (g *Generator) anyEntry() dirEntry {
	return g.pickEntry(fs.TypeRegular, fs.TypeDir, fs.TypeSymlink, fs.TypeFIFO, fs.TypeChar)
}

// rename returns a rename to a new or existing name. Some of them would create a loop and must be
// refused.
func (g *Generator) rename() fs.Op {
	from := g.anyEntry()
	if g.choose(2) == 0 {
		from = g.pickEntry(fs.TypeDir)
	}
	o := &fs.Rename{Parent: from.dir, Name: from.name, NewParent: g.dir(), NewName: g.name(), Time: g.tick()}
	if g.choose(2) == 0 {
		to := g.anyEntry()
		o.NewParent, o.NewName = to.dir, to.name
	}
	if g.choose(2) == 0 {
		o.Flags = fs.RenameFlags(g.choose(4))
	}
	return o
}

func (g *Generator) create(c *client) fs.Op {
	types := []fs.FileType{fs.TypeRegular, fs.TypeRegular, fs.TypeRegular, fs.TypeDir, fs.TypeDir, fs.TypeSymlink,
		fs.TypeFIFO, fs.TypeChar}
	o := &fs.Create{Parent: g.dir(), Name: g.name(), Type: types[g.choose(len(types))], Mode: uint32(g.choose(0o10000)),
		Umask: uint32(g.choose(0o2000)), UID: uint32(g.choose(3)), GID: uint32(g.choose(3)), Rdev: 7, Time: g.tick()}
	if o.Type == fs.TypeSymlink && g.choose(20) > 0 {
		o.Target = "to/" + names[g.choose(len(names))]
	}
	if g.choose(12) == 0 {
		o.Parent, o.Name = 0, ""
	}
	if o.Parent == 0 && g.choose(2) == 0 || g.choose(100) == 0 {
		o.Near = g.dir()
	}
	if c.inos.N == 0 || g.choose(40) == 0 {
		o.Ino = g.anyIno()
		return o
	}
	o.Ino = c.inos.From
	c.inos.From, c.inos.N = c.inos.From+1, c.inos.N-1
	g.inos = append(g.inos, o.Ino)
	return o
}

func (g *Generator) setattr() fs.Op {
	o := &fs.Setattr{Ino: g.anyEntry().ino, Set: fs.SetMask(g.choose(64)) &^ fs.SetSize, Mode: uint32(g.choose(0o10000)),
		UID: uint32(g.choose(3)), GID: uint32(g.choose(3)), Size: g.offset(), Atime: g.tick(), Mtime: g.tick(), Time: g.tick(),
		KillPriv: g.choose(4) == 0}
	if g.choose(2) == 0 {
		o.Ino, o.Set = g.file(), o.Set|fs.SetSize
	}
	if g.choose(30) == 0 {
		o.Size = fs.SizeMax + 1
	}
	return o
}

// write returns a write of inline extents and blob extents. Some of the extents continue the
// previous one and can be merged.
func (g *Generator) write() fs.Op {
	o := &fs.Write{Ino: g.file(), Time: g.tick(), KillPriv: g.choose(2) == 0}
	at := g.offset()
	var last fs.Extent
	for range 1 + g.choose(3) {
		e := g.extent(at, last)
		o.Extents = append(o.Extents, e)
		last, at = e, e.End()+uint64(g.choose(3))
	}
	if g.choose(40) == 0 {
		o.Extents[0].Off = fs.SizeMax - o.Extents[0].Len + uint64(g.choose(4)) + 1
	} else if slices.ContainsFunc(o.Extents, inBlob) {
		g.written = o
	}
	return o
}

// remap returns a Remap of bytes that the last write has put into blobs, to a new blob.
func (g *Generator) remap(to fs.BlobInfo) fs.Op {
	o, left := &fs.Remap{Ino: g.written.Ino, Blob: to.ID}, uint64(to.Length)
	for _, e := range g.written.Extents {
		if e.Len = min(e.Len, left); e.Len > 0 && inBlob(e) {
			o.From = append(o.From, e)
			left -= e.Len
		}
	}
	o.BlobOff = uint64(g.choose(int(left) + 1))
	return o
}

func inBlob(e fs.Extent) bool { return !e.Inline() }

func (g *Generator) extent(at uint64, last fs.Extent) fs.Extent {
	if g.choose(3) == 0 {
		data := make([]byte, 1+g.choose(6))
		for n := range data {
			data[n] = byte(g.choose(256))
		}
		return fs.Extent{Off: at, Len: uint64(len(data)), Data: data}
	}
	info := g.blob()
	off := uint64(g.choose(int(info.Length)))
	if last.Off+last.Len == at && !last.Inline() && g.choose(2) == 0 {
		return fs.Extent{Off: at, Len: 1, Blob: last.Blob, BlobOff: last.BlobOff + last.Len}
	}
	length := 1 + uint64(g.choose(int(info.Length)))
	if g.choose(20) > 0 {
		length = min(length, uint64(info.Length)-off)
	}
	return fs.Extent{Off: at, Len: length, Blob: info.ID, BlobOff: off}
}

func (g *Generator) offset() uint64 { return uint64(g.choose(sizeMax)) }

func (g *Generator) name() string {
	switch g.choose(80) {
	case 0:
		return []string{"", ".", "..", "a/b", "a\x00"}[g.choose(5)]
	case 1:
		return strings.Repeat("x", fs.NameMax+g.choose(2))
	}
	return names[g.choose(len(names))]
}

// setACL returns an operation that sets an ACL. Most of the ACLs are valid, and about half are
// default ACLs of directories.
func (g *Generator) setACL() fs.Op {
	o := &fs.Setxattr{Ino: g.pickEntry(fs.TypeDir).ino, Name: fs.XattrACLDefault, Value: g.acl(),
		Flags: fs.XattrFlags(g.choose(10)), Time: g.tick(), KillSetgid: g.choose(4) == 0}
	if o.Flags > fs.XattrReplace {
		o.Flags = 0
	}
	if g.choose(2) == 0 {
		o.Ino, o.Name = g.anyEntry().ino, fs.XattrACLAccess
	}
	return o
}

// acl returns an encoded ACL, sometimes an invalid one. The tags are those of acl(5): 1 is the
// owner, 2 a named user, 4 the group, 8 a named group, 16 the mask, and 32 all others.
func (g *Generator) acl() []byte {
	tags := []byte{1}
	tags = append(tags, slices.Repeat([]byte{2}, g.choose(3))...)
	tags = append(tags, 4)
	tags = append(tags, slices.Repeat([]byte{8}, g.choose(2))...)
	if len(tags) > 2 && g.choose(10) > 0 || g.choose(4) == 0 {
		tags = append(tags, 16)
	}
	tags = append(tags, 32)
	switch g.choose(12) {
	case 0:
		tags = tags[:g.choose(len(tags))]
	case 1:
		tags[g.choose(len(tags))] = []byte{1, 4, 16, 32, 64}[g.choose(5)]
	}
	v := []byte{2, 0, 0, 0}
	for n, tag := range tags {
		v = append(v, tag, 0, byte(g.choose(8)), 0, byte(n), 0, 0, 0)
	}
	if g.choose(20) == 0 {
		v[g.choose(len(v))] ^= 0x88
	}
	return v[:len(v)-g.choose(20)/19]
}

// dirEntry is a directory entry that exists, as far as the Generator knows.
type dirEntry struct {
	dir  fs.Ino
	name string
	ino  fs.Ino
	typ  fs.FileType
}

func (g *Generator) trackNames(tx *fs.Tx, r *fs.TxResult) {
	if r == nil || r.Err != fs.CodeOK {
		return
	}
	for n, op := range tx.Ops {
		// partial: the other operations change no names
		switch o := op.(type) {
		case *fs.Create:
			if o.Parent != 0 {
				g.addEntry(o.Parent, o.Name, r.Results[n].Attr)
			}
		case *fs.Link:
			g.addEntry(o.Parent, o.Name, r.Results[n].Attr)
		case *fs.Unlink:
			g.removeEntry(o.Parent, o.Name)
		case *fs.Rmdir:
			g.removeEntry(o.Parent, o.Name)
		case *fs.Rename:
			g.removeEntry(o.Parent, o.Name)
			g.addEntry(o.NewParent, o.NewName, r.Results[n].Attr)
			if o.Flags == fs.RenameExchange {
				g.addEntry(o.Parent, o.Name, r.Results[n].Replaced)
			}
		}
	}
}

func (g *Generator) addEntry(dir fs.Ino, name string, a fs.Attr) {
	g.removeEntry(dir, name)
	g.entries = append(g.entries, dirEntry{dir, name, a.Ino, a.Type})
}

func (g *Generator) removeEntry(dir fs.Ino, name string) {
	g.entries = slices.DeleteFunc(g.entries, func(s dirEntry) bool { return s.dir == dir && s.name == name })
}

// pickEntry returns an entry, usually an existing one of a wanted type.
func (g *Generator) pickEntry(want ...fs.FileType) dirEntry {
	var fit []dirEntry
	for _, s := range g.entries {
		if slices.Contains(want, s.typ) && g.below(s.dir) {
			fit = append(fit, s)
		}
	}
	if len(fit) == 0 || g.choose(10) == 0 {
		return dirEntry{dir: g.dir(), name: g.name(), ino: g.anyIno()}
	}
	return fit[g.choose(len(fit))]
}

// below reports whether a directory is g.root or lies below it, as far as the Generator knows.
func (g *Generator) below(dir fs.Ino) bool {
	for range g.entries {
		if dir == g.root {
			return true
		}
		i := slices.IndexFunc(g.entries, func(s dirEntry) bool { return s.ino == dir })
		if i < 0 {
			return false
		}
		dir = g.entries[i].dir
	}
	return dir == g.root
}

// file returns an inode, usually a regular file.
func (g *Generator) file() fs.Ino { return g.pickEntry(fs.TypeRegular).ino }

// anyIno returns an inode number, usually one that was used recently.
func (g *Generator) anyIno() fs.Ino {
	if g.choose(10) == 0 {
		return fs.Ino(g.choose(10000))
	}
	return g.inos[len(g.inos)-1-g.choose(min(len(g.inos), 10))]
}

// dir returns an inode, usually a directory.
func (g *Generator) dir() fs.Ino {
	if g.choose(30) == 0 {
		return g.anyIno()
	}
	dirs := []fs.Ino{g.root}
	for _, s := range g.entries {
		if s.typ == fs.TypeDir && g.below(s.dir) {
			dirs = append(dirs, s.ino)
		}
	}
	return dirs[g.choose(len(dirs))]
}
