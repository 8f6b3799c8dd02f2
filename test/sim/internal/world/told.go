package world

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"dfs/fs/vfs"
	"dfs/test/sim/internal/model"
)

// This file checks who is told of a loss. With the feature "jobs", each caller is a job of its own.

const jobTold = "fault job told"

// All changes of a job fail for jobFailsFor from the first report. The mount may round that up by
// jobRounding.
const (
	jobFailsFor = 10 * time.Second
	jobRounding = 20 * time.Millisecond
)

func (k *call) isFsync() bool  { return strings.HasPrefix(k.text, "fsync") }
func (k *call) tellsJob() bool { return errors.Is(k.err, vfs.ErrJobLost) }

// checkJobError fails the run unless the caller may have lost a change, and k is its first fsync
// since, or a change within jobFailsFor of the first report.
func (c *caller) checkJobError(k *call) {
	c.Reached[jobTold]++
	own := slices.DeleteFunc(slices.Clone(c.calls), func(o *call) bool { return o.by != c })
	var told model.Moment // losses before it cannot explain k
	for i, o := range own[:slices.Index(own, k)] {
		isOver := k.began.Sub(own[i+1].began) > jobFailsFor+jobRounding // o had ended when the next call began
		if o.tellsJob() && (k.isFsync() && o.isFsync() || !k.isFsync() && isOver) {
			told = o.Begin
		}
	}
	for _, l := range slices.Concat(c.losses, c.crashes) {
		if l.at > told && slices.ContainsFunc(own, func(o *call) bool {
			return o.changes && o.Begin < l.at && o.End > l.synced && (o.ino == 0 || l.ino == 0 || o.ino == l.ino)
		}) {
			return
		}
	}
	c.failf("false loss: #%d was told of a loss, but %s had no unsynced changes, or was told long ago", k.ID, c.name)
}

// checkTold looks at the calls that follow a change which is certainly lost.
func (w *world) checkTold() {
	for i, lost := range w.calls {
		isWrite := lost.step == "write" && lost.handle != nil
		ofDirectory := (lost.step == "setattr" || lost.step == "setfacl") && w.history.Kinds[model.Ino(lost.ino)] == model.Directory
		if !lost.changes || !lost.OK() || lost.Committed != 0 || !isWrite && !ofDirectory && lost.created+lost.linked == 0 {
			continue
		}
		later := slices.DeleteFunc(slices.Clone(w.calls[i+1:]),
			func(k *call) bool { return k.by == nil || k.Mount != lost.Mount })
		known := momentOfLoss(lost, later)
		if isWrite && w.isSuperseded(lost, known) {
			continue
		}
		if w.plan.Has(jobs) {
			w.checkJobTold(lost, known, later)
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

// checkJobTold verifies that no change of a job succeeds until jobFailsFor after the first report
// of its loss, and that its next fsync fails.
func (w *world) checkJobTold(lost *call, known model.Moment, later []*call) {
	own := slices.DeleteFunc(slices.Clone(later), func(k *call) bool { return k.by != lost.by })
	var first *call // that may have reported the loss
	fsyncFailed := false
	for i, k := range own {
		switch {
		case k.ino != 0 && k.ino == w.mappedFile: // a store has no job
		case k.err == errDied || k.tellsJob():
			first, fsyncFailed = cmp.Or(first, k), fsyncFailed || k.isFsync()
		case k.Begin < known || !k.OK():
		case k.isFsync() && !fsyncFailed:
			w.failf("job: #%d has succeeded, although its job has lost #%d and no fsync has failed", k.ID, lost.ID)
		case k.changes && first == nil:
			w.failf("job: #%d has succeeded, although its job has lost #%d and was not told", k.ID, lost.ID)
		case k.changes && i+1 < len(own) && own[i+1].began.Sub(first.began) < jobFailsFor:
			w.failf("job: #%d has succeeded too soon after #%d has reported the loss of #%d", k.ID, first.ID, lost.ID)
		}
	}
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
