package world

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"dfs/test/sim/internal/model"
)

// This file checks who is told of a loss.

func (k *call) isFsync() bool { return strings.HasPrefix(k.text, "fsync") }

// checkTold looks at the calls that follow a change which is certainly lost.
func (w *world) checkTold() {
	for i, lost := range w.calls {
		isWrite := lost.step == "write" && lost.handle != nil
		ofDirectory := (lost.step == "setattr" || lost.step == "setfacl") && w.history.Kinds[model.Ino(lost.ino)] == model.Directory
		if !lost.changes || !lost.OK() || lost.Committed != 0 || !isWrite && !ofDirectory && lost.created+lost.linked == 0 {
			continue
		}
		if lost.Delivered != 0 && !isWrite { // a write may be in a conflict copy
			continue
		}
		later := slices.DeleteFunc(slices.Clone(w.calls[i+1:]),
			func(k *call) bool { return k.by == nil || k.Mount != lost.Mount })
		known := momentOfLoss(lost, later)
		if isWrite && w.isSuperseded(lost, known) {
			continue
		}
		if isWrite {
			w.checkLaterFsync(lost, known, later)
		}
		if w.plan.Has(closeSync) {
			w.checkCloseSync(lost, later)
		}
	}
}

// momentOfLoss returns from when on the mount must know that a change is lost: it has a new session, or
// has flushed everything.
func momentOfLoss(lost *call, later []*call) model.Moment {
	for _, k := range later {
		switch {
		case k.Begin < lost.End:
		case k.session > lost.lastSession:
			return k.Begin
		case k.text == "sync" && k.OK():
			return k.End
		}
	}
	return math.MaxInt
}

// isSuperseded reports whether a write may have been flushed with the time of another call, or dropped on purpose.
func (w *world) isSuperseded(write *call, before model.Moment) bool {
	return w.plan.Has(trashOffHere) || w.history.Kinds[model.Ino(write.ino)] == model.Temporary ||
		!slices.ContainsFunc(write.by.losses,
			func(l loss) bool { return l.ino == write.ino && write.Begin < l.at && l.at < before }) ||
		slices.ContainsFunc(w.calls, func(k *call) bool {
			return k != write && k.Mount == write.Mount && k.changes && k.ino == write.ino && k.End > write.Begin &&
				k.Begin < before
		})
}

// checkLaterFsync verifies that older descriptors, renames and closes leave the error for a descriptor that is
// opened after the loss.
func (w *world) checkLaterFsync(lost *call, known model.Moment, later []*call) {
	for _, k := range later {
		h := cmp.Or(k.source, k.handle)
		if h == nil || h.Ino() != lost.ino || w.calls[h.id-1].End < lost.Begin || strings.HasPrefix(k.text, "close") {
			continue
		}
		if k.reports && !k.OK() {
			return
		}
		if k.Begin >= known && k.isFsync() &&
			!slices.ContainsFunc(later, func(o *call) bool { return o.Overlaps(k.Span) && o.reports && !o.OK() }) {
			w.failf("silent loss: #%d has succeeded, although no descriptor that was opened after the lost #%d has failed",
				k.ID, lost.ID)
		}
	}
}

func (w *world) checkCloseSync(lost *call, later []*call) {
	if lost.linked != 0 || w.history.Kinds[model.Ino(cmp.Or(lost.created, lost.ino))] == model.Directory {
		w.failf("close_sync: #%d has succeeded, but is lost", lost.ID)
	}
	for _, k := range later {
		switch h := cmp.Or(k.source, k.handle); {
		case h == nil || h != lost.handle && h.id != uint64(lost.ID):
		case !k.OK():
			return
		case strings.HasPrefix(k.text, "close"):
			w.failf("close_sync: #%d has succeeded, but #%d is lost", k.ID, lost.ID)
		}
	}
}
