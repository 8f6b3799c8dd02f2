package model

import (
	"fmt"
	"iter"
	"slices"
)

type nameEvent struct {
	*Call
	op     func(*Tree)
	dirs   []Ino // that the call changes
	linked Ino   // the file to which it adds a name, or 0
}

// isLost reports whether a change was acknowledged and never committed.
func (e nameEvent) isLost() bool { return len(e.dirs) > 0 && e.OK() && e.arrival() == 0 }

// Names adds a call that reads names, or changes names in some directories.
func (h *History) Names(c *Call, op func(*Tree), changed ...Ino) {
	h.names = append(h.names, nameEvent{Call: c, op: op, dirs: changed})
}

// Link is Names for a new hard link, which changes the file, too.
func (h *History) Link(c *Call, op func(*Tree), dir, file Ino) {
	h.names = append(h.names, nameEvent{c, op, []Ino{dir}, file})
}

func (h *History) nameEvents() (events []event[Tree]) {
	leftOut := map[doomed]bool{} // a later change in the same loss may build on one that was left out
	for _, e := range h.names {
		onlyReads := len(e.dirs) == 0 || e.Refusal != 0 || e.IsVoid
		if e.Refusal == Other || e.Unknown && len(e.dirs) == 0 || onlyReads && h.mayMiss(e.Call, 0) {
			continue
		}
		besideHidden := func(ino Ino) bool { return h.isLostBesideHidden(e.Call, ino) }
		if e.Committed == 0 && (slices.ContainsFunc(e.dirs, besideHidden) || e.linked != 0 && besideHidden(e.linked)) {
			leftOut[h.doomOf(e)] = true
			continue
		}
		if e.Committed == 0 && leftOut[h.doomOf(e)] && h.mayMiss(e.Call, 0) {
			continue
		}
		if h.Rest != 0 && e.Begin > h.Rest {
			e.Call = new(*e.Call)
			e.Mount = 0
		}
		var d *doomed
		if len(e.dirs) > 0 && e.Refusal == 0 && e.Committed == 0 {
			d = &doomed{e.Mount, h.lostFrom(e)}
		}
		events = append(events, newEvent(e.effective(), e.Call, func(t Tree) iter.Seq[Tree] { return e.outcomes(t, d) }))
	}
	return events
}

// outcomes applies a call to t, and to t without more and more of the mount's lost changes.
func (e nameEvent) outcomes(t Tree, d *doomed) iter.Seq[Tree] {
	return func(yield func(Tree) bool) {
		if e.Unknown && d != nil && !yield(t) {
			return
		}
		for {
			after := Tree{kinds: t.kinds, entries: t.entries, mount: e.Mount, doomed: d}
			e.op(&after)
			if e.Refusal&(after.must|after.may) != 0 {
				yield(t)
				return
			}
			if e.Refusal == 0 && after.must == 0 && !after.wrong && (!yield(after) || len(e.dirs) == 0) {
				return
			}
			i := slices.IndexFunc(t.entries, func(x entry) bool {
				return x.doomed != nil && x.doomed.mount == e.Mount && x.doomed.from <= e.End
			})
			if i < 0 {
				return
			}
			gone := t.entries[i].doomed
			t.entries = slices.DeleteFunc(slices.Clone(t.entries), func(x entry) bool { return x.doomed == gone })
		}
	}
}

// doomOf returns the mount of a call, and the first fault that could lose its changes.
func (h *History) doomOf(e nameEvent) doomed {
	from, _ := h.CauseAfter(e.Mount, e.Begin)
	return doomed{e.Mount, from}
}

// lostFrom returns the first moment at which the mount can have dropped the changes of a call.
func (h *History) lostFrom(e nameEvent) Moment {
	from, _ := h.CauseAfter(e.Mount, e.Begin)
	if report, ok := h.reportOf(e); ok {
		return min(from, report)
	}
	return from
}

// reportOf returns when the mount first reported a loss that can be that of a call.
func (h *History) reportOf(e nameEvent) (at Moment, ok bool) {
	for _, l := range h.Losses {
		if l.Mount == e.Mount && l.End > e.Begin && (slices.Contains(e.dirs, l.Ino) || !h.Stored[e.dirs[0]]) {
			return l.End, true
		}
	}
	return 0, false
}

// checkJournals compares the results of the calls that change names with what the log has applied.
func (h *History) checkJournals() error {
	changes := slices.DeleteFunc(slices.Clone(h.names), func(e nameEvent) bool { return len(e.dirs) == 0 })
	for _, e := range changes {
		if e.Refusal != 0 && e.arrival() != 0 {
			return fmt.Errorf("refusal: #%d has failed, and yet it was committed", e.ID)
		}
		if e.isLost() && e.MayBeNeedless {
			continue
		}
		if _, reported := h.reportOf(e); e.isLost() && !reported {
			return fmt.Errorf("silent loss: #%d was never committed, and its mount has reported nothing", e.ID)
		}
		if !e.OK() {
			continue
		}
		if err := h.checkSynced(e); err != nil {
			return err
		}
		for _, later := range changes {
			if later.Mount == e.Mount && e.Mount != 0 && later.Begin > e.End && later.arrival() != 0 &&
				(later.arrival() < e.arrival() || e.isLost() && later.arrival() < h.lostFrom(e)) {
				return fmt.Errorf("order: #%d was committed without the earlier #%d", later.ID, e.ID)
			}
		}
	}
	return nil
}

// checkSynced verifies that the syncs after a change of names have committed it, unless one has failed.
func (h *History) checkSynced(e nameEvent) error {
	for _, s := range h.syncs {
		covers := s.Mount == e.Mount && s.Begin > e.End && (s.ino == 0 || slices.Contains(e.dirs, s.ino))
		if !covers || !s.OK() || e.arrival() != 0 && e.arrival() < s.End {
			continue
		}
		if !slices.ContainsFunc(h.syncs, func(o syncCall) bool {
			return o.Mount == e.Mount && o.ino == s.ino && !o.OK() && o.Overlaps(Span{e.Begin, s.End})
		}) {
			return fmt.Errorf("durability: #%d has succeeded, but #%d was not committed", s.ID, e.ID)
		}
	}
	return nil
}
