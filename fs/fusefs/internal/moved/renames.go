package moved

import (
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
)

// rename(2) looks up the old name and then the new one. If another mount does the same rename in
// between, both lead to one inode. The kernel takes them for hard links, sends no RENAME, and returns
// 0: the rename has two winners. So a LOOKUP that finds an inode under another name than the kernel
// knows gets ESTALE. The kernel then looks up both names again, once. See DESIGN.md, "Renames".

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

// CheckRenamed is called before a LOOKUP is answered with an inode. It returns ErrStale if the thread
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
	if a.IsDir() && t.places.elsewhere(t.conn.NodeOf(a.Ino), dir) { // see front.StandIn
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
