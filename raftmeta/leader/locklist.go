package leader

import (
	"context"
	"fmt"
	"time"

	"dfs/fs"
)

// Locks implements fs.LockLister.
func (l *Leader) Locks(ctx context.Context, ino fs.Ino, limit int) (*fs.LockList, error) {
	arrival := time.Now()
	l.sessions.locks.awaitDelegations(ctx, ino)
	list := l.sessions.locks.listLocks(ino, limit)
	if err := l.log.ProveLeader(ctx, arrival); err != nil {
		return nil, fmt.Errorf("list the locks: %w", err)
	}
	return list, l.local(func(v *readView) error {
		nameFiles(v, list.Locks)
		return nil
	})
}

// nameFiles sets the paths of locks, which are sorted by inode.
func nameFiles(v *readView, locks []fs.LockStatus) {
	began, path := time.Now(), ""
	for i, text := 0, 0; i < len(locks) && time.Since(began) < lockPathsTime; i++ {
		if i == 0 || locks[i].Ino != locks[i-1].Ino {
			path, _ = v.Path(locks[i].Ino) // a removed file has none
		}
		if text+len(path) <= lockPathsBytes {
			locks[i].File, text = path, text+len(path)
		}
	}
}

func (ls *lockService) listLocks(ino fs.Ino, limit int) *fs.LockList {
	ls.t.mu.Lock()
	defer ls.t.mu.Unlock()
	list := &fs.LockList{Unreported: ls.Unreported(), Time: fs.TimeOf(time.Now())}
	list.Locks, list.More = ls.List(ino, limit)
	text := 0
	for i := range list.Locks {
		l := &list.Locks[i]
		e := ls.t.sessions[l.Session]
		if e == nil {
			continue
		}
		l.Host, l.Path = e.mount.Host, e.mount.Path
		if text += len(l.Host) + len(l.Path); text > lockTextMax {
			list.More += len(list.Locks) - i
			list.Locks = list.Locks[:i]
			break
		}
	}
	return list
}
