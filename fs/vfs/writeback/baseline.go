package writeback

import (
	"cmp"
	"slices"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/internal/rescuedir"
)

// This file records what unsynced files build on. With that, "dfs rescue" can tell the changes of
// others from those of this mount, even if a commit has succeeded and its reply is lost.

// directoryOf returns the directory through which programs have reached an inode, or 0.
func (w *Writer) directoryOf(ino fs.Ino) fs.Ino {
	var name ledger.Name
	w.cfg.Ledger.Name(ino, &name)
	return name.Dir
}

// addBaselines completes the copies of files. changes is that of the journal.
func (w *Writer) addBaselines(files []Unsynced, changes map[fs.Ino]journalChange) {
	ctimes, partial := w.journal.ctimes(), w.journal.dirsWithUnsavedNames()
	saved := map[fs.Ino]bool{}
	for i := range files {
		saved[files[i].Attr.Ino] = !files[i].OnlyName
	}
	for ino, c := range changes {
		if c.truncated && !c.created && !saved[ino] {
			partial[w.directoryOf(ino)] = true
		}
	}
	for i := range files {
		u := &files[i]
		u.OwnCtimes = append(u.OwnCtimes, ctimes[u.Attr.Ino]...)
		dir := w.directoryOf(u.Attr.Ino)
		u.Dir = rescuedir.Directory{Ino: dir, IsNew: changes[dir].created, OwnCtimes: ctimes[dir],
			Since: max(u.Dir.Since, w.client.LastCommit()), IsPartial: u.Dir.IsPartial || partial[dir]}
		if a, _, known := w.cache.LastKnown(dir); known && !u.Dir.IsNew {
			u.Dir.Version = a.Version
		}
	}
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

// ctimes returns the ctimes that inodes have after each unfinished job.
func (q *journalJobs) ctimes() map[fs.Ino][]fs.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := map[fs.Ino][]fs.Time{}
	for _, j := range q.jobs {
		last := map[fs.Ino]fs.Time{}
		for _, op := range j.batch.Ops {
			e, named := op.Effects(), j.batch.Named(op)
			for _, ino := range slices.Concat(e.Changes, named[:], []fs.Ino{e.Creates}) {
				last[ino] = cmp.Or(e.Time, timeOf(op))
			}
		}
		for ino, ctime := range last {
			all[ino] = append(all[ino], ctime)
		}
	}
	return all
}

func timeOf(op fs.Op) fs.Time {
	// partial: Effects has the time of the other operations of a journal
	switch op := op.(type) {
	case *fs.Create:
		return op.Time
	case *fs.Link:
		return op.Time
	case *fs.Rename:
		return op.Time
	case *fs.Unlink:
		return op.Time
	case *fs.Rmdir:
		return op.Time
	case *fs.Setxattr:
		return op.Time
	case *fs.Removexattr:
		return op.Time
	}
	return 0
}

// dirsWithUnsavedNames returns the directories in which the journal removes or renames a name that
// it has not created. No saved file repeats that. SQLite would roll back a rescued database whose
// journal has lost its removal.
func (q *journalJobs) dirsWithUnsavedNames() map[fs.Ino]bool {
	dirs, created := map[fs.Ino]bool{}, map[fs.Name]bool{}
	for _, j := range q.all() {
		for _, op := range q.opsOf(j) {
			e := op.Effects()
			isOwn := e.NewNames || len(e.Names) > 0 && created[e.Names[0]]
			for _, name := range e.Names {
				created[name] = isOwn
				dirs[name.Dir] = dirs[name.Dir] || !isOwn
			}
		}
	}
	return dirs
}
