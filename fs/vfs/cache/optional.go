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
// these it leaves out the files that are open. It also leaves out those with unflushed data, unless
// another mount waits for a lease: that one would need them next, with a flush for each. mu is not held.
func (rl *releaser) sortRevocations(list []fs.Revocation) (binding, optional []fs.Revocation) {
	mayFlush := rl.hooks.IsClean == nil || slices.ContainsFunc(list, func(r fs.Revocation) bool { return !r.Optional })
	for _, r := range list {
		if !r.Optional {
			binding = append(binding, r)
		} else if !rl.hooks.IsOpen(r.Ino) && (mayFlush || rl.hooks.IsClean(r.Ino)) {
			optional = append(optional, r)
		}
	}
	return binding, optional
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
