package redo

import (
	"fmt"
	"maps"
	"slices"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/savedlog"
)

// This file moves entries to a saved log, and back into the log of another mount. See DESIGN.md,
// "Saved work".

// Save passes a copy of some entries to keep, without those that it has taken before. The mount may
// lose its locks on the files in locked before the copy is delivered. lacksData is Cluster.LacksData.
func (l *Log) Save(entries []*Entry, locked []fs.Ino, lacksData func(fs.Ino) bool, keep func(savedlog.Work) (isTaken bool)) {
	if l == nil {
		return
	}
	work, copied, checked := l.copyOf(entries, l.directoriesOf(locked), locked)
	if len(copied) == 0 {
		return
	}
	for i, b := range work.Bases {
		if !checked[b.Ino] {
			work.Bases[i].LacksData = lacksData(b.Ino)
		}
	}
	if keep(work) {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, e := range copied {
			e.isSaved = true
		}
	}
}

// copyOf also returns ledger.Base.IsChecked of each base.
func (l *Log) copyOf(entries []*Entry, dirs map[fs.Ino]bool, locked []fs.Ino) (
	work savedlog.Work, copied []*Entry, checked map[fs.Ino]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	guarded, bases := l.guardedBy(locked, dirs), map[fs.Ino]*base{}
	for _, e := range inOrder(entries) {
		if e.isSaved {
			continue
		}
		saved := savedlog.Entry{Number: e.item.Number(), Bytes: e.item.Bytes()}
		steps, _ := mustDecode(saved.Bytes)
		saved.Subject, saved.GivesName = steps[0].subject(), steps[0].givesName()
		// A flush in flight may be committed after an earlier one of its file is saved. The delivery must
		// then repeat both.
		if l.IsDue() {
			saved.Tx = e.item.Tx()
		}
		for _, b := range e.bases {
			saved.Inos, bases[b.Ino] = append(saved.Inos, b.Ino), b
		}
		work.Entries, copied = append(work.Entries, saved), append(copied, e)
	}
	checked = map[fs.Ino]bool{}
	for _, ino := range slices.Sorted(maps.Keys(bases)) {
		b := savedBase(bases[ino].Base)
		b.IsForeign, checked[ino] = b.IsForeign || guarded[ino], bases[ino].IsChecked
		work.Bases = append(work.Bases, b)
	}
	return work, copied, checked
}

func savedBase(b *ledger.Base) savedlog.Base {
	return savedlog.Base{Ino: b.Ino, Stand: b.Stand, Version: b.Version, Size: b.Size, WrittenAt: b.WrittenAt, UID: b.UID,
		GID: b.GID, Mode: b.Mode, Type: b.Type, IsNew: b.IsNew, IsUnnamed: b.IsUnnamed, IsForeign: b.IsForeign,
		IsCopy: b.IsCopy, LacksData: b.LacksData, Name: (&base{Base: b}).name()}
}

// Load makes saved work the late backlog of a new log. Before each transaction, and at its end, Deliver
// calls record with what it has done since the last call that has succeeded.
func (l *Log) Load(work savedlog.Work, record func(savedlog.Progress) error) error {
	l.BeginBacklog(true)
	l.delivery = newDelivery(l)
	l.delivery.progress = &progress{record: record, numbers: map[*Entry]uint64{}, changed: map[fs.Ino]bool{}}
	for _, s := range work.Bases {
		b := &base{Base: l.ledger.Bases.Reserve()}
		*b.Base = ledger.Base{Ino: s.Ino, Stand: s.Stand, Version: s.Version, Size: s.Size, WrittenAt: s.WrittenAt, UID: s.UID,
			GID: s.GID, Mode: s.Mode, Type: s.Type, IsNew: s.IsNew, IsUnnamed: s.IsUnnamed, IsForeign: s.IsForeign,
			IsCopy: s.IsCopy, IsChecked: true, LacksData: s.LacksData}
		b.setName(s.Name)
		l.bases[s.Ino] = b
	}
	for _, saved := range work.Entries {
		e, err := l.adopt(l.ledger.Heap.Add(ledger.KindChange, saved.Bytes, nil))
		if err != nil {
			return fmt.Errorf("read the saved work: %w", err)
		}
		Mark(saved.Tx, e)
		l.delivery.progress.numbers[e] = saved.Number
	}
	return nil
}

// progress is what the delivery of saved work has not recorded yet. The methods do nothing for nil.
type progress struct {
	record  func(savedlog.Progress) error
	numbers map[*Entry]uint64 // in the saved log
	done    []uint64
	changed map[fs.Ino]bool
}

func (p *progress) noteDone(e *Entry) {
	if p != nil {
		p.done = append(p.done, p.numbers[e])
	}
}

func (p *progress) noteChanged(ino fs.Ino) {
	if p != nil {
		p.changed[ino] = true
	}
}

// checkpoint is called before a transaction with some entries is sent. The saved work may have filled
// the local disk, so the delivery goes on after an error, and passes the same progress again.
func (d *delivery) checkpoint(tx fs.TxID, entries ...*Entry) {
	p := d.progress
	if p == nil || len(p.done)+len(p.changed)+len(entries) == 0 {
		return
	}
	news := savedlog.Progress{Done: p.done, Tx: tx}
	for _, ino := range slices.Sorted(maps.Keys(p.changed)) {
		news.Bases = append(news.Bases, savedBase(d.bases[ino]))
	}
	for _, e := range entries {
		news.Sent = append(news.Sent, p.numbers[e])
	}
	if p.record(news) == nil {
		p.done = nil
		clear(p.changed)
	}
}
