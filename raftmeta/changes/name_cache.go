package changes

import (
	"dfs/fs"
	"dfs/raftmeta/state"
)

const (
	namesMax = 64 << 10 // names in the cache
	scanMax  = 16 << 10 // directory entries that are read for one transaction
	scanStep = 512      // directory entries that are read at once
)

// unknownName is reported if a name was not found within scanMax entries.
const unknownName = "?"

// nameKey identifies the name of an inode in a directory.
type nameKey struct{ dir, ino fs.Ino }

// nameCache finds the name of an inode in a directory. The state has no index for that, so it reads
// the directory from the beginning, each part only once, and remembers the names. It must see every
// change (put, drop); if one was missed, it has to be reset.
type nameCache struct {
	names     map[nameKey]string
	scanned   map[fs.Ino]fs.Cookie // how far each directory has been read
	scansLeft int                  // entries that may still be read for the current transaction
}

func newNameCache() *nameCache {
	n := &nameCache{}
	n.reset()
	return n
}

func (n *nameCache) reset() {
	n.names, n.scanned = make(map[nameKey]string), make(map[fs.Ino]fs.Cookie)
}

// put records a name. A full cache is emptied first.
func (n *nameCache) put(dir, ino fs.Ino, name string) {
	if len(n.names) >= namesMax {
		n.reset()
	}
	n.names[nameKey{dir, ino}] = name
}

// drop records that a name was removed. The directory will be read again, because the inode may
// have another name in it.
func (n *nameCache) drop(dir, ino fs.Ino, name string) {
	if n.names[nameKey{dir, ino}] == name {
		delete(n.names, nameKey{dir, ino})
		delete(n.scanned, dir)
	}
}

func (n *nameCache) lookup(v state.View, dir, ino fs.Ino) (string, error) {
	if _, ok := n.names[nameKey{dir, ino}]; !ok {
		name, err := v.HintedName(dir, ino)
		if err != nil {
			return "", err
		}
		if name != "" {
			n.put(dir, ino, name)
		}
	}
	for {
		if name, ok := n.names[nameKey{dir, ino}]; ok {
			return name, nil
		}
		if n.scansLeft <= 0 {
			return unknownName, nil
		}
		list, err := v.Names(dir, n.scanned[dir], min(scanStep, n.scansLeft))
		if err != nil {
			return "", err
		}
		if len(list) == 0 {
			delete(n.scanned, dir) // the cache was emptied meanwhile; start again next time
			return unknownName, nil
		}
		n.scansLeft -= len(list)
		last := list[len(list)-1].Cookie
		for i := range list {
			n.put(dir, list[i].Attr.Ino, list[i].Name)
		}
		n.scanned[dir] = last
	}
}
