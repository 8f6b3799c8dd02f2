package importing

import (
	"context"
	"slices"
	"sync"

	"dfs/fs"
	"dfs/fs/treecopy"
	"dfs/fs/vfs"
)

// links checks that two names lead to one file in the target exactly if they do in the source.
type links struct {
	*report
	to     *vfs.FS
	copies map[fs.Ino][]linkedCopy // of the files with several names, by their number in the source; only for the walk

	mu    sync.Mutex
	taken map[fs.Ino]bool // the target's files with several names that were compared
}

type linkedCopy struct {
	ino  fs.Ino
	dirs []fs.Ino // that lead to its first name
}

// isNew reports whether ino is a copy that no earlier name of the file has. dirs lead to the entry.
func (l *links) isNew(ctx context.Context, e *treecopy.Entry, ino fs.Ino, dirs []fs.Ino) (bool, error) {
	if e.Attr.Nlink <= 1 {
		return true, nil
	}
	known := l.copies[e.Attr.Ino]
	if slices.ContainsFunc(known, func(c linkedCopy) bool { return c.ino == ino }) {
		return false, nil
	}
	l.copies[e.Attr.Ino] = append(known, linkedCopy{ino, slices.Clone(dirs)})
	for _, c := range known {
		isApart, err := l.hasBorderBetween(ctx, c.dirs, dirs)
		if err != nil {
			return false, err
		}
		if !isApart {
			l.differs(e, "is a copy instead of a hard link")
			return true, nil
		}
	}
	if len(known) > 0 {
		l.note(e, noLinkAcrossBorder)
	}
	return true, nil
}

const noLinkAcrossBorder = "is a copy instead of a hard link, because a link cannot cross the border of a quota or a policy"

func (l *links) hasBorderBetween(ctx context.Context, a, b []fs.Ino) (bool, error) {
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for _, dir := range slices.Concat(a, b) {
		if has, err := l.to.MayHaveQuota(ctx, dir); has || err != nil {
			return has, err
		}
	}
	return false, nil
}

// checkOwn reports a copy that also stands for another file of the source. Any goroutine may call it,
// once for each copy that isNew.
func (l *links) checkOwn(e *treecopy.Entry, has *fs.Attr) {
	if has.IsDir() || has.Nlink <= 1 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.taken[has.Ino] {
		l.differs(e, "is a hard link to another file in the target")
	}
	l.taken[has.Ino] = true
}
