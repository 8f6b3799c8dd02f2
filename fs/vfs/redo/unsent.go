package redo

import (
	"maps"
	"slices"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/dirty"
)

// File is an inode with changes that the cluster does not have.
type File struct {
	Attr fs.Attr // with these changes; Version is that of the committed content
	// The content is Data. Where that has nothing, it is the committed content below the offset
	// Committed, and zeros from there on.
	Data      dirty.Segments
	Committed uint64
	IsNew     bool
}

// Unsent returns the inodes that the backlog changes. It may be called during Deliver.
func (l *Log) Unsent() []File {
	if !l.IsDue() {
		return nil
	}
	l.deliveryMu.Lock()
	defer l.deliveryMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	view := newDelivery(l)
	if d := l.delivery; d != nil {
		view.bases, view.rest = maps.Clone(d.bases), slices.Concat(d.lost, d.rest)
	}
	view.addAll(l.backlog)
	return view.filesOf(view.rest)
}

// Drop removes the backlog. It first passes the entries to save. Deliver must not be running.
func (l *Log) Drop(save func([]*Entry)) {
	for isEnded := false; !isEnded; isEnded = l.endBacklog() {
		l.mu.Lock()
		entries := l.backlog
		l.backlog = nil
		l.mu.Unlock()
		if d := l.delivery; d != nil {
			entries = slices.Concat(entries, entriesOf(d.lost), entriesOf(d.rest))
		}
		save(entries)
		l.Remove(entries...)
	}
	l.ledger.Deliveries.Store(0)
}

// MayRead reports whether the backlog may be read once more after ErrFatal. That may be fatal, too.
func (l *Log) MayRead() bool { return l.ledger.Deliveries.Load() <= DeathsMax+1 }

// Inodes returns the inodes that have entries.
func (l *Log) Inodes() []fs.Ino {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Sorted(maps.Keys(l.bases))
}

// filesOf returns the inodes that some steps change.
func (d *delivery) filesOf(steps []*step) (list []File) {
	files := map[fs.Ino]*File{}
	for _, s := range steps {
		for _, ino := range s.inos() {
			if files[ino] == nil {
				files[ino] = fileOf(d.bases[ino])
			}
		}
		files[s.subject()].apply(s.Op)
	}
	for _, ino := range slices.Sorted(maps.Keys(files)) {
		list = append(list, *files[ino])
	}
	return list
}

func fileOf(b *ledger.Base) *File {
	f := &File{Committed: b.Size, IsNew: b.IsNew, Attr: fs.Attr{Ino: b.Ino, Type: b.Type, Mode: b.Mode, UID: b.UID, GID: b.GID,
		Size: b.Size, Version: b.Version}}
	if !b.IsUnnamed {
		f.Attr.Nlink = 1
	}
	return f
}

func (f *File) apply(op fs.Op) {
	a := &f.Attr
	// partial: the other operations leave nothing to save
	switch op := op.(type) {
	case *fs.Create:
		a.Mtime = op.Time
	case *fs.Write:
		f.Data.Write(op.Extents[0].Off, op.Extents[0].Data, fs.BlobMax)
		a.Size, a.Mtime = max(a.Size, f.Data.End()), op.Time
		if op.KillPriv {
			a.KillPriv()
		}
	case *fs.Allocate:
		if !op.KeepSize && op.Mode != fs.AllocatePunch {
			a.Size = max(a.Size, op.Off+op.Len)
		}
	case *fs.Setattr:
		op.Apply(a)
		if op.Set&fs.SetSize != 0 {
			f.Data.Cut(op.Size)
			a.Size, f.Committed = op.Size, min(f.Committed, op.Size)
		}
	}
}

// Bytes returns about how much data the running delivery has not committed.
func (l *Log) Bytes() (bytes int64) {
	l.deliveryMu.Lock()
	defer l.deliveryMu.Unlock()
	if d := l.delivery; d != nil {
		for _, s := range slices.Concat(d.rest, d.lost) {
			bytes += int64(s.bytes)
		}
	}
	return bytes
}
