package statetest

import (
	"slices"

	"dfs/fs"
)

// dirEntry is a directory entry that exists, as far as the Generator knows.
type dirEntry struct {
	dir  fs.Ino
	name string
	ino  fs.Ino
	typ  fs.FileType
}

// trackNames updates the known entries after a transaction.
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
