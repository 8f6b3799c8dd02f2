package protocol

import (
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// This file keeps a system call that began under one session from running under the next one. See
// fs/vfs/DESIGN.md, "When a session ends".

// mayBegin returns an error if a request must not be served, because it began before the mount lost
// its file locks. Files can always be closed.
func mayBegin(op Op, o *vfs.Origin) error {
	if op == OpFlush || op == OpRelease || op == OpReleasedir {
		return nil
	}
	return o.MayRead()
}

// followUpMax is how long the kernel takes at most to go on with a system call after an answer.
const followUpMax = time.Second

// followUps hands the origin of a failed request on to the next request of its system call. The
// kernel ignores two errors: if the LOOKUP of a cached name fails, it sends another one, and if the
// GETXATTR of a file's capabilities fails, it changes the file all the same.
type followUps struct {
	count    atomic.Int32 // len(expected)
	mu       sync.Mutex
	expected map[followUp]*vfs.Origin
}

// followUp is the next request of a thread about a node.
type followUp struct {
	thread uint32
	node   uint64
}

// expect is called when a request has failed because of its origin.
func (u *followUps) expect(op Op, in *fuse.InHeader, o *vfs.Origin) {
	if op != OpLookup && op != OpGetxattr {
		return
	}
	next := followUp{in.Pid, in.NodeId}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.expected == nil {
		u.expected = map[followUp]*vfs.Origin{}
	}
	u.expected[next] = o
	u.count.Store(int32(len(u.expected)))
	time.AfterFunc(followUpMax, func() { u.take(next) })
}

// take returns the origin of a request that was expected, once, and otherwise nil.
func (u *followUps) take(next followUp) *vfs.Origin {
	if u.count.Load() == 0 {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	o := u.expected[next]
	delete(u.expected, next)
	u.count.Store(int32(len(u.expected)))
	return o
}
