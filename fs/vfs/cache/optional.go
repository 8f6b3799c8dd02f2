package cache

import (
	"maps"
	"slices"
	"time"

	"dfs/fs"
)

// yieldPause is how long the mount ignores optional revocations of an inode after it has followed
// one. If it has the lease again so soon, programs here use the inode.
const yieldPause = 5 * time.Second

// yields remembers the optional revocations that the mount has followed within yieldPause.
type yields struct {
	byIno   map[fs.Ino]yield
	pruneAt time.Duration
}

type yield struct {
	at   time.Duration // by Boottime
	keep fs.LeaseMode
}

// allow reports whether the mount may follow an optional revocation, and notes that it does.
func (y *yields) allow(r fs.Revocation, now time.Duration) bool {
	if now >= y.pruneAt {
		maps.DeleteFunc(y.byIno, func(_ fs.Ino, old yield) bool { return now-old.at >= yieldPause })
		y.pruneAt = now + yieldPause
	}
	if old, ok := y.byIno[r.Ino]; ok && now-old.at < yieldPause && old.keep <= r.To {
		return false
	}
	y.byIno[r.Ino] = yield{now, r.To}
	return true
}

// sortRevocations separates the revocations that the mount must follow from the optional ones. Of
// these it leaves out the files that are open, and sets apart those with unflushed data. Their release
// would drop the data if the cluster is full. mu is not held.
func (rl *releaser) sortRevocations(list []fs.Revocation) (binding, optional, unflushed []fs.Revocation) {
	for _, r := range list {
		switch {
		case !r.Optional:
			binding = append(binding, r)
		case rl.hooks.IsOpen(r.Ino):
		case rl.hooks.IsClean == nil || rl.hooks.IsClean(r.Ino):
			optional = append(optional, r)
		default:
			unflushed = append(unflushed, r)
		}
	}
	return binding, optional, unflushed
}

// yield follows the optional revocations of the leases that the mount has no use for, and returns
// their inodes. The caller must begin to release these.
func (rl *releaser) yield(optional []fs.Revocation) (inos []fs.Ino) {
	for _, r := range optional {
		if rl.entries[r.Ino] == nil && rl.releasing[r.Ino] == nil { // its grant may have been lost
			if ack, notHeld := rl.holder.Recalled(r); notHeld {
				rl.keepalives.queueRelease(ack, true)
			}
			continue
		}
		idle := !rl.isKept(r.Ino) && !rl.isLeaving(r.Ino) && rl.pending[r.Ino] == nil && !rl.cfg.Mappings.Has(r.Ino)
		if idle && rl.holder.Held(r.Ino).Mode > r.To && rl.yields.allow(r, rl.cfg.Boottime()) {
			rl.holder.Unwanted(r.Ino, r.To)
			inos = append(inos, r.Ino)
		}
	}
	return inos
}

// TakeUnflushedGuesses returns the closed files that the last guess of another mount has named, and
// that had unflushed data. The caller may flush them, and then call follow. That begins to release
// those that have become clean, and returns them. The caller finishes that as for Hooks.Release.
func (rl *releaser) TakeUnflushedGuesses() (inos []fs.Ino, follow func() []fs.Ino) {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	guesses := rl.unflushedGuesses
	rl.unflushedGuesses = nil
	if len(guesses) == 0 {
		return nil, nil
	}
	for _, r := range guesses {
		inos = append(inos, r.Ino)
	}
	return inos, func() []fs.Ino {
		_, clean, _ := rl.sortRevocations(guesses)
		rl.mu.Lock()
		defer rl.mu.Unlock()
		// The guesses may be from an earlier leader, so none is acknowledged for a lease that is gone.
		held := slices.DeleteFunc(clean, func(r fs.Revocation) bool { return rl.entries[r.Ino] == nil })
		return rl.markReleasing(rl.yield(held))
	}
}
