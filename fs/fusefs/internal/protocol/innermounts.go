package protocol

import (
	"path"
	"strings"
	"sync"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
)

// scanRest is how many times as long as it took a scan for inner mounts is used.
const scanRest = 10

// innerMounts has the paths that lead to filesystems which are mounted inside this one.
type innerMounts struct {
	mu           sync.Mutex
	paths, names map[string]bool
	until        time.Time
}

// LeadsToMount reports whether a filesystem is mounted on a name, or below it. It may read all of /proc.
func (c *Conn) LeadsToMount(dir fs.Ino, name string) bool {
	if c.DeviceNumber == "" {
		return false
	}
	m := &c.inner
	m.mu.Lock()
	defer m.mu.Unlock()
	if start := time.Now(); start.After(m.until) {
		m.paths, m.names = map[string]bool{}, map[string]bool{}
		for _, p := range procfs.InnerMounts(c.DeviceNumber) {
			for ; p != "/"; p = path.Dir(p) {
				m.paths[p], m.names[path.Base(p)] = true, true
			}
		}
		m.until = time.Now().Add(min(scanRest*time.Since(start), time.Second))
	}
	if !m.names[name] {
		return false
	}
	parent := c.PathOf(dir)
	return !strings.HasPrefix(parent, "/") || m.paths[path.Join(parent, name)] // the path may not be known
}

// wouldUnmount reports whether an errno would make the kernel unmount a filesystem from a name that may
// still be valid. The kernel takes each failed LOOKUP of a cached name for a removal, except after ENOMEM
// and EINTR (fuse_dentry_revalidate).
func (r *Request) wouldUnmount(errno syscall.Errno) bool {
	if r.op != OpLookup || !hidesCause(errno) && errno != syscall.EACCES {
		return false
	}
	r.MayWait()
	return r.conn.LeadsToMount(r.Ino(), r.Name)
}
