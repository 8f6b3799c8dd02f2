package moved

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/checked"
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
// inode: CheckRenamed asks for a stand-in, or else returns ErrStale.
func (t *Tracker) CheckRenamed(r *protocol.Request, l *checked.Lookup, name string, a *fs.Attr) (standIn bool, err error) {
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
	if old == nil || time.Since(old.replaced) > oldNameUse || t.isMover(r) || l.IsSettled(a.Ino) {
		return false, nil
	}
	if t.names.refusedAt(r.In.Pid) >= old.clock || !procfs.MayRename("/proc", r.In.Pid) {
		return false, nil
	}
	// With RENAME_NOREPLACE, the kernel would take a stand-in for another file, and return EEXIST itself.
	if t.mayGetStandIn(r, a) && (l.IsRepeat() || !procfs.SystemCallOf("/proc", r.In.Pid).RenamesWithoutReplacing()) {
		l.AskForRepeat() // in which the kernel renames the inode itself
		return true, nil
	}
	if a.IsDir() && t.conn.Can.Walks && procfs.WalksPath("/proc", r.In.Pid) {
		return false, nil
	}
	t.names.refuse(r.In.Pid, lookupOf{dir, name})
	t.cache.DropNames()         // so the thread's next rename, too, uses only names from after this moment
	t.cache.Notify(r.Ino(), -1) // see CheckRepeated
	return false, fmt.Errorf("another mount has renamed inode %d to %q: %w", a.Ino, name, fs.ErrStale)
}

// mayGetStandIn reports whether a thread looks up an inode only to change its name.
func (t *Tracker) mayGetStandIn(r *protocol.Request, a *fs.Attr) bool {
	switch {
	case a.Ino >= 1<<protocol.StandInShift:
		return false
	case !a.IsDir():
		return procfs.Renames("/proc", r.In.Pid)
	}
	// A directory may also be a part of one of the paths.
	return t.conn.Can.Stacks && procfs.ChangesNames("/proc", r.In.Pid) && !procfs.MayWalkPath("/proc", r.In.Pid) ||
		t.holdsRenameLocks(r)
}

// StandIn replies to a LOOKUP with a new inode, a stand-in, which the kernel renames or removes
// instead of the real one. No other program uses the stand-in, because the kernel looks the name up
// again before each use.
func (t *Tracker) StandIn(r *protocol.Request, a *fs.Attr, out *fuse.EntryOut) {
	t.places.gaveStandIn(t.conn.NodeOf(a.Ino), lookedUp{r.In.Pid, r.In.NodeId})
	t.names.gaveStandIn(r.In.Pid)
	t.conn.FillEntry(out, a, vfs.Validity{})
	out.NodeId = protocol.StandIn(t.standIns.Add(1), a.Ino)
}

// AfterRename is called before each reply to a RENAME. done is empty if the request has failed.
func (t *Tracker) AfterRename(r *protocol.Request, done *fs.Result) {
	t.spanning.threads.Delete(r.In.Pid)
	if !t.names.takeStandIn(r.In.Pid) {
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
	inherited map[fs.Ino]toldName // from earlier processes; they only serve to tell people a path
	threads   protocol.RecentMap[uint32, renamer]
	refused   map[uint32]lookupOf // LOOKUPs that got ESTALE, while they are the last request of their thread
}

// renamer is a thread that has met a name which another mount has changed.
type renamer struct {
	refusedAt  uint64 // the clock at its last ESTALE; it holds no name from before
	hasStandIn bool   // it has got one since its last RENAME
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

func (n *toldNames) refusedAt(thread uint32) uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	t, _ := n.threads.Get(thread)
	return t.refusedAt
}

// refuse records that a LOOKUP of a thread gets ESTALE.
func (n *toldNames) refuse(thread uint32, l lookupOf) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.threads.Put(thread, renamer{refusedAt: n.clock}) || n.refused == nil {
		n.refused = map[uint32]lookupOf{}
	}
	n.refused[thread] = lookupOf{l.dir, strings.Clone(l.name)}
}

func (n *toldNames) gaveStandIn(thread uint32) {
	n.mu.Lock()
	defer n.mu.Unlock()
	t, _ := n.threads.Get(thread)
	n.threads.Put(thread, renamer{t.refusedAt, true})
}

// takeStandIn reports whether a thread has got a stand-in since the last call.
func (n *toldNames) takeStandIn(thread uint32) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	t, _ := n.threads.Get(thread)
	if t.hasStandIn {
		n.threads.Put(thread, renamer{refusedAt: t.refusedAt})
	}
	return t.hasStandIn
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
