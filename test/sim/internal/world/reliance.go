package world

import (
	"slices"

	"dfs/fs"
)

// effect records the names and data that a call has changed in the committed state.
type effect struct {
	names     []fs.Name
	unnamed   []fs.Ino // the inodes that have lost their last name
	writeEnds []int    // in blocks; only while there is a quota
}

// noteEffect is called for each committed operation.
func (w *world) noteEffect(op fs.Op, r *fs.Result) {
	e, k := op.Effects(), w.stamps[timeOf(op)]
	if write, ok := op.(*fs.Write); ok && k != nil && k.began.Before(w.limits.quotaUntil) {
		k.effect.writeEnds = append(k.effect.writeEnds, int(write.Extents[0].End())/int(w.blocks))
	}
	w.largest = max(w.largest, r.Attr.Used)
	w.mayHaveMoved = w.mayHaveMoved || len(e.Names) > 0
	if k == nil || len(e.Names) == 0 || k.Delivered != 0 { // a late change has preconditions instead
		return
	}
	k.effect.names = append(k.effect.names, e.Names...)
	for _, a := range []fs.Attr{r.Attr, r.Replaced} {
		if a.Ino != 0 && a.Nlink == 0 {
			k.effect.unnamed = append(k.effect.unnamed, a.Ino)
		}
	}
}

// checkReliance verifies that what is left after a loss is an earlier moment of the work: a change that
// was acknowledged on top of a lost one must be lost, too.
func (w *world) checkReliance() {
	for i, lost := range w.calls {
		gaveName := len(lost.names) > 1 || lost.linked != 0 || lost.created != 0
		if !gaveName || !lost.OK() || lost.MayBeNeedless || lost.Committed != 0 || lost.Delivered != 0 {
			continue
		}
		cause, _ := w.history.CauseAfter(lost.Mount, lost.Begin)
		if slices.ContainsFunc(w.mounts[lost.Mount-1].losses, func(l loss) bool { return lost.Begin < l.at && l.at < cause }) {
			continue // an earlier cause may have dropped the change at any time
		}
		for _, k := range w.calls[i:] {
			onTop := k.Mount == lost.Mount && k.OK() && lost.End < k.Begin && k.End < cause
			if onTop && (slices.Contains(k.effect.unnamed, lost.linked) ||
				slices.ContainsFunc(k.effect.names, func(n fs.Name) bool { return slices.Contains(lost.names, n) })) {
				w.failf("reliance: #%d was committed, although it builds on the lost #%d", k.ID, lost.ID)
			}
		}
	}
}
