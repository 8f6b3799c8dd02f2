package cache

import (
	"slices"
	"sync"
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

// BeginReadTurn is called with the reply to a request for a shared lease, which has taken some time.
func (re Reply) BeginReadTurn(ino fs.Ino, waited time.Duration) {
	if re.granted[ino] && !re.c.isExclusive(ino) {
		re.c.contention.GrantedShared(ino, waited)
	}
}

// noteRevoked is called for each revocation of a lease that the mount holds, before its release
// begins. It defers the release until the end of the turn.
func (rl *releaser) noteRevoked(r fs.Revocation) {
	if rl.isLeaving(r.Ino) && rl.releasing[r.Ino] == nil {
		rl.continueTurn(r.Ino)
	}
	if r.To == fs.LeaseNone {
		rl.contention.OtherWriter(r.Ino)
	}
}

// continueTurn lets calls use a revoked lease while its turn lasts.
func (rl *releaser) continueTurn(ino fs.Ino) {
	left := rl.turnLeft(ino)
	rl.holder.Defer(ino, left > 0)
	if left == 0 {
		if rl.isExclusive(ino) {
			rl.contention.EndTurn(ino)
		}
		return
	}
	time.AfterFunc(left, func() {
		rl.mu.Lock()
		defer rl.mu.Unlock()
		rl.checkTurn(ino)
	})
}

func (rl *releaser) turnLeft(ino fs.Ino) time.Duration {
	if !rl.isExclusive(ino) {
		return rl.contention.ReadTurnLeft(ino)
	}
	return max(rl.contention.TurnLeft(ino), rl.keptFor(ino))
}

// checkTurn begins to release a revoked lease if its turn is over.
func (rl *releaser) checkTurn(ino fs.Ino) {
	if !rl.holder.Deferred(ino) {
		return
	}
	rl.continueTurn(ino)
	if rl.cfg.Mappings.Has(ino) { // as in revoke: the kernel has read pages during the turn
		rl.holder.Unwanted(ino, fs.LeaseNone)
	}
	rl.beginRelease([]fs.Ino{ino})
}

// keepShare is the inverse of the share of its remaining time for which a revoked lease may be kept. The
// rest is for its flush.
const keepShare = 4

// KeepLeases prolongs the turns with exclusive leases until release is called, but after a revocation for
// at most 1/keepShare of the session's time-out. It returns false if one of the leases is missing, or if its
// release has begun.
func (rl *releaser) KeepLeases(inos []fs.Ino) (release func(), ok bool) {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	if slices.ContainsFunc(inos, func(ino fs.Ino) bool { return !rl.isExclusive(ino) || rl.isLeaving(ino) }) {
		return nil, false
	}
	kept := make([]*entry, len(inos))
	for i, ino := range inos {
		kept[i] = rl.entries[ino]
		kept[i].keepers++
	}
	return sync.OnceFunc(func() {
		rl.mu.Lock()
		defer rl.mu.Unlock()
		for _, e := range kept {
			e.keepers--
			rl.checkTurn(e.ino)
		}
	}), true
}

// keptFor returns for how much longer KeepLeases defers the release of a revoked lease. The limit is set
// once for each turn, so callers that follow each other cannot extend it.
func (rl *releaser) keptFor(ino fs.Ino) time.Duration {
	e, now := rl.entries[ino], rl.cfg.Boottime()
	if e == nil {
		return 0
	}
	if !rl.holder.Deferred(ino) { // the revocation has just arrived
		e.keptUntil = now + (rl.until()-now)/keepShare
	}
	if e.keepers == 0 {
		return 0
	}
	return max(e.keptUntil-now, 0)
}

func (t *table) isKept(ino fs.Ino) bool {
	e := t.entries[ino]
	return e != nil && e.keepers > 0
}
