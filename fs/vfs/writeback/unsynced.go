package writeback

import (
	"cmp"
	"maps"
	"slices"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/internal/baseline"
	"dfs/fs/vfs/journal"
)

// Unsynced is a copy of an inode whose changes the mount is about to drop.
type Unsynced struct {
	Attr fs.Attr // as programs have seen them; Version is that of the committed content

	// The content of a regular file is Data. Where that has nothing, it is the committed content
	// below the offset Committed, and zeros from there on.
	Data      dirty.Segments
	Committed uint64
	Layouts   []*fs.Layout // all extents of the committed content, or none if they are not known
	IsNew     bool         // the journal has its creation
	HasGaps   bool         // earlier writes are lost, and no program was told

	ACL       []byte // the value of fs.XattrACLAccess; empty: none
	KnowsACL  bool
	OwnCtimes []fs.Time // that the transactions in flight give to the file
	Dir       baseline.Directory

	// OnlyName says that there is no content to save. The inode is a new symlink to Target, or it
	// has got a name by a link, or by a rename from OldName.
	OnlyName        bool
	Target, OldName string
}

// journalChange is what the uncommitted operations do to one inode.
type journalChange struct {
	created, named  bool
	target, oldName string
	truncated       bool
	sizeMin         uint64 // the least size to which the file was truncated
}

// Rescue gives Config.Rescue a copy of the unsynced files. The mount keeps them, too.
func (w *Writer) Rescue(cause error) {
	w.packMu.Lock()
	defer w.packMu.Unlock()
	w.save(append(w.copyUnsynced(), w.unsyncedOf(w.redo.Unsent())...), cause)
}

// canRescueFlush reports whether Config.Rescue has got the changes of a flush, or has room for them.
func (w *Writer) canRescueFlush(fl *flush) bool {
	w.packMu.Lock()
	isRescued := fl.rescued
	w.packMu.Unlock()
	return isRescued || w.canRescue(w.budget.InUse())
}

// rescueOnce is Rescue, unless an earlier call has covered the changes of fl.
func (w *Writer) rescueOnce(fl *flush, cause error) {
	w.packMu.Lock()
	defer w.packMu.Unlock()
	if fl.rescued {
		return
	}
	w.rescue(cause)
	for _, n := range w.dirty.all() {
		for _, other := range n.flushesInFlight() {
			other.rescued = other.batch == nil // a journal flush may take more
		}
	}
}

// rescueFilesOf is rescueOnce for the files of one flush, unless they have lost data before. The
// other flushes go on.
func (w *Writer) rescueFilesOf(fl *flush, cause error) {
	w.packMu.Lock()
	defer w.packMu.Unlock()
	if fl.rescued || w.cfg.Rescue == nil {
		return
	}
	fl.rescued = true
	inos := map[fs.Ino]bool{}
	for _, p := range fl.parts {
		inos[p.n.ino] = !p.n.HasHadStores() // the mount takes no more of these, so a copy would be incomplete
	}
	if fl.batch != nil {
		for _, ino := range fl.batch.Inos {
			inos[ino] = true
		}
	}
	files := slices.DeleteFunc(w.copyUnsynced(), func(u Unsynced) bool { return !inos[u.Attr.Ino] || u.HasGaps })
	w.save(files, cause)
}

// rescue gives Config.Rescue the files that are unflushed; packMu is held.
func (w *Writer) rescue(cause error) {
	if w.cfg.Rescue != nil {
		w.save(w.copyUnsynced(), cause)
	}
}

func (w *Writer) save(files []Unsynced, cause error) {
	if w.cfg.Rescue != nil && len(files) > 0 {
		w.cfg.Rescue(files, cause)
	}
}

