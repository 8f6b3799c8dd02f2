package moved

import (
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// This file keeps two mounts from both winning the same rename. See DESIGN.md, "Renames".

// oldNameUse is how long a rename(2) in progress may still hold the old name of an inode after
// another thread has looked up the new one.
const oldNameUse = time.Second

// noteName is toldNames.told for the directory with a node id. The kernel may use no cached name of
// which there is no record.
func (t *Tracker) noteName(a *fs.Attr, dir uint64, name string, own bool) *oldName {
	old, forgot := t.names.told(a, t.conn.InoOf(dir), name, own, t.conn.FS.CachedInodes())
	if forgot {
		t.cache.DropNames()
	}
	return old
}

// CheckRenamed is called before the reply to a LOOKUP with an inode. If the thread may be in a
// rename(2) that has found the same inode under a name that it has lost, the kernel must not get the
// inode: CheckRenamed returns ErrStale, or asks for a stand-in.
func (t *Tracker) CheckRenamed(r *protocol.Request, name string, a *fs.Attr) (standIn bool, err error) {
	dir := placeOf(r, name)
	if dir == 0 {
		return false, nil
	}
	old := t.noteName(a, dir, name, false)
	if a.IsDir() && t.places.elsewhere(t.conn.NodeOf(a.Ino), dir) { // the kernel would have to move it
		return t.mayGetStandIn(r, a), nil
	}
	if t.spanning.has(r) && t.mayGetStandIn(r, a) {
		return true, nil
	}
	if old == nil || time.Since(old.replaced) > oldNameUse || t.isMover(r) {
		return false, nil
	}
	last := t.names.lastRetry(r.In.Pid)
	if last.clock >= old.clock || !procfs.MayRename("/proc", r.In.Pid) {
		return false, nil
	}
	if last.unfinished && t.mayGetStandIn(r, a) { // the program would get a second ESTALE
		return true, nil
	}
	t.names.refuse(r.In.Pid, lookupOf{dir, name})
	t.cache.DropNames()         // so the thread's next rename, too, uses only names from after this moment
	t.cache.Notify(r.Ino(), -1) // see CheckRepeated
	return false, fmt.Errorf("another mount has renamed inode %d to %q: %w", a.Ino, name, fs.ErrStale)
}

// mayGetStandIn reports whether a thread looks up an inode only to rename or to replace it.
func (t *Tracker) mayGetStandIn(r *protocol.Request, a *fs.Attr) bool {
	if a.Ino >= 1<<protocol.StandInShift {
		return false
	}
	// A directory may also be a part of one of the paths.
	return !a.IsDir() && procfs.Renames("/proc", r.In.Pid) || t.holdsRenameLocks(r)
}

// StandIn replies to a LOOKUP by a thread in rename(2) with a new inode, a stand-in, which the
// kernel renames or replaces instead of the real one. No other program uses the stand-in, because
// the kernel looks the name up again before each use.
func (t *Tracker) StandIn(r *protocol.Request, a *fs.Attr, out *fuse.EntryOut) {
	t.places.gaveStandIn(t.conn.NodeOf(a.Ino), lookedUp{r.In.Pid, r.In.NodeId})
	t.conn.FillEntry(out, a, vfs.Validity{})
	out.NodeId = protocol.StandIn(t.standIns.Add(1), a.Ino)
}

// NotFound is called when a LOOKUP finds no inode. A rename(2) looks up no other name after that. But
// if the kernel has only checked a cached name, it asks for the same one again.
func (t *Tracker) NotFound(r *protocol.Request, name string) {
	t.names.updateRetry(r.In.Pid, func(last *retry) { last.missing = lookupOf{r.In.NodeId, strings.Clone(name)} })
}

// AfterRename is called before each reply to a RENAME. done is empty if the request has failed.
func (t *Tracker) AfterRename(r *protocol.Request, done *fs.Result) {
	spanning := t.spanning.end(r)
	if !t.names.updateRetry(r.In.Pid, func(last *retry) { last.unfinished = false }) && !spanning {
		return
	}
	for _, ino := range []fs.Ino{done.Attr.Ino, done.Replaced.Ino} {
		if ino != 0 { // the kernel may update a stand-in instead
			t.cache.Notify(ino, -1)
		}
	}
}

// CheckRepeated is called first for each LOOKUP. If the kernel has only checked a cached name, it
// ignores the ESTALE of CheckRenamed and repeats that LOOKUP at once, which needs ESTALE, too. If it
// resolves the path again, it first sends a GETATTR to check the permission to search the directory.
func (t *Tracker) CheckRepeated(r *protocol.Request, name string) error {
	t.names.updateRetry(r.In.Pid, func(last *retry) {
		last.unfinished = last.missing == lookupOf{} || last.missing == lookupOf{r.In.NodeId, name}
		last.missing = lookupOf{}
	})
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
	mu        sync.Mutex
	clock     uint64 // counts the names that the kernel has got
	inodes    protocol.RecentMap[fs.Ino, toldName]
	inherited map[fs.Ino]toldName               // from earlier processes; they only serve to tell people a path
	retries   protocol.RecentMap[uint32, retry] // by thread
	refused   map[uint32]lookupOf               // LOOKUPs that got ESTALE, while they are the last request of their thread
}

// retry is the last ESTALE of a thread, after which the kernel resolves the paths once more.
type retry struct {
	clock      uint64   // the thread holds no name from before
	unfinished bool     // the thread may still be in the same system call
	missing    lookupOf // the thread's last LOOKUP, if that has found nothing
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
// That does not happen while programs use only as many inodes as the mount has cached.
func (n *toldNames) told(a *fs.Attr, dir fs.Ino, name string, own bool, cached int) (old *oldName, forgot bool) {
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
	return t.old, n.inodes.PutAmong(a.Ino, t, cached+cached/4)
}

// noteOvertaken is called when a RENAME has moved an inode to a name. If the kernel had the inode there
// already, another mount has moved it after the kernel's lookups. In an exchange, the kernel then
// gives the inode the wrong one of the two names, which counts as an old name.
func (n *toldNames) noteOvertaken(ino, dir fs.Ino, name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if t, known := n.inodes.Get(ino); known && t.dir == dir && t.name == name {
		n.clock++
		t.old = &oldName{clock: n.clock, replaced: time.Now()}
		n.inodes.PutAmong(ino, t, math.MaxInt) // only told drops records, because its caller must learn of that
	}
}

func (n *toldNames) lastRetry(thread uint32) retry {
	n.mu.Lock()
	defer n.mu.Unlock()
	last, _ := n.retries.Get(thread)
	return last
}

// refuse records that a LOOKUP of a thread gets ESTALE.
func (n *toldNames) refuse(thread uint32, l lookupOf) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.retries.Put(thread, retry{clock: n.clock, unfinished: true}) || n.refused == nil {
		n.refused = map[uint32]lookupOf{}
	}
	n.refused[thread] = lookupOf{l.dir, strings.Clone(l.name)}
}

// updateRetry calls update and returns true if a thread may be in a retry.
func (n *toldNames) updateRetry(thread uint32, update func(*retry)) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	last, _ := n.retries.Get(thread)
	if !last.unfinished {
		return false
	}
	update(&last)
	n.retries.Put(thread, last)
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
	if t, known := n.nameOf(ino); known && !t.isDir {
		dir = t.dir
	} else if known || ino == root {
		path = "/"
	}
	for depth := 0; ino != root; depth++ {
		t, known := n.nameOf(ino)
		if !known || depth == pathDepthMax {
			return fmt.Sprintf("(inode %d)%s", ino, path), dir
		}
		ino, path = t.dir, "/"+t.name+path
	}
	return path, dir
}
