// Package locks is the mount's end of the file lock protocol: it requests and releases flock(2) and
// fcntl(2) locks. Package locktable has its state, and package fs/lock is the leader's end.
//
// The leader decides a request, or this mount does while no other one has the file open. A write
// lock is released only when other mounts can see what was written under it, including stores
// through memory mappings.
//
// Locks belong to the session. If that is fenced they are lost, and the handles through which they
// were taken fail from then on. DESIGN.md has the states and the invariants.
package locks
