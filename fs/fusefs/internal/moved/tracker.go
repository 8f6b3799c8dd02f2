// Package moved handles renames by other mounts, for which FUSE has no notification. It makes ".." lead
// to the new parent of a moved directory (mover.go). It also ensures that only one mount succeeds if
// two perform the same rename (renames.go).
//
// Caveat: its records follow from the replies that the kernel has got, so a handler must report each
// reply that names an inode. See DESIGN.md.
package moved

import (
	"sync/atomic"

	"dfs/fs"
	"dfs/fs/fusefs/internal/kernelcache"
	"dfs/fs/fusefs/internal/mounthelper"
	"dfs/fs/fusefs/internal/protocol"
)

// Tracker records where the kernel has each inode, and corrects that after other mounts' renames.
type Tracker struct {
	conn  *protocol.Conn
	cache *kernelcache.Cache
	// Mover looks up a moved directory under its new name; then the kernel moves it in its cache.
	// Nil: directories stay at their old place in the kernel. Set it before the first request.
	Mover *mounthelper.Helper
	// ByPath says that the Mover cannot open a directory by its number. Set it with Mover.
	ByPath bool

	names    toldNames
	places   places
	unmoved  failedMoves
	standIns atomic.Uint64
	spanning spanningRenames
}

func New(conn *protocol.Conn, cache *kernelcache.Cache) *Tracker {
	return &Tracker{conn: conn, cache: cache, places: places{records: conn.FS.Ledger().Places, dirs: map[uint64]*place{}}}
}

// Found is called before the reply to a LOOKUP that gives the kernel an inode itself, not a stand-in.
func (t *Tracker) Found(r *protocol.Request, name string, a *fs.Attr) {
	if a.IsDir() && t.places.replied(t.conn.NodeOf(a.Ino), placeOf(r, name), t.isMover(r)) {
		t.expectRetry(r, a.Ino)
	}
	t.recordName(a)
}

// Created records a name that a request has created in its directory.
func (t *Tracker) Created(r *protocol.Request, name string, a *fs.Attr) {
	if a.IsDir() {
		t.places.replied(t.conn.NodeOf(a.Ino), r.In.NodeId, false)
	}
	t.noteName(a, r.In.NodeId, name, true)
	t.recordName(a)
}

// Renamed records that a RENAME has moved an inode between two directories, given by their node ids.
// The kernel moves its own entry itself.
func (t *Tracker) Renamed(r *protocol.Request, a *fs.Attr, from, to uint64, newName string) {
	t.places.renamed(t.conn.NodeOf(a.Ino), lookedUp{r.In.Pid, from}, to)
	t.noteName(a, to, newName, true)
	t.recordName(a)
}

func (t *Tracker) Forget(node, lookups uint64) { t.places.forget(node, lookups) }

// BeforeGetattr is called first for each GETATTR and STATX.
func (t *Tracker) BeforeGetattr(r *protocol.Request) {
	t.names.takeRefused(r.In.Pid)
	t.moveForRetry(r)
}

// PathOf returns the path by which programs have reached an inode; see toldNames.pathOf.
func (t *Tracker) PathOf(ino fs.Ino) (path string, dir fs.Ino) {
	return t.names.pathOf(ino, t.conn.FS.Root())
}

// placeOf returns the directory of a LOOKUP; 0 for "." and "..", which do not tell where an inode
// is.
func placeOf(r *protocol.Request, name string) uint64 {
	if name == "." || name == ".." {
		return 0
	}
	return r.In.NodeId
}
