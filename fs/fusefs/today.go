package fusefs

import (
	"os"
	"strconv"
	"strings"
	"sync"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"

	"golang.org/x/sys/unix"
)

// The kernel checks the permissions that a file in a snapshot had then. Today's permissions must
// allow the access, too (vfs.FS.MayToday), and the mount checks that itself. So that it sees each
// step of each path, the kernel caches no names in snapshots.

// pastPlaces has the vfs.Place of each node in a snapshot that the kernel knows.
type pastPlaces struct {
	mu    sync.Mutex
	nodes map[uint64]pastPlace
}

type pastPlace struct {
	vfs.Place
	lookups uint64 // that the kernel has not forgotten
}

func (p *pastPlaces) of(node uint64) vfs.Place {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.nodes[node].Place
}

// found counts a lookup of a node, which has found it at a place.
func (p *pastPlaces) found(node uint64, at vfs.Place) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.nodes == nil {
		p.nodes = map[uint64]pastPlace{}
	}
	p.nodes[node] = pastPlace{at, p.nodes[node].lookups + 1}
}

func (p *pastPlaces) forget(node, lookups uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := p.nodes[node]; n.lookups > lookups {
		p.nodes[node] = pastPlace{n.Place, n.lookups - lookups}
	} else {
		delete(p.nodes, node)
	}
}

// Forget implements fuse.RawFileSystem.
func (d *snapshotDirs) Forget(node, lookups uint64) {
	if isPast(node) {
		d.places.forget(node, lookups)
		return
	}
	d.RawFileSystem.Forget(node, lookups)
}

// placeOf returns the place of an inode that a LOOKUP has found under a name.
func (d *snapshotDirs) placeOf(r *request, name string, ino fs.Ino) (vfs.Place, error) {
	if !d.front.acl || !isPast(r.in.NodeId) || name == "." || name == ".." {
		return d.places.of(uint64(ino)), nil
	}
	return d.front.fs.PlaceBelow(r, r.ino(), d.places.of(r.in.NodeId), name)
}

// mayToday returns fs.ErrAccess unless today's permissions allow the caller what it wants with the
// inode of a request.
func (d *snapshotDirs) mayToday(r *request, want uint32) error {
	if !d.front.acl || !r.unprivileged() || !isPast(r.in.NodeId) {
		return nil
	}
	user, readsAll := credentials(r.pid, r.in.Uid, r.in.Gid)
	if readsAll {
		return nil
	}
	then, err := d.attr(r)
	if err != nil {
		return staleInode(err)
	}
	return d.front.fs.MayToday(r, user, &then, d.places.of(r.in.NodeId), want)
}

// credentials returns the user of a thread, and whether the thread has a capability that lets it read
// all files. A request names only one group; the others are in /proc. If the thread is not visible
// there, it has no other groups.
func credentials(tid, uid, gid uint32) (user *state.User, readsAll bool) {
	user = &state.User{UID: uid, Groups: []uint32{gid}}
	proc := "/proc/" + strconv.FormatUint(uint64(tid), 10)
	status, err := os.ReadFile(proc + "/status")
	if err != nil {
		return user, false
	}
	for line := range strings.Lines(string(status)) {
		switch key, value, _ := strings.Cut(line, ":"); key {
		case "Groups":
			for _, group := range strings.Fields(value) {
				if n, err := strconv.ParseUint(group, 10, 32); err == nil {
					user.Groups = append(user.Groups, uint32(n))
				}
			}
		case "CapEff":
			bits, err := strconv.ParseUint(strings.TrimSpace(value), 16, 64)
			readsAll = err == nil && bits&(1<<unix.CAP_DAC_OVERRIDE|1<<unix.CAP_DAC_READ_SEARCH) != 0
		}
	}
	return user, readsAll && inOwnUserNamespace(proc)
}

// inOwnUserNamespace reports whether a process is in the user namespace of the mount. In another one,
// any user can have all capabilities.
func inOwnUserNamespace(proc string) bool {
	theirs, err := os.Readlink(proc + "/ns/user")
	ours, _ := os.Readlink("/proc/self/ns/user") // empty after an error
	return err == nil && theirs == ours
}
