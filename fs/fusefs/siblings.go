package fusefs

import (
	"fmt"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"

	"golang.org/x/sys/unix"
)

// PostgreSQL forks a process for each client, and the one that has lost a write may have
// ended. Its siblings would read the old page, or the old size, and log changes on top of that. No
// recovery can mend such a log. So they cannot use the file until an fsync has failed, which starts
// the recovery.
//
// Other programs can: SQLite must read a file before it ever syncs it.

// lostBySibling returns an error if the descriptor has an unreported loss, and the caller may be a
// forked server process such as a PostgreSQL backend. A read calls it after reading, because the
// loss may happen while the read waits.
func (o *file) lostBySibling(r *protocol.Request) error {
	if o == nil || o.flags&(unix.O_ACCMODE|unix.O_TRUNC) != unix.O_RDWR {
		return nil
	}
	lost := o.h.PeekLost()
	if lost == nil || r.In.Pid != 0 && !procfs.IsDetachedChild(r.In.Pid) { // 0: it is in an outer namespace
		return nil
	}
	return fmt.Errorf("%v; restart the database, or run \"sync FILE\" and open it again: %w", lost, fs.ErrFenced)
}
