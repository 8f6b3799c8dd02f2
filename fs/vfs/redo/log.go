// Package redo keeps the work that a mount has accepted until the cluster has it.
//
// The [Log] is a copy of the journal and of the unflushed data, in the ledger. An entry is there
// before its call returns, and until its transaction is committed. Nobody reads it as long as
// flushes succeed. If the process dies or its session ends, the entries become the backlog, and
// [Log.Deliver] commits them.
//
// Caveat: the encoding of an entry is a part of the ledger's format. DESIGN.md has the invariants.
package redo

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

// Log is the redo log of one mount. Its methods may be called from any goroutine. Under its lock,
// only the ledger is called.
//
// A nil Log keeps nothing. It is for front ends that acknowledge only what is durable.
type Log struct {
	ledger *ledger.Ledger
	isDue  atomic.Bool // see IsDue

	mu       sync.Mutex
	bases    map[fs.Ino]*base
	backlog  []*Entry // that Deliver has not taken yet
	isActive bool     // an entry was added since the last Shrink
	isShrunk bool     // and since the ledger has returned its memory

	receiptsMu    sync.Mutex // a leaf
	receipts      map[Request]*ledger.Receipt
	lastInherited Request // among receipts

	// deliveryMu is taken before mu. It guards delivery, and is held while that changes what Unsent
	// reads.
	deliveryMu sync.Mutex
	delivery   *delivery // nil: none has begun
}

// Entry is one accepted call, or the attributes that wait for the data of a file.
type Entry struct {
	Range fs.Range // of written data

	item    *ledger.Item
	bases   []*base
	steps   []Step // nil for data, which only item has
	isSaved bool   // a saved log has a copy; guarded by Log.mu
	isLost  bool   // the cluster has refused a step of it in a delivery
}

// New returns an empty log.
func New(l *ledger.Ledger) *Log {
	return &Log{ledger: l, bases: map[fs.Ino]*base{}, receipts: map[Request]*ledger.Receipt{}}
}

// Inherit makes the entries of earlier processes the backlog.
func (l *Log) Inherit(bases []*ledger.Base) error {
	for _, record := range bases {
		l.bases[record.Ino] = &base{Base: record}
	}
	for _, item := range l.ledger.Heap.Inherited(ledger.KindChange) {
		if _, err := l.adopt(item); err != nil {
			return fmt.Errorf("read the unsynced work of the mount: %w", err)
		}
	}
	for _, b := range l.bases {
		l.removeIfUnused(b)
	}
	l.inheritReceipts()
	return nil
}

// adopt adds an entry to the backlog that another process has written.
func (l *Log) adopt(item *ledger.Item) (*Entry, error) {
	steps, _, err := decode(item.Bytes())
	if err != nil {
		return nil, err
	}
	e := &Entry{item: item}
	for _, s := range steps {
		for _, ino := range s.inos() {
			l.use(e, &fs.Attr{Ino: ino})
		}
	}
	l.backlog = append(l.backlog, e)
	return e, nil
}

// inOrder returns those of some entries that are in the log, each once; mu is held.
func inOrder(entries []*Entry) []*Entry {
	entries = slices.DeleteFunc(slices.Clone(entries), func(e *Entry) bool { return e == nil || e.item == nil })
	slices.SortFunc(entries, func(a, b *Entry) int { return cmp.Compare(a.item.Number(), b.item.Number()) })
	return slices.Compact(entries)
}

// AddOps adds the operations of a call, which the mount has applied with some results. Unless the
// last one is about names, before has the earlier attributes of its inode.
func (l *Log) AddOps(request Request, ops []fs.Op, results []fs.Result, by fs.Actor, before *fs.Attr) *Entry {
	if l == nil {
		return nil
	}
	e := &Entry{steps: stepsOf(ops, results)}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, s := range e.steps {
		known := [...]*fs.Attr{before, &results[i].Attr, &results[i].Replaced, &results[i].Parent}
		for _, ino := range s.inos() {
			attr := &fs.Attr{Ino: ino, Type: fs.TypeDir} // the result of a rename lacks the old directory
			for _, a := range known {
				if a.Ino == ino {
					attr = a
					break
				}
			}
			l.use(e, attr).noteAccepted(s, attr)
		}
	}
	l.add(request, e, e.steps, by, nil)
	return e
}

// Data is bytes that were written to a file.
type Data struct {
	Off      uint64
	Bytes    []byte
	Time     fs.Time
	KillPriv bool
	IsLeased bool // false: stores to a mapping, without the exclusive lease
}

