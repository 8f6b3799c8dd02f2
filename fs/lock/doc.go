// Package lock is the leader's end of the file lock protocol: one [Table] with the locks of all
// mounts, which applies the rules of fcntl(2) and flock(2), queues waiters and detects deadlocks.
// Packages fs/vfs/locks and fs/vfs/locktable are the mount's end; they use only [Ranges].
//
// Both types are pure data structures without goroutines, clocks or network. Package
// raftmeta/leader calls the Table, and DESIGN.md describes the rules.
package lock
