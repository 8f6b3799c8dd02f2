package cache

import "dfs/fs"

// Another mount can open a file under a lease without a call. So the leader's list of the mounts
// that have a file open is complete only while this mount holds the exclusive lease.

// BeginOpenersCheck is called before the leader is asked whether another mount has a file open. If
// none has, the caller calls confirm.
func (t *table) BeginOpenersCheck(ino fs.Ino) (confirm func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[ino]
	if e == nil || t.isLeaving(ino) || !t.isExclusive(ino) {
		return func() {}
	}
	releases := e.releases
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if e.releases == releases {
			e.isOpenOnlyHere = true
		}
	}
}

// IsOpenOnlyHere reports whether the leader has confirmed under the present exclusive lease that no
// other mount has a file open. None can open it until the lease is released.
func (t *table) IsOpenOnlyHere(ino fs.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[ino]
	return e != nil && e.isOpenOnlyHere
}
