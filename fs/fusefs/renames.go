package fusefs

import (
	"fmt"
	"time"

	"dfs/fs"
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
func (f *front) noteName(a *fs.Attr, dir uint64, name string, own bool) *oldName {
	old, forgot := f.names.told(a, f.inoOf(dir), name, own)
	if forgot {
		f.DropNames()
	}
	return old
}

// noteOwnName records a name that a request of the kernel has given to an inode.
func (f *front) noteOwnName(a *fs.Attr, dir uint64, name string) { f.noteName(a, dir, name, true) }

// checkRenamed is called before a LOOKUP is answered with an inode. It returns ErrStale if the thread
// may be in a rename(2) that has found the same inode under a name that it has lost.
func (f *front) checkRenamed(r *request, name string, a *fs.Attr) error {
	dir := placeOf(r, name)
	if dir == 0 {
		return nil
	}
	old := f.noteName(a, dir, name, false)
	if old == nil || time.Since(old.replaced) > oldNameUse || f.isMover(r) {
		return nil
	}
	if a.IsDir() && f.places.elsewhere(f.nodeOf(a.Ino), dir) { // see front.standIn
		return nil
	}
	if !mayRename("/proc", r.in.Pid) || !f.names.retry(r.in.Pid, old, lookupOf{dir, name}) {
		return nil
	}
	f.DropNames()         // so the thread's next rename, too, uses only names from after this moment
	f.notify(r.ino(), -1) // see checkRepeated
	return fmt.Errorf("another mount has renamed inode %d to %q: %w", a.Ino, name, fs.ErrStale)
}

// checkRepeated is called first for each LOOKUP. If the kernel has only checked a cached name, it
// ignores the ESTALE of checkRenamed and repeats that LOOKUP at once, which needs ESTALE, too. If it
// resolves the path again, it first sends a GETATTR to check the permission to search the directory.
func (f *front) checkRepeated(r *request, name string) error {
	if f.names.takeRefused(r.in.Pid) == (lookupOf{r.in.NodeId, name}) && f.acl {
		return fmt.Errorf("another mount has renamed an inode to %q: %w", name, fs.ErrStale)
	}
	return nil
}
