package model

import (
	"iter"
	"slices"
)

// reader is a kind of call that reports losses.
type reader int

const (
	byFsync reader = iota
	bySync
	byNaming // rename and link, which report only lost data
	readers
)

type fileEvent struct {
	*Call
	op   func(*File)
	role role
}

type role uint8

const (
	sees       role = iota
	seesIfIdle      // counts only if no change runs meanwhile
	rescues         // sees the file before the loss
	changes
	syncs // this role and the next do not make other mounts flush
	names
)

// syncCall is an fsync of an inode or, with ino 0, a sync of the mount.
type syncCall struct {
	*Call
	ino Ino
}

func (h *History) add(ino Ino, e fileEvent) { h.files[ino] = append(h.files[ino], e) }

// See adds a call that has read a file or its attributes, unless it has failed.
func (h *History) See(c *Call, ino Ino, op func(*File)) {
	if c.OK() {
		h.add(ino, fileEvent{c, op, sees})
	}
}

// SeeCommitted is See for the committed state after a call that flushes. That state need not have
// changes that ran during the call, so it counts only if there were none.
func (h *History) SeeCommitted(c *Call, ino Ino, op func(*File)) {
	if c.OK() {
		h.add(ino, fileEvent{c, op, seesIfIdle})
	}
}

// Rescue adds a copy that a mount has saved of a file before it dropped the unsynced changes. It counts
// only if no call changed the file meanwhile.
func (h *History) Rescue(c *Call, ino Ino, op func(*File)) {
	if !h.isChanged(ino, c.Span, func(o *Call) bool { return o.Mount == c.Mount }) {
		h.add(ino, fileEvent{c, op, rescues})
	}
}

// Change adds a call that changes a file, unless it was refused.
func (h *History) Change(c *Call, ino Ino, op func(*File)) {
	if c.Refusal == 0 {
		h.add(ino, fileEvent{c, op, changes})
	}
}

// IsIdle reports whether nothing has changed a file during a span, apart from one call.
func (h *History) IsIdle(ino Ino, during Span, except *Call) bool {
	return !h.isChanged(ino, during, func(c *Call) bool { return c != except }) &&
		!slices.ContainsFunc(slices.Concat(h.Losses, h.Hidden, h.Late), func(l Loss) bool {
			return l.Ino == ino && l.Overlaps(during)
		})
}

func (h *History) isChanged(ino Ino, during Span, by func(*Call) bool) bool {
	return slices.ContainsFunc(h.files[ino], func(e fileEvent) bool {
		return e.role == changes && by(e.Call) && e.effective().Overlaps(during)
	})
}

// Fsync adds an fsync(2), which has succeeded or failed.
func (h *History) Fsync(c *Call, ino Ino) {
	h.syncs = append(h.syncs, syncCall{c, ino})
	h.add(ino, fileEvent{c, func(f *File) { f.sync(c, fields, byFsync, byNaming) }, syncs})
}

// Sync adds a syncfs(2) that has succeeded or has reported a loss.
func (h *History) Sync(c *Call) { h.syncs = append(h.syncs, syncCall{c, 0}) }

// Naming adds a rename or link of a file. If it is committed, so is the data written before it.
func (h *History) Naming(c *Call, ino Ino) {
	h.add(ino, fileEvent{c, func(f *File) {
		if c.OK() && c.Committed != 0 || c.mayHaveReported() {
			f.sync(c, Size+1, byNaming, byFsync)
		}
	}, names})
}

// sync makes the first fields durable if the call has succeeded. If it has failed, it has reported all
// losses to its own kind of reader, and to one other kind.
func (f *File) sync(c *Call, first Field, own, other reader) {
	mount := uint8(1) << c.Mount
	if !c.OK() {
		f.untold[own] &^= mount
		f.untold[other] &^= mount
		return
	}
	f.wrong = f.untold[own]&mount != 0
	if f.writer == c.Mount {
		clear(f.earlier[:first])
	}
}

// lose lets the fields from one on have any value that they have had since they were last durable.
func (f File) lose(from Field, reported Moment, tell ...reader) File {
	f.reported = max(f.reported, reported)
	for i := from; i < fields; i++ {
		f.values[i] |= f.earlier[i]
	}
	for _, r := range tell {
		f.untold[r] |= 1 << f.writer
	}
	return f
}

// fileLoss is a loss that can explain missing attributes, and perhaps missing data.
type fileLoss struct {
	Loss
	ofData bool
}

