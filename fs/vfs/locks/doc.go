// Package locks has the flock(2) and fcntl(2) locks of a mount, which are exact across mounts.
//
// The leader decides a request, or this mount does while no other one has the file open. Package
// locktable has what this mount's programs hold. A write lock is released only when other mounts
// can see what was written under it, including stores through memory mappings.
//
// Locks belong to the session. If that is fenced they are lost, and the handles through which they
// were taken fail from then on. DESIGN.md has the states and the invariants.
package locks
