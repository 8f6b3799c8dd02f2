package leader

import (
	"cmp"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/leader/internal/lifecycle"
)

// admitSession returns ErrBusy if a certificate may not open another session on a host.
func (t *sessionTable) admitSession(owner, host string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.makeRoom(hostSessionsMax, "machine", func(e *session) bool { return e.owner.Name == owner && e.mount.Host == host })
	if err != nil {
		return err
	}
	return t.makeRoom(ownerSessionsMax, "certificate", func(e *session) bool { return e.owner.Name == owner })
}

// makeRoom keeps a group of sessions below a limit. If it is full, the one that has been away longest
// ends: a mount that crashes again and again must not lock itself out. mu is held.
func (t *sessionTable) makeRoom(limit int, group string, isMember func(*session) bool) error {
	var oldest *session
	count, now := 0, t.clock.Now()
	for _, e := range t.sessions {
		if !isMember(e) || e.life.IsEnding() {
			continue
		}
		count++
		if e.life.GivesWay(now) && (oldest == nil || e.heard < oldest.heard) {
			oldest = e
		}
	}
	if count < limit {
		return nil
	}
	if oldest == nil {
		return fmt.Errorf("this %s has %d sessions, which is the limit; stop some mounts: %w", group, limit, fs.ErrBusy)
	}
	t.step(oldest, lifecycle.Expire, "its "+group+" needs room for another session")
	return nil
}

// limitMemory bounds the pins, locks and leases that the leader cannot refuse, because mounts report
// that they use them already.
func (t *sessionTable) limitMemory() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endLargest(ownerPinsToldMax, "open files", func(e *session) int { return len(e.pins) })
	t.endLargest(ownerLocksMax, "locks", func(e *session) int { return t.locks.Count(e.ID) })
	if t.leases.IsOverrun() {
		t.endLargest(ownerLeasesMax, "leases", func(e *session) int {
			held, _, _ := t.leases.Counts(e.ID)
			return held - len(e.pins)
		})
	}
}

// endLargest ends the largest sessions of each certificate, until the rest fit into a limit. mu is held.
func (t *sessionTable) endLargest(limit int, what string, count func(*session) int) {
	type usage struct {
		*session
		count int
	}
	var all []usage
	for _, e := range t.sessions {
		if n := count(e); n > 0 && !e.life.IsEnding() {
			all = append(all, usage{e, n})
		}
	}
	slices.SortFunc(all, func(x, y usage) int { return cmp.Compare(x.count, y.count) })
	sums := map[string]int{}
	for _, u := range all {
		sums[u.owner.Name] += u.count
		if sums[u.owner.Name] > limit {
			t.step(u.session, lifecycle.Evict, fmt.Sprintf("its certificate has more than %d %s", limit, what))
		}
	}
}
