package world

import (
	"dfs/fs"
	"dfs/test/sim/internal/model"
)

var (
	setsCtime  = model.Touch{model.Changed: model.Must}
	setsBoth   = model.Touch{model.Modified: model.Must, model.Changed: model.Must}
	maySetBoth = model.Touch{model.Modified: model.May, model.Changed: model.May}
	maySetAll  = model.Touch{model.May, model.May, model.May}
)

// touches says which times POSIX lets a change of one inode set, by its verb.
var touches = map[string]model.Touch{
	"write": setsBoth, "append": setsBoth, "truncate": setsBoth, "open": setsBoth, "utimes": setsBoth, "replace": setsBoth,
	"chmod": setsCtime, "chown": setsCtime, "setfacl": setsCtime, "chattr": setsCtime, "setxattr": setsCtime, "setcap": setsCtime,
	"removexattr": {model.Changed: model.May}, "copy": maySetBoth, "fallocate": maySetBoth, // they may find nothing to do
}

// noteTouch is called at the end of each change.
func (w *world) noteTouch(k *call) {
	if k.ino != 0 {
		w.touch(k, touches[k.verb()], k.ino)
	} else {
		w.history.Touch(&k.Call, 0, maySetAll)
	}
}

func (w *world) touch(k *call, sets model.Touch, inodes ...fs.Ino) {
	for _, ino := range inodes {
		if ino != 0 {
			w.history.Touch(&k.Call, model.Ino(ino), sets)
		}
	}
}

// noteTouched learns from a committed operation which inodes a call on names has met.
func (w *world) noteTouched(k *call, op fs.Op, r *fs.Result) {
	// partial: the other operations change one inode
	switch op := op.(type) {
	case *fs.Create:
		w.touch(k, maySetAll, op.Ino)
		w.touch(k, setsBoth, op.Parent)
	case *fs.Link, *fs.Unlink, *fs.Rmdir, *fs.RemoveTree, *fs.Rename:
		if rename, ok := op.(*fs.Rename); ok && isOntoItself(rename, r) {
			w.touch(k, model.Touch{model.Changed: model.May}, r.Attr.Ino)
			return
		}
		w.touch(k, setsCtime, r.Attr.Ino, r.Replaced.Ino)
		for _, n := range op.Effects().Names {
			w.touch(k, setsBoth, n.Dir)
		}
	default:
		if k.source != nil || k.guards != nil || k.applied != nil {
			w.touch(k, maySetBoth, op.Effects().Changes...)
		}
	}
}

// notePruned looks for files that have lost one of several names to the removal of a tree. They get its
// time as their ctime, perhaps after that call has returned.
func (w *world) notePruned() {
	for _, ino := range w.linked {
		a, _ := w.View().Getattr(ino) // a deleted file has no ctime
		if k := w.stamps[a.Ctime]; k != nil && k.step == "remove-tree" {
			maySet := model.Touch{model.Changed: model.May}
			w.touch(k, maySet, a.Ino)
			w.history.Touch(w.observer("may have pruned a hard link"), model.Ino(a.Ino), maySet)
		}
	}
}

// isOntoItself reports whether both names of a committed rename were those of one file.
func isOntoItself(op *fs.Rename, r *fs.Result) bool {
	return op.Parent == op.NewParent && op.Name == op.NewName || r.Parent.Ctime != op.Time && r.Attr.Ctime != op.Time
}

// sawTimes tells the model which calls the times of an inode come from.
func (w *world) sawTimes(k *model.Call, a fs.Attr) {
	if a.Nlink == 0 || a.Ino == w.mappedFile || w.standIns[a.Ino] { // the kernel decides when stores are written
		return
	}
	var times model.Times
	for clock, t := range [...]fs.Time{model.Modified: a.Mtime, model.Changed: a.Ctime, model.Born: a.Btime} {
		times[clock].Time = int64(t)
		isChosen := model.Clock(clock) == model.Modified && (mtimeOf(a) != 0 || w.isCloned(a)) || a.Ino == fs.RootIno && t == 1
		if by := w.stamps[t]; by != nil && !isChosen {
			times[clock].By = &by.Call
		} else if !isChosen {
			w.failf("times: #%d has seen a %v of inode %d that no call has set", k.ID, model.Clock(clock), a.Ino)
		}
	}
	w.history.SeeTimes(k, model.Ino(a.Ino), times)
}

// isCloned reports whether an inode still has the mtime of its original.
func (w *world) isCloned(a fs.Attr) bool {
	maker := w.stamps[a.Btime]
	return maker != nil && maker.step == "clone-tree" && a.Mtime < a.Btime
}

// setterOf returns the number of the call that a time comes from, or 0.
func (w *world) setterOf(t fs.Time) int {
	if k := w.stamps[t]; k != nil {
		return k.ID
	}
	return 0
}
