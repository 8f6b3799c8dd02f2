// Package checked makes a call on a name act only on the inodes that the kernel has checked. The kernel
// looks a name up, checks permissions, and sends a request that has only the name. So [Names] records
// each reply (told.go), and gives the change these inodes as its guards. If another mount has changed a
// name, the request fails with ESTALE, and the kernel repeats the system call once. That repeat must not
// fail in the same way, so the mount keeps other mounts out of its directories (repeat.go).
//
// Caveat: a handler must report each reply that gives a name an inode, or takes it away. See DESIGN.md.
package checked

import (
	"errors"
	"fmt"
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"
)

// Names has what the kernel assumes about names, and the system calls that it is repeating.
type Names struct {
	conn        *protocol.Conn
	dropNamesIn func(dir fs.Ino)

	mu          sync.Mutex
	told        toldNames
	repeats     []*repeat
	repeatCount atomic.Int32 // len(repeats)
}

// New returns the Names of a connection, and has the connection report the end of each request.
// dropNamesIn makes the kernel look up the names in a directory again.
func New(conn *protocol.Conn, dropNamesIn func(dir fs.Ino)) *Names {
	n := &Names{conn: conn, dropNamesIn: dropNamesIn, told: toldNames{seed: maphash.MakeSeed()}}
	conn.AfterRequest = n.afterRequest
	return n
}

// Inherit is called before the first request if the kernel has names from an earlier process.
func (n *Names) Inherit() { n.told.incomplete = time.Now().Add(useMax) }

// room returns how many records a generation may have, if that is more than the default.
func (n *Names) room() int { return n.conn.FS.CachedInodes() }

// Changed is called before the reply to a request that has given a name an inode, or 0.
func (n *Names) Changed(r *protocol.Request, name fs.Name, ino fs.Ino) {
	room := n.room()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.told.changed(name, ino, r.Start, room)
}

// Change runs a request that removes or moves r.Name. Unless r.To is zero or noReplace is set, it also
// replaces or moves r.To. apply must make its change under the guards that it gets: first that of r.Name.
func (n *Names) Change(r *protocol.Request, noReplace bool, apply func(vfs.Guards) error) error {
	guards := vfs.Guards{{Name: nameOf(r)}, {Name: r.To}}
	if r.To.Dir == 0 || noReplace {
		guards = guards[:1]
	}
	err := error(fs.ErrStale)
	if n.assume(r, guards) {
		err = apply(guards)
	} else {
		n.forceLookups(r, guards)
	}
	if !errors.Is(err, fs.ErrStale) {
		return err
	}
	// Most races are about who gets the name first, and the loser needs no repeat to learn that.
	if _, err := r.FS().Lookup(r, r.Ino(), r.Name); errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fmt.Errorf("the kernel has checked another inode than the name has now: %w", err)
}

// forceLookups is called if the inodes are not certain. If the caller is the kernel's NFS server, only its
// client repeats the call, and the kernel here would use its cached names again.
func (n *Names) forceLookups(r *protocol.Request, guards vfs.Guards) {
	r.MayWait()
	if procfs.SystemCallOf("/proc", r.Pid).IsOfKernel() {
		for _, g := range guards {
			n.dropNamesIn(g.Name.Dir)
		}
	}
}

// assume sets the inodes of guards, and reports whether all are certain.
func (n *Names) assume(r *protocol.Request, guards vfs.Guards) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.repeatOf(r)
	if p != nil {
		p.requests++ // until the repeat ends
	}
	for i := range guards {
		g, ok := &guards[i], false
		if p != nil && r.Pid != 0 { // the replies for thread 0 may have gone to others
			g.Ino, ok = p.found[g.Name]
		}
		if !ok {
			g.Ino, ok = n.told.assumedBy(r.Pid, g.Name, r.Start)
		}
		if !ok {
			return false
		}
	}
	return true
}

// nameOf returns the name that a request is about. The request owns the string.
func nameOf(r *protocol.Request) fs.Name { return fs.Name{Dir: r.Ino(), Name: r.Name} }
