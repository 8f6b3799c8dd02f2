package changes

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/state"
)

const (
	entriesMax = 64        // reported names of an inode; it may have more
	depthMax   = 4096      // directory levels
	pathMax    = 16 << 10  // bytes of a path; longer ones lose their upper part
	inodesMax  = 128 << 10 // whose names are read for one transaction
	// shallowMax replaces depthMax after half of inodesMax, so that deep paths leave room for others.
	shallowMax = 64
)

// elided stands for the upper part of a path that is too long or too deep.
const elided = "…"

type dirEntry struct {
	dir  fs.Ino
	name string
}

// location is the path of a name and the directories above it.
type location struct {
	path string
	dirs []fs.Ino // from the parent directory up to the root, or as far as they were read
}

// isPartial reports whether the upper directories are unknown.
func (w *location) isPartial() bool { return len(w.dirs) > 0 && w.dirs[len(w.dirs)-1] != fs.RootIno }

// entries holds the names of all inodes that a transaction affects, and of the directories above
// them. It follows the operations of the transaction.
type entries map[fs.Ino][]dirEntry

// load reads the names of an inode and of the directories above it, as far as locate follows them. An
// inode that does not exist or has no name gets an empty list.
func (p entries) load(v state.View, n *nameCache, ino fs.Ino) error {
	err := p.loadOne(v, n, ino)
	for _, at := range p[ino] {
		for depth := 0; depth < depthMax && err == nil; depth++ {
			err = p.loadOne(v, n, at.dir)
			if len(p[at.dir]) == 0 || depth >= shallowMax && len(p) >= inodesMax/2 {
				break
			}
			at = p[at.dir][0]
		}
	}
	return err
}

func (p entries) loadOne(v state.View, n *nameCache, ino fs.Ino) (err error) {
	if _, found := p[ino]; found || ino == 0 {
		return nil
	}
	if len(p) >= inodesMax {
		return fmt.Errorf("its paths lead through more than %d directories: %w", inodesMax, fs.ErrTooLarge)
	}
	p[ino], err = entriesOf(v, n, ino)
	return err
}

func entriesOf(v state.View, n *nameCache, ino fs.Ino) ([]dirEntry, error) {
	attr, err := v.Getattr(ino)
	if errors.Is(err, fs.ErrNotExist) || err == nil && attr.Nlink == 0 {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	parents, err := v.ParentDirs(ino, entriesMax)
	if err != nil {
		return nil, err
	}
	var list []dirEntry
	for i, dir := range parents {
		room := entriesMax - len(list) - len(parents[i+1:]) // each directory gets at least one
		names, err := namesIn(v, n, dir, &attr, room)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			list = append(list, dirEntry{dir, name})
		}
	}
	return list, nil
}

// namesIn returns from one to limit names of an inode in a directory. Only a single name is cached.
func namesIn(v state.View, n *nameCache, dir fs.Ino, a *fs.Attr, limit int) ([]string, error) {
	if limit > 1 && a.Nlink > 1 && !a.IsDir() {
		if names, err := v.HintedNames(dir, a.Ino); err != nil || len(names) > 0 {
			return names[:min(len(names), limit)], err
		}
	}
	name, err := n.lookup(v, dir, a.Ino)
	return []string{name}, err
}

// add and remove record the changes that the transaction makes.
func (p entries) add(ino fs.Ino, at dirEntry) { p[ino] = append(p[ino], at) }

func (p entries) remove(ino fs.Ino, at dirEntry) {
	p[ino] = slices.DeleteFunc(slices.Clone(p[ino]),
		func(o dirEntry) bool { return o == at || o.dir == at.dir && o.name == unknownName })
}

// locate returns the location of an entry, or nil if it cannot be reached from the root.
func (p entries) locate(at dirEntry) *location {
	w, names, length := &location{}, []string{at.name}, len(at.name)
	for dir := at.dir; ; {
		w.dirs = append(w.dirs, dir)
		if dir == fs.RootIno {
			break
		}
		up, wasRead := p[dir]
		if dir == 0 || wasRead && len(up) == 0 {
			return nil
		}
		if !wasRead || len(w.dirs) > depthMax {
			break
		}
		if length += 1 + len(up[0].name); length <= pathMax {
			names = append(names, up[0].name)
		}
		dir = up[0].dir
	}
	if length > pathMax || w.isPartial() {
		names = append(names, elided)
	}
	slices.Reverse(names)
	w.path = "/" + strings.Join(names, "/")
	return w
}

func (p entries) locations(ino fs.Ino) []*location {
	if ino == fs.RootIno {
		return []*location{{path: "/"}}
	}
	var list []*location
	for _, at := range p[ino] {
		if w := p.locate(at); w != nil {
			list = append(list, w)
		}
	}
	return list
}