// AddData adds a copy of data. committed has the attributes of its file without unflushed changes.
func (l *Log) AddData(request Request, committed *fs.Attr, d Data) *Entry {
	e := &Entry{Range: fs.Range{From: d.Off, To: d.Off + uint64(len(d.Bytes))}}
	l.mu.Lock()
	b := l.use(e, committed)
	b.WrittenAt, b.IsLeased = d.Time, b.IsLeased || d.IsLeased
	l.mu.Unlock()
	write := &fs.Write{Ino: committed.Ino, Extents: []fs.Extent{{Off: d.Off, Len: uint64(len(d.Bytes))}}, Time: d.Time,
		KillPriv: d.KillPriv}
	l.add(request, e, []Step{{Op: write}}, fs.Actor{}, d.Bytes)
	return e
}

// AddAttr adds attributes that are committed with the data of a file; see AddData.
func (l *Log) AddAttr(request Request, committed *fs.Attr, set fs.Setattr, by fs.Actor) *Entry {
	e := &Entry{}
	l.mu.Lock()
	l.use(e, committed)
	l.mu.Unlock()
	set.Ino = committed.Ino
	l.add(request, e, []Step{{Op: &set}}, by, nil)
	return e
}

// add writes an entry, after its bases. The request's receipt counts from the same moment on.
func (l *Log) add(request Request, e *Entry, steps []Step, by fs.Actor, data []byte) {
	e.item = l.ledger.Heap.Prepare(ledger.KindChange, encode(steps, by), data)
	effect := Effect{Ino: steps[0].subject(), Replaced: steps[0].Was[1], Bytes: len(data)}
	r := l.promise(request, effect, e.item.Number(), fs.TxID{}, 0)
	e.item.Publish()
	if r != nil {
		r.Item.Store(0)
	}
}

// Touch sets the mtime that the delivery of a file's data gives to it.
func (l *Log) Touch(ino fs.Ino, t fs.Time) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if b := l.bases[ino]; b != nil {
		b.WrittenAt = t
	}
}

// Mark is called before a transaction with some entries is sent. The session must not end that
// transaction (session.Session.End) between its commit and Committed.
func Mark(id fs.TxID, entries ...*Entry) {
	for _, e := range entries {
		if e != nil {
			e.item.SetTx(id)
		}
	}
}

// Committed removes entries that the cluster has, after Observe.
func (l *Log) Committed(entries ...*Entry) {
	if l == nil || len(entries) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range entries {
		for _, s := range e.steps {
			l.followName(s)
		}
		l.remove(e)
	}
}

// Remove removes entries that are lost or replaced, the first one first. It skips nil.
func (l *Log) Remove(entries ...*Entry) {
	if l == nil || len(entries) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range entries {
		l.remove(e)
	}
}

// remove may be repeated; mu is held.
func (l *Log) remove(e *Entry) {
	if e == nil || e.item == nil {
		return
	}
	l.ledger.Heap.Remove(e.item)
	for _, b := range e.bases {
		b.users--
		l.removeIfUnused(b)
	}
	e.item, e.bases = nil, nil
}

// BeginBacklog is called when the process takes over from one that has died, and, with isLate, when a
// session has ended. IsDue is true from now on.
func (l *Log) BeginBacklog(isLate bool) {
	if l == nil {
		return
	}
	if isLate {
		l.ledger.IsLate.Store(true)
	}
	l.isDue.Store(true)
}

// IsDue reports whether Deliver has yet to succeed. Until then, work that is in no flush need not
// be durable.
func (l *Log) IsDue() bool { return l != nil && l.isDue.Load() }

// HasBacklog reports whether IsDue is true, and there are entries.
func (l *Log) HasBacklog() bool {
	if !l.IsDue() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.bases) > 0
}

// Postpone adds the entries of a flush that has ended with its session to the backlog. If it returns
// false, the work is lost.
func (l *Log) Postpone(entries ...*Entry) bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.IsDue() {
		return false
	}
	l.backlog = append(l.backlog, entries...)
	return true
}

// Shrink returns the log's memory to the kernel, if nothing has used it since the last call.
func (l *Log) Shrink() {
	l.mu.Lock()
	isIdle := !l.isActive && !l.isShrunk
	l.isShrunk, l.isActive = !l.isActive, false
	l.mu.Unlock()
	if isIdle {
		l.ledger.Shrink()
	}
}
