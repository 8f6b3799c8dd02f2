package torture

import (
	"slices"
	"strings"
)

// Late work on a path can conflict with changes that are in other histories. This file tells each
// history of those.

// touches returns a record for each append to a file, or removal of it, that late work may meet.
func (t *treeHistories) touches(records []*Record) (all []*Record) {
	for _, r := range records {
		if (r.Kind == Append || r.Kind == Unlink) && t.mayConflict(r) {
			all = append(all, &Record{Op: Op{Kind: touched, Path: r.Path}, Worker: r.Worker, Mount: r.Mount, Call: r.Call,
				Return: r.Return})
		}
	}
	return all
}

// mayLeaveOut implements namesModel.mayLeaveOut for a path. A directory stays if others have
// changed something in it. A new inode gets no name here if others have removed a directory above
// it.
func (t *treeHistories) mayLeaveOut(name string) (kinds []Kind) {
	if slices.ContainsFunc(t.rivals, func(r *Record) bool { return isBelow(r.Path, name) }) {
		kinds = append(kinds, Rmdir)
	}
	if slices.ContainsFunc(t.rivals, func(r *Record) bool { return r.Kind == Rmdir && isBelow(name, r.Path) }) {
		kinds = append(kinds, Mkdir)
		if t.mayBeOrphan(name) || t.isInCopies(name) {
			kinds = append(kinds, Create)
		}
	}
	return kinds
}

func isBelow(name, dir string) bool { return strings.HasPrefix(name, dir+"/") }

// isInCopies reports whether the copies have all that was appended to a file.
func (t *treeHistories) isInCopies(name string) bool {
	return !slices.ContainsFunc(t.content[name], func(r *Record) bool {
		isCopied := slices.ContainsFunc(t.copies, func(c Copy) bool { return slices.Contains(c.Values, r.Value) })
		return r.Kind == Append && r.Errno == 0 && !isCopied
	})
}

// mayBeOrphan implements contentModel.isOrphan: the fenced mount has removed the file itself, or
// has written to it after its removal.
func (t *treeHistories) mayBeOrphan(name string) bool {
	mayBeLate := func(r *Record) bool { return r.Mount == t.fenced && r.Call < t.to }
	return slices.ContainsFunc(t.names[name], func(removal *Record) bool {
		if removal.Kind != Unlink || removal.Errno != 0 && removal.outcomeKnown() {
			return false
		}
		return mayBeLate(removal) || slices.ContainsFunc(t.content[name], func(r *Record) bool {
			return r.Kind == Append && mayBeLate(r) && r.Return > removal.Call
		})
	})
}