// copyUnsynced returns the inodes that have a name, and unflushed data or new names.
//
// Flushes may still finish meanwhile. So it reads the journal again after the inodes: if the Create
// of a file is uncommitted then, none of the file's data had left the memory when it was copied.
func (w *Writer) copyUnsynced() []Unsynced {
	inos := slices.Collect(maps.Keys(w.journal.changes()))
	for _, n := range w.dirty.all() {
		inos = append(inos, n.ino)
	}
	slices.Sort(inos)
	var copies []Unsynced
	for _, ino := range slices.Compact(inos) {
		n := w.Use(ino)
		copies = append(copies, n.copyUnsynced())
		n.Release()
	}
	changes := w.journal.changes()
	files := copies[:0]
	for _, u := range copies {
		c := changes[u.Attr.Ino]
		if c.truncated {
			u.Committed = min(u.Committed, c.sizeMin)
		}
		u.OnlyName = len(u.Data) == 0 && !(c.created && u.Attr.Type == fs.TypeRegular)
		u.Target, u.OldName, u.IsNew = c.target, c.oldName, c.created
		if u.Attr.Nlink > 0 && (!u.OnlyName || c.named && !c.created || c.target != "") {
			files = append(files, u)
		}
	}
	w.addBaselines(files, changes)
	return files
}

// copyUnsynced returns the inode without what the journal says. Data is empty if all of it is
// durable.
func (n *Inode) copyUnsynced() Unsynced {
	n.mu.Lock()
	defer n.mu.Unlock()
	c := n.changes
	a, layouts, ok := n.w.cache.LastKnown(n.ino)
	if ok && a.Version >= c.attr.Version {
		c.attr = a
	} else {
		layouts = nil
	}
	u := Unsynced{Attr: c.mergedAttr(), Committed: c.attr.Size, Layouts: layouts, HasGaps: n.w.losses.IsIncomplete(n.ino)}
	u.ACL, u.KnowsACL = n.w.cache.LastACL(n.ino)
	n.startBaseline(&u)
	if !c.hasData() {
		u.Attr.Size = u.Committed // without the bytes of a write that has not returned
		return u
	}
	add := func(segs dirty.Segments) {
		for _, s := range segs {
			u.Data.Write(s.Off, s.Data, n.w.cfg.BlobSize)
		}
	}
	for _, p := range c.inFlight {
		add(p.segs)
	}
	add(c.dirty)
	return u
}

// directoryOf returns the directory through which programs have reached an inode, or 0.
func (w *Writer) directoryOf(ino fs.Ino) fs.Ino {
	var name ledger.Name
	w.cfg.Ledger.Name(ino, &name)
	return name.Dir
}

func (q *journalFlushes) summary() (ctimes map[fs.Ino][]fs.Time, losingNames map[fs.Ino]bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	batches := q.batchesLocked()
	return journal.Ctimes(batches), journal.DirsLosingNames(batches)
}

func (q *journalFlushes) batchesLocked() (batches []*journal.Batch) {
	for _, fl := range q.flushes {
		batches = append(batches, fl.batch)
	}
	return batches
}

// changes returns the inodes that uncommitted operations create, name or truncate.
func (q *journalFlushes) changes() map[fs.Ino]journalChange {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := map[fs.Ino]journalChange{}
	name := func(ino fs.Ino, oldName string) {
		if c := all[ino]; ino != 0 {
			c.named = true
			if !c.created {
				c.oldName = cmp.Or(c.oldName, oldName)
			}
			all[ino] = c
		}
	}
	for _, fl := range q.flushes {
		for _, op := range fl.batch.Ops {
			// partial: the other operations leave nothing to save
			switch op := op.(type) {
			case *fs.Create:
				all[op.Ino] = journalChange{created: true, target: op.Target, truncated: true}
			case *fs.Link:
				name(op.Ino, "")
			case *fs.Rename:
				named := fl.batch.Named(op)
				name(named[0], op.Name)
				name(named[1], op.NewName)
			case *fs.Setattr:
				if c := all[op.Ino]; op.Set&fs.SetSize != 0 && (!c.truncated || op.Size < c.sizeMin) {
					c.truncated, c.sizeMin = true, op.Size
					all[op.Ino] = c
				}
			}
		}
	}
	return all
}
