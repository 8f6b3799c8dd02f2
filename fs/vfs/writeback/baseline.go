package writeback

import (
	"dfs/fs"
	"dfs/fs/vfs/internal/baseline"
)

// addBaselines records what the copies of files build on. With that, "dfs rescue" can tell the
// changes of others from those of this mount, even if the reply to a commit is lost.
//
// No saved file repeats a removal or a bare truncation, so their directories count as partial.
// SQLite would roll back a rescued database whose journal has lost its removal.
func (w *Writer) addBaselines(files []Unsynced, changes map[fs.Ino]journalChange) {
	ctimes, partial := w.journal.summary()
	saved := map[fs.Ino]bool{}
	for i := range files {
		saved[files[i].Attr.Ino] = !files[i].OnlyName
	}
	for ino, c := range changes {
		if c.truncated && !c.created && !saved[ino] {
			partial[w.directoryOf(ino)] = true
		}
	}
	permissions := map[fs.Ino][]baseline.Permissions{0: nil}
	for i := range files {
		u := &files[i]
		u.OwnCtimes = append(u.OwnCtimes, ctimes[u.Attr.Ino]...)
		dir := w.directoryOf(u.Attr.Ino)
		u.Dir = baseline.Directory{Ino: dir, IsNew: changes[dir].created, OwnCtimes: ctimes[dir],
			Since: max(u.Dir.Since, w.client.LastCommit()), IsPartial: u.Dir.IsPartial || partial[dir]}
		u.Dir.Permissions = w.permissionsFrom(dir, changes, permissions)
		if a, _, known := w.cache.LastKnown(dir); known && !u.Dir.IsNew {
			u.Dir.Version = a.Version
		}
	}
}

// permissionsFrom returns baseline.Directory.Permissions. It keeps its results in seen.
func (w *Writer) permissionsFrom(dir fs.Ino, changes map[fs.Ino]journalChange,
	seen map[fs.Ino][]baseline.Permissions) []baseline.Permissions {
	if list, ok := seen[dir]; ok {
		return list
	}
	seen[dir] = nil // outdated names may form a loop
	a, _, isKnown := w.cache.LastKnown(dir)
	acl, knowsACL := w.cache.LastACL(dir)
	own := baseline.Permissions{IsKnown: isKnown, UID: a.UID, GID: a.GID, Mode: a.Mode, KnowsACL: knowsACL, ACL: acl,
		Ino: dir, IsNew: changes[dir].created}
	seen[dir] = append([]baseline.Permissions{own}, w.permissionsFrom(w.directoryOf(dir), changes, seen)...)
	return seen[dir]
}

// startBaseline sets what only the inode knows; mu is held.
func (n *Inode) startBaseline(u *Unsynced) {
	u.Dir.IsPartial = n.hadStores && n.writers > 0 // the kernel may have further stores
	u.Dir.Since = u.Attr.Ctime
	if n.isDirty() {
		u.Dir.Since = fs.TimeOf(n.dirtiedAt)
	}
	for _, p := range n.inFlight {
		u.Dir.Since = min(u.Dir.Since, fs.TimeOf(p.dirtiedAt))
		u.OwnCtimes = append(u.OwnCtimes, p.mtime)
		if p.set != nil {
			u.OwnCtimes = append(u.OwnCtimes, p.set.Time)
		}
	}
}
