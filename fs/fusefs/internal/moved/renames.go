package moved

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
)

// This file keeps two mounts from both winning the same rename. See DESIGN.md, "Renames".

// oldNameUse is how long a rename(2) in progress may still hold the old name of an inode after
// another thread has looked up the new one.
const oldNameUse = time.Second

// noteName is toldNames.told for the directory with a node id. The kernel may use no cached name of
// which there is no record.
func (t *Tracker) noteName(a *fs.Attr, dir uint64, name string, own bool) *oldName {
	old, forgot := t.names.told(a, t.conn.InoOf(dir), name, own)
	if forgot {
		t.cache.DropNames()
	}
	return old
}

// CheckRenamed is called before the reply to a LOOKUP with an inode. It returns ErrStale if the thread
// may be in a rename(2) that has found the same inode under a name that it has lost.
func (t *Tracker) CheckRenamed(r *protocol.Request, name string, a *fs.Attr) error {
	dir := placeOf(r, name)
	if dir == 0 {
		return nil
	}
	old := t.noteName(a, dir, name, false)
	if old == nil || time.Since(old.replaced) > oldNameUse || t.isMover(r) {
		return nil
	}
	if a.IsDir() && t.places.elsewhere(t.conn.NodeOf(a.Ino), dir) { // see Tracker.StandIn
		return nil
	}
	if !procfs.MayRename("/proc", r.In.Pid) || !t.names.retry(r.In.Pid, old, lookupOf{dir, name}) {
		return nil
	}
	t.cache.DropNames()         // so the thread's next rename, too, uses only names from after this moment
	t.cache.Notify(r.Ino(), -1) // see CheckRepeated
	return fmt.Errorf("another mount has renamed inode %d to %q: %w", a.Ino, name, fs.ErrStale)
}

// CheckRepeated is called first for each LOOKUP. If the kernel has only checked a cached name, it
// ignores the ESTALE of CheckRenamed and repeats that LOOKUP at once, which needs ESTALE, too. If it
// resolves the path again, it first sends a GETATTR to check the permission to search the directory.
func (t *Tracker) CheckRepeated(r *protocol.Request, name string) error {
	if t.names.takeRefused(r.In.Pid) == (lookupOf{r.In.NodeId, name}) && t.conn.ACL {
		return fmt.Errorf("another mount has renamed an inode to %q: %w", name, fs.ErrStale)
	}
	return nil
}

// pathDepthMax ends pathOf if old records form a loop.
const pathDepthMax = 256

// toldNames records the name under which the kernel has last got each inode. The zero value is
// ready to use.
type toldNames struct {
	mu      sync.Mutex
	clock   uint64 // counts the names that the kernel has got
	inodes  protocol.RecentMap[fs.Ino, toldName]
	retries protocol.RecentMap[uint32, uint64] // for each thread, the clock at its last ESTALE
	refused map[uint32]lookupOf                // LOOKUPs that got ESTALE, while they are the last request of their thread
}

// lookupOf is a name in the directory with a node id.
type lookupOf struct {
	dir  uint64
	name string
}

type toldName struct {
	dir   fs.Ino
	name  string
	isDir bool
	ctime fs.Time
	clock uint64
	old   *oldName // nil: no other mount has renamed the inode
}

// oldName is a name that the kernel has got for an inode, and that another mount has changed since.
type oldName struct {
	clock    uint64    // when the kernel last got it
	replaced time.Time // when the kernel got the new one
}

// told records that the kernel gets an inode under a name, and returns its old name, if any. own
// says that the kernel has changed the name itself. If forgot is true, older records were dropped.
func (n *toldNames) told(a *fs.Attr, dir fs.Ino, name string, own bool) (old *oldName, forgot bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	t, known := n.inodes.Get(a.Ino)
	if t.dir != dir || t.name != name {
		anotherLink := !a.IsDir() && a.Nlink > 1 && a.Ctime == t.ctime // a rename changes the ctime
		if known && !own && !anotherLink {
			t.old = &oldName{clock: t.clock, replaced: time.Now()}
		}
		t.dir, t.name = dir, strings.Clone(name)
	}
	n.clock++
	t.isDir, t.ctime, t.clock = a.IsDir(), a.Ctime, n.clock
	return t.old, n.inodes.Put(a.Ino, t)
}

// retry reports whether a thread must look up its names again, because it may hold an old one. It
// does not if it has had an ESTALE since the kernel got that name.
func (n *toldNames) retry(thread uint32, old *oldName, l lookupOf) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if last, _ := n.retries.Get(thread); last >= old.clock {
		return false
	}
	if n.retries.Put(thread, n.clock) || n.refused == nil {
		n.refused = map[uint32]lookupOf{}
	}
	n.refused[thread] = lookupOf{l.dir, strings.Clone(l.name)}
	return true
}

// takeRefused is called for each LOOKUP and GETATTR. It returns the LOOKUP that has got ESTALE if that
// was the thread's request before.
func (n *toldNames) takeRefused(thread uint32) lookupOf {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.refused[thread]
	delete(n.refused, thread)
	return l
}

// pathOf returns the path by which programs have reached an inode, for people. The path begins with
// an inode number where a name is not known any more. dir is the inode itself if that is a
// directory, and otherwise its parent.
func (n *toldNames) pathOf(ino, root fs.Ino) (path string, dir fs.Ino) {
	n.mu.Lock()
	defer n.mu.Unlock()
	dir = ino
	if t, known := n.inodes.Get(ino); known && !t.isDir {
		dir = t.dir
	} else if known || ino == root {
		path = "/"
	}
	for depth := 0; ino != root; depth++ {
		t, known := n.inodes.Get(ino)
		if !known || depth == pathDepthMax {
			return fmt.Sprintf("(inode %d)%s", ino, path), dir
		}
		ino, path = t.dir, "/"+t.name+path
	}
	return path, dir
}
