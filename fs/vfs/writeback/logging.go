package writeback

import (
	"context"
	"errors"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/redo"
	"dfs/fs/vfs/session"
)

// This file keeps the redo log equal to the unflushed changes of files; see
// ../redo/DESIGN.md. Inode.mu is held in all methods of Inode.

const (
	// entryOverhead is about what an entry takes besides its data, bytes.
	entryOverhead = 256
	// logSlack is by how many bytes the entries of a file may exceed twice its dirty data.
	logSlack = 16 << 10
)

// logged are the entries for the dirty data and the pending attributes of a file.
type logged struct {
	data     []*redo.Entry // in order; replayed over each other, they give the dirty data
	bytes    int64         // that data takes
	limit    int64         // of bytes, at which the mount looks whether it can shorten data
	isLeased bool          // some of the data was written under the exclusive lease
	attr     *redo.Entry
	attrOf   *fs.Setattr // changes.pending, when attr was added
}

func requestOf(ctx context.Context) redo.Request { return redo.Request(session.RequestOf(ctx)) }

func costOf(e *redo.Entry) int64 { return int64(e.Range.To-e.Range.From) + entryOverhead }

// committedAttr returns what the file's unflushed changes build on.
func (n *Inode) committedAttr() *fs.Attr {
	a := n.attr
	if !n.tracked { // the reply to a commit reaches the cache first
		a.Version = max(a.Version, n.w.cache.LastVersion(n.ino))
	}
	a.Ino, a.Type = n.ino, fs.TypeRegular
	return &a
}

// logWrite is called after p has become dirty.
func (n *Inode) logWrite(request redo.Request, p []byte, off uint64, removes Privileges, isLeased bool) {
	if n.w.redo == nil {
		return
	}
	l := &n.logged
	l.isLeased = isLeased || l.isLeased && len(l.data) > 0
	n.addEntry(request, p, off, removes)
	if l.bytes <= max(l.limit, logSlack) {
		return
	}
	// Programs overwrite the same bytes, or write very few at a time.
	needed := n.dirty.Bytes() + int64(len(n.dirty))*entryOverhead
	if l.bytes > 2*needed {
		n.logAnew()
	}
	l.limit = max(2*needed, l.bytes+needed/2)
}

func (n *Inode) addEntry(request redo.Request, p []byte, off uint64, removes Privileges) {
	l := &n.logged
	e := n.w.redo.AddData(request, n.committedAttr(), redo.Data{Off: off, Bytes: p, Time: n.mtime,
		KillPriv: removes&SetID != 0, IsLeased: l.isLeased})
	l.data, l.bytes = append(l.data, e), l.bytes+costOf(e)
}

// logAnew replaces the entries by one for each dirty segment.
func (n *Inode) logAnew() {
	old := n.logged.data
	n.logged.data, n.logged.bytes = nil, 0
	n.logDirty(fs.Range{To: fs.SizeMax})
	n.w.redo.Remove(old...)
}

// logDirty adds entries for the dirty data in a range.
func (n *Inode) logDirty(r fs.Range) {
	for _, s := range n.dirty.From(r.From) {
		if s.Off >= r.To {
			break
		}
		n.addEntry(0, s.Data[:min(s.End(), r.To)-s.Off], s.Off, n.removes)
		n.logged.attrOf = nil // the attributes must stay behind the data
	}
	n.logPending(0)
}

// logPending is called after each change of pending.
func (n *Inode) logPending(request redo.Request) {
	l := &n.logged
	if n.w.redo == nil || l.attrOf == n.pending && (n.pending != nil || l.attr == nil) {
		return
	}
	old := l.attr
	l.attr, l.attrOf = nil, n.pending
	if n.pending != nil {
		l.attr = n.w.redo.AddAttr(request, n.committedAttr(), *n.pending, n.rightsBy)
	}
	n.w.redo.Remove(old)
}

// logCut is called after a truncation has removed only dirty data. An entry for the truncation
// makes the replacement of the others one step.
func (n *Inode) logCut(request redo.Request, s fs.Setattr) {
	if n.w.redo != nil {
		cut := n.w.redo.AddAttr(request, n.committedAttr(), s, fs.Actor{})
		n.logAnew()
		n.w.redo.Remove(cut)
	}
}

// takeEntries returns the entries that segments need which have just left the dirty data. An entry
// that has dirty bytes, too, is among them, and these bytes get a new one.
func (n *Inode) takeEntries(taken dirty.Segments) (entries []*redo.Entry) {
	l := &n.logged
	if len(n.dirty) == 0 {
		entries, l.data, l.bytes, l.limit = l.data, nil, 0, 0
		return entries
	}
	var ranges []fs.Range
	l.data = slices.DeleteFunc(l.data, func(e *redo.Entry) bool {
		rest := taken.From(e.Range.From)
		overlaps := len(rest) > 0 && rest[0].Off < e.Range.To
		if overlaps {
			entries, ranges, l.bytes = append(entries, e), append(ranges, e.Range), l.bytes-costOf(e)
		}
		return overlaps
	})
	for _, r := range fs.JoinRanges(ranges) {
		n.logDirty(r)
	}
	return entries
}

// takeAllEntries is called when the dirty data and the pending attributes are gone.
func (n *Inode) takeAllEntries() []*redo.Entry {
	defer func() { n.logged = logged{} }()
	return append(n.logged.data, n.logged.attr)
}

// postpones reports whether the redo log delivers work that has failed with err. Otherwise it is
// lost.
func (s *shared) postpones(err error, entries ...*redo.Entry) bool {
	return (errors.Is(err, fs.ErrFenced) || err == errClosing) && s.redo.Postpone(entries...)
}
