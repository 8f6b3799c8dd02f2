// Package locktable knows the file locks that the programs of one mount hold: POSIX record locks,
// locks of open file descriptions, and flocks.
//
// The leader decides who gets a lock, unless it has delegated that for a file that no other mount
// has open. The [Table] remembers the locks for three reasons: it decides in place of the leader, a
// new leader must be told of them, and when a session ends, the programs that relied on its locks
// must notice.
//
// Each answer of the leader counts only if it was given under the present session by a leader that
// knew all locks (Table.Accept). Otherwise the call is repeated. See vfs/locks/DESIGN.md, "File
// locks".
package locktable
