package virtual

import (
	"sync"

	"dfs/fs"
)

// listed remembers the entries of directories that were listed or looked up a moment ago: programs that
// copy a directory ask for each of them next. It is cleared when it has listedMax entries.
type listed struct {
	mu    sync.Mutex
	names map[entryName]fs.Ino
	attrs map[fs.Ino]fs.Attr
	bare  map[fs.Ino]bool // inodes without extended attributes
}

type entryName struct {
	dir  fs.Ino
	name string
}

const listedMax = 1 << 14

func (l *listed) add(dir fs.Ino, entries []fs.Dirent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.names)+len(entries) > listedMax || l.names == nil {
		l.names, l.attrs, l.bare = map[entryName]fs.Ino{}, map[fs.Ino]fs.Attr{}, map[fs.Ino]bool{}
	}
	for _, e := range entries {
		l.names[entryName{dir, e.Name}], l.attrs[e.Attr.Ino] = e.Attr.Ino, e.Attr
	}
}

func (l *listed) lookup(dir fs.Ino, name string) (fs.Attr, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a, ok := l.attrs[l.names[entryName{dir, name}]]
	return a, ok
}

func (l *listed) attr(ino fs.Ino) (fs.Attr, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a, ok := l.attrs[ino]
	return a, ok
}

// noteBare records that a listed inode has no extended attributes.
func (l *listed) noteBare(ino fs.Ino) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ok := l.attrs[ino]; ok {
		l.bare[ino] = true
	}
}

func (l *listed) isBare(ino fs.Ino) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bare[ino]
}
