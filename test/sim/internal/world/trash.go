package world

import (
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/sim/internal/model"
)

// deletion is a call that has moved a regular file to the trash.
type deletion struct {
	*call
	file fs.Ino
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
	if !w.plan.Has(trashOffHere) && must.Get(w.View().Trash()) != nil {
		w.deletions = append(w.deletions, deletion{w.stamps[timeOf(op)], gone.Ino})
	}
}

// checkTrash verifies that the trash has each deleted file, with all that was written before its deletion.
func (w *world) checkTrash(now *model.Call) {
	for _, d := range w.deletions {
		im := w.image(d.file.In(fs.Trash))
		if im == nil && w.Store.TightUntil.IsZero() {
			w.failf("trash: inode %d, which #%d has deleted, is gone", d.file, d.ID)
		}
		if im != nil && w.history.IsIdle(model.Ino(d.file), model.Span{Begin: d.Begin, End: now.End}, nil) {
			im.Ino = d.file
			w.sawCommitted(now, im)
		}
	}
}
