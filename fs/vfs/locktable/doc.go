// Package locktable is the state of the mount's end of the file lock protocol: the POSIX record
// locks, open file description locks and flocks that the programs of one mount hold. Package
// fs/vfs/locks makes the calls, and package fs/lock is the leader's end.
//
// The mount needs the [Table] for three things: to decide requests on files that the leader has
// delegated to it, to reclaim its locks from a new leader, and to fail the handles that relied on a
// lock when the session ends. See ../locks/DESIGN.md.
package locktable
