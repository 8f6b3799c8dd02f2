package writeback

import (
	"cmp"

	"dfs/fs"
	"dfs/fs/vfs/redo"
	"dfs/fs/vfs/savedlog"
)

// Entries of the redo log that the mount is about to drop go to a saved log first. Another session
// delivers that later; see ../redo/DESIGN.md, "Saved work".

// keep gives Config.Keep a copy of entries. It may block. It is called before their loss is reported.
func (s *shared) keep(cause error, entries []*redo.Entry) {
	if s.cfg.Keep == nil {
		return
	}
	s.redo.Save(entries, s.cfg.Locked(), s.losses.IsIncomplete, func(work savedlog.Work) bool {
		for i := range work.Bases {
			work.Bases[i].Layouts = s.layoutsOf(work.Bases[i].Ino, work.Bases[i].Version)
		}
		return s.cfg.Keep(work, cause)
	})
}

// layoutsOf returns all extents that a file had at a Version, or nil if the mount does not know them.
func (s *shared) layoutsOf(ino fs.Ino, version uint64) []*fs.Layout {
	if u := s.backlog.file(ino); u != nil && u.Attr.Version == version {
		return u.Layouts
	}
	if a, layouts, _ := s.cache.LastKnown(ino); a.Version == version && s.cache.Pending(ino) == nil {
		return layouts
	}
	return nil
}

// keepChanges is keep for a part that is lost. It saves the later changes of the file, too. So the
// delivery does not put old bytes over them, even if the mount commits them first.
func (p *part) keepChanges(cause error) {
	if p.isDeleted() {
		return
	}
	n := p.n
	n.mu.Lock()
	entries := append([]*redo.Entry{n.logged.attr}, n.logged.data...)
	for _, other := range n.inFlight {
		entries = append(entries, other.entries...)
	}
	n.mu.Unlock()
	n.w.keep(cause, entries)
}

// LoadSaved makes saved work the backlog of a Writer that has no session yet; see redo.Log.Load.
func (w *Writer) LoadSaved(work savedlog.Work, record func(savedlog.Progress) error) error {
	var files []Unsynced
	for _, b := range work.Bases {
		if len(b.Layouts) > 0 {
			files = append(files, Unsynced{Attr: b.Layouts[0].Attr, Layouts: b.Layouts})
		}
	}
	w.backlog.addFiles(files)
	return w.redo.Load(work, record)
}

// ReportConflict reports a conflict that the delivery of saved work has met, as if it were this mount's.
func (w *Writer) ReportConflict(ino fs.Ino, c *redo.Conflict) {
	w.reportDelivery(redo.Report{Ino: ino, Err: c})
}

// causeOf returns the cause to save refused work with, given one more refusal. A lack of room wins,
// because the mount can deliver such work by itself later.
func causeOf(earlier, refusal error) error {
	if fs.LacksRoom(refusal) {
		return refusal
	}
	return cmp.Or(earlier, refusal)
}