// isTold returns false if a reader has succeeded after a loss although no call had reported it. File.untold
// does the same for calls that begin before the mount knows of the loss.
func (h *History) isTold(l Loss, r reader) bool {
	events := h.files[l.Ino]
	return !slices.ContainsFunc(events, func(e fileEvent) bool {
		succeeded := e.role == syncs && r == byFsync || e.role == names && r == byNaming && e.Committed != 0
		return succeeded && e.OK() && e.Mount == l.Mount && e.Begin > l.End && !slices.ContainsFunc(events, func(o fileEvent) bool {
			return o.role >= syncs && o.Mount == l.Mount && o.mayHaveReported() && o.Overlaps(Span{l.Begin, e.End})
		})
	})
}

// isToldToSync returns false if a sync of the mount has succeeded after a loss that no sync had reported.
func (h *History) isToldToSync(l Loss) bool {
	return !slices.ContainsFunc(h.syncs, func(s syncCall) bool {
		return s.ino == 0 && s.Mount == l.Mount && s.OK() && s.Begin > l.End &&
			!slices.ContainsFunc(h.syncs, func(o syncCall) bool {
				return o.ino == 0 && o.Mount == l.Mount && !o.OK() && o.Overlaps(Span{l.Begin, s.End})
			})
	})
}

// mayHaveReported reports whether a call has failed with an error that can be about a loss.
func (c *Call) mayHaveReported() bool { return c.Unknown || c.Refusal == Other }

func (h *History) fileEvents(ino Ino) (events []event[File]) {
	var losses []fileLoss
	for _, l := range h.Losses {
		if l.Ino == ino && h.isTold(l, byFsync) && h.isToldToSync(l) {
			losses = append(losses, fileLoss{l, h.isTold(l, byNaming)})
		}
	}
	list := slices.Clone(h.files[ino])
	for _, s := range h.syncs {
		if s.ino == 0 && len(losses) > 0 {
			list = append(list, fileEvent{s.Call, func(f *File) { f.sync(s.Call, fields, bySync, bySync) }, syncs})
		}
	}
	for _, e := range list {
		if e.role < changes && h.mayMissChanges(e.Call, ino) || e.role == changes && h.isLostBesideHidden(e.Call, ino) {
			continue
		}
		if e.role == changes && h.isLostBeside(h.Late, e.Call, ino) { // the late work of the other mount may have won
			e.Call = new(*e.Call)
			e.Unknown = true
		}
		if e.role != seesIfIdle || h.IsIdle(ino, e.Span, nil) {
			next := newEvent(e.effective(), e.Call, func(f File) iter.Seq[File] { return e.outcomes(f, losses) })
			if e.role == rescues { // other mounts may make hundreds of calls until the file is saved
				next.likely = e.Begin
			}
			events = append(events, next)
		}
	}
	return events
}

// outcomes applies a call to f, and to what a reported loss may have left of f.
func (e fileEvent) outcomes(f File, losses []fileLoss) iter.Seq[File] {
	return func(yield func(File) bool) {
		try := func(f File) bool {
			after := e.apply(f)
			return after.wrong || yield(after)
		}
		attributes, data, reported := false, false, Moment(0)
		for _, l := range losses {
			if l.Mount == f.writer && l.Overlaps(Span{f.now, e.effective().End}) && (e.role != rescues || l.End < e.Begin) {
				attributes, data, reported = true, data || l.ofData, max(reported, l.End)
			}
		}
		// The loss comes first because it allows more values. Otherwise a late read would make the search go far back.
		if data && !try(f.lose(0, reported, byFsync, bySync, byNaming)) ||
			attributes && !try(f.lose(Mtime, reported, byFsync, bySync)) {
			return
		}
		if try(f) && e.Unknown && e.role == changes {
			yield(f)
		}
	}
}

func (e fileEvent) apply(f File) File {
	if f.now = max(f.now, e.Begin); e.Begin > f.reported {
		f.untold, f.reported = [readers]uint8{}, 0
	}
	if e.role < syncs && f.writer != e.Mount { // what another mount sees is durable
		f.earlier, f.writer = [fields]Values{}, 0
	}
	before := f
	if e.op(&f); e.role != changes {
		return f
	}
	if f.writer = e.Mount; e.Unknown { // any part of the change may be missing
		for i, v := range before.values {
			f.values[i] |= v
		}
		if f.values[Size] != before.values[Size] {
			f.values[Size] |= f.earlier[Size]
		}
	}
	return f
}
