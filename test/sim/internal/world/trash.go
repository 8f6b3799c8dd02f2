package world

import (
	"slices"
	"time"

	"dfs/fs"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/model"
)

const (
	expiredInTrash = "route expiry in the trash"
	purgedForSpace = "route purge for lack of space"
)

// deletion is a call that has moved a regular file to the trash.
type deletion struct {
	*call
	file fs.Ino
	at   time.Time // of its commit
}

// noteDeletion is called for each committed operation.
func (w *world) noteDeletion(op fs.Op, r *fs.Result) {
	gone := r.Replaced
	if _, ok := op.(*fs.Unlink); ok {
		gone = r.Attr
	}
	if gone.Type != fs.TypeRegular || gone.Nlink > 0 {
		return
	}
	w.orphaned[gone.Ino] = w.tick()
	if !w.plan.Has(trashOffHere) && must.Get(w.View().Trash()) != nil {
		w.deletions = append(w.deletions, deletion{w.stamps[timeOf(op)], gone.Ino, time.Now()})
	}
}

// checkPurges is called after each log entry that may delete files for good. A file may leave the trash
// only when its time is over, or space is low.
func (w *world) checkPurges() {
	keep := either(w, briefTrash, fs.TrashTimeMin, fs.TrashTimeDefault)
	w.deletions = slices.DeleteFunc(w.deletions, func(d deletion) bool {
		if _, err := w.View().Whole().Getattr(d.file.In(fs.Trash)); err == nil {
			return false
		}
		switch lateTick := cluster.TrashSlack + w.Delayed(nil, d.at.Add(-w.aftermath())); {
		case time.Since(d.at) >= keep-lateTick:
			w.Reached[expiredInTrash]++
		case d.at.Before(w.Store.LowUntil.Add(w.aftermath())):
			w.Reached[purgedForSpace]++
		default:
			w.failf("trash: inode %d, which #%d has deleted %v ago, is gone", d.file, d.ID, time.Since(d.at))
		}
		return true
	})
}

// checkTrash verifies that each file in the trash has all that was written before its deletion.
func (w *world) checkTrash(now *model.Call) {
	w.checkPurges()
	for _, d := range w.deletions {
		if w.history.IsIdle(model.Ino(d.file), model.Span{Begin: d.Begin, End: now.End}, nil) &&
			!w.excuse("change of a removed file", w.isRemovedTwice(d)) {
			im := w.image(d.file.In(fs.Trash))
			im.Ino = d.file
			w.sawCommitted(now, im)
		}
	}
}

// awaitExpiry returns when the trash is empty. The checks that follow show that the purge has taken nothing
// from the files and snapshots that share data with it.
func (w *world) awaitExpiry() {
	for began := time.Now(); ; time.Sleep(time.Second) {
		t := must.Get(w.View().Trash())
		if t == nil || t.Names == 0 {
			return
		}
		if time.Since(began) > fs.TrashTimeMin+cluster.TrashLag {
			w.failf("trash left over: %d names have not expired", t.Names)
		}
	}
}

// doze lets time pass in which files expire in the trash, and unused blobs are deleted.
func (c *caller) doze() {
	time.Sleep(time.Duration(5+c.pick(60)) * time.Second)
	c.lookup()
}
