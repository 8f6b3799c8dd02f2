package cache

import (
	"time"

	"dfs/fs"
	"dfs/fs/vfs/cache/internal/contention"
)

// Contention returns what the mount has seen of inodes that other mounts use, too.
func (t *table) Contention() *contention.Tracker { return &t.contention }

// BeginTurn is called with the reply to a request for an exclusive lease. The arguments are those of
// contention.Tracker.Granted.
func (re Reply) BeginTurn(ino fs.Ino, needed time.Time, waited time.Duration) {
	if re.granted[ino] && re.c.isExclusive(ino) {
		re.c.contention.Granted(ino, needed, waited)
	}
}

// noteRevoked is called for each revocation of a lease that the mount holds, before its release
// begins. It defers the release of an exclusive lease until the end of the turn.
func (rl *releaser) noteRevoked(r fs.Revocation) {
	if rl.isExclusive(r.Ino) && rl.isLeaving(r.Ino) && rl.releasing[r.Ino] == nil {
		rl.continueTurn(r.Ino)
	}
	if r.To == fs.LeaseNone {
		rl.contention.OtherWriter(r.Ino)
	}
}

// continueTurn lets calls use a revoked lease while its turn lasts.
func (rl *releaser) continueTurn(ino fs.Ino) {
	left := rl.contention.TurnLeft(ino)
	if rl.holder.Defer(ino, left > 0); left == 0 {
		rl.contention.EndTurn(ino)
		return
	}
	time.AfterFunc(left, func() {
		rl.mu.Lock()
		defer rl.mu.Unlock()
		if rl.holder.Deferred(ino) {
			rl.continueTurn(ino)
			if rl.cfg.Mappings.Has(ino) { // as in revoke: the kernel has read pages during the turn
				rl.holder.Unwanted(ino, fs.LeaseNone)
			}
			rl.beginRelease([]fs.Ino{ino})
		}
	})
}
