package moved

import (
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/internal/ledger"
)

// This file has what the Tracker tells the next process of the mount, and learns from the one before.

// Name is the ledger.Namer.
func (t *Tracker) Name(ino fs.Ino, name *ledger.Name) {
	t.names.mu.Lock()
	defer t.names.mu.Unlock()
	if told, known := t.names.nameOf(ino); known {
		name.Set(told.dir, told.name, told.isDir)
	}
}

// nameOf is called with mu held.
func (n *toldNames) nameOf(ino fs.Ino) (t toldName, known bool) {
	if t, known = n.inodes.Get(ino); !known {
		t, known = n.inherited[ino]
	}
	return t, known
}

// recordName writes the name of a directory into its place.
func (t *Tracker) recordName(a *fs.Attr) {
	if a.IsDir() {
		t.places.with(t.conn.NodeOf(a.Ino), func(at *place) { t.Name(a.Ino, &at.Name) })
	}
}

// InheritName is called before the first request, for each name in the ledger.
func (t *Tracker) InheritName(ino fs.Ino, name *ledger.Name) {
	if t.names.inherited == nil {
		t.names.inherited = map[fs.Ino]toldName{}
	}
	if name.Dir != 0 {
		t.names.inherited[ino] = toldName{dir: name.Dir, name: name.String(), isDir: name.IsDir}
	}
}

// InheritPlace is called before the first request, for each directory that the kernel has.
func (t *Tracker) InheritPlace(record *ledger.Place) {
	t.places.dirs[record.Node] = &place{Place: record}
	t.InheritName(t.conn.InoOf(record.Node), &record.Name)
}

// spanningRenames has the threads that waited for a LOOKUP when this process took over. One may be in
// rename(2), and have got the old name from the process before. It gets stand-ins, so that the kernel
// sends the RENAME in any case.
type spanningRenames struct {
	until   time.Time
	threads sync.Map
}

// InheritLookups is called before the first request.
func (t *Tracker) InheritLookups(threads []uint32) {
	t.spanning.until = time.Now().Add(oldNameUse)
	for _, thread := range threads {
		t.spanning.threads.Store(thread, nil)
	}
}

func (s *spanningRenames) has(r *protocol.Request) bool {
	if r.Start.After(s.until) {
		return false
	}
	_, has := s.threads.Load(r.In.Pid)
	return has
}
