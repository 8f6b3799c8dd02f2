package protocol

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/fusefs/internal/calltrace"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/internal/load"
	"dfs/fs/vfs"
)

// Details is what a handler notes about its request, for the counters and the trace.
type Details struct {
	Name      string  // in the request's directory
	To        fs.Name // of a rename
	IsMissing bool    // the reply is a success that says "no such name"
	Bytes     int     // of file data
}

// threads remembers the consumers of threads, because /proc takes longer than most requests.
type threads struct {
	mu       sync.Mutex
	slots    [1024]thread // by the id of the thread
	removers [64]remover  // likewise
}

type thread struct {
	id uint32
	fs.Consumer
	first, until time.Time
}

// remover is a thread that has removed a name.
type remover struct {
	tid     uint32
	process uint64
	until   time.Time
}

// processOf returns the fs.Actor.Process of a thread. A thread stays in its process, and the kernel
// does not go through all thread ids within the time for which an entry is valid.
func (t *threads) processOf(tid uint32, now time.Time) uint64 {
	slot := &t.removers[tid%uint32(len(t.removers))]
	t.mu.Lock()
	known := *slot
	t.mu.Unlock()
	if known.tid == tid && now.Before(known.until) {
		return known.process
	}
	known = remover{tid, procfs.ProcessOf(tid), now.Add(consumerValidMax)}
	t.mu.Lock()
	defer t.mu.Unlock()
	*slot = known
	return known.process
}

// A process often calls exec(2) right after its first request. So an entry is valid for a multiple of
// the thread's age, between these bounds.
const consumerValidMin, consumerValidMax = 2 * time.Millisecond, time.Second

func (t *threads) consumerOf(in *fuse.InHeader, now time.Time) fs.Consumer {
	slot := &t.slots[in.Pid%uint32(len(t.slots))]
	t.mu.Lock()
	known := *slot
	t.mu.Unlock()
	if known.id != in.Pid {
		known = thread{id: in.Pid, first: now}
	}
	if now.Before(known.until) && (in.Uid == known.UID || in.Uid == NoID) {
		return known.Consumer
	}
	known.Consumer = readConsumer(in)
	known.until = now.Add(max(4*min(now.Sub(known.first), consumerValidMax/4), consumerValidMin))
	t.mu.Lock()
	defer t.mu.Unlock()
	*slot = known
	return known.Consumer
}

// readConsumer finds no program for the kernel's own requests, and for those from an outer namespace.
func readConsumer(in *fuse.InHeader) fs.Consumer {
	program, uid, ok := procfs.Program(in.Pid)
	if in.Uid != NoID || !ok {
		uid = in.Uid
	}
	return fs.Consumer{UID: uid, Program: cmp.Or(program, "(unknown)")}
}

// isFailure is false for errors that only answer a question: whether a name, an attribute or more data
// exists, whether a lock is free, and whether a file is a terminal.
func isFailure(status fuse.Status) bool {
	switch syscall.Errno(status) {
	case 0, syscall.ENOENT, syscall.ENODATA, syscall.ENXIO, syscall.EAGAIN, syscall.ENOTTY:
		return false
	}
	return true
}

// account counts and traces a request that has ended.
func (c *Conn) account(r *Request, status fuse.Status) {
	took := time.Since(r.Start)
	c.Stats.End(r.op, took, status)
	if r.op == OpRelease || r.op == OpReleasedir { // they name no process, and none waits for them
		return
	}
	now, use := r.Start.Add(took), load.Use{Calls: 1}
	if r.op != OpRead {
		use.Written = uint64(r.Bytes)
	} else if status.Ok() {
		use.Read = uint64(r.Bytes)
	}
	who := c.threads.consumerOf(r.In, now)
	c.count(now, who, use)
	if c.Trace.Wants(who.UID) {
		c.Trace.Add(c.describe(r, status, took))
	}
}

// count adds load to the totals of the mount, and to those of its consumer.
func (c *Conn) count(now time.Time, who fs.Consumer, use load.Use) {
	c.Stats.Read.Add(use.Read)
	c.Stats.Written.Add(use.Written)
	c.FS.Gate().Count(now, who, use)
}

func (c *Conn) describe(r *Request, status fuse.Status, took time.Duration) calltrace.Call {
	who := readConsumer(r.In) // an outdated user would see the calls of another one
	if r.IsMissing {
		status = fuse.ENOENT
	}
	call := calltrace.Call{Time: r.Start.Add(-r.delayed), PID: r.Pid, UID: who.UID, Program: who.Program, Op: r.op.String(),
		Path: c.pathOf(r.Ino(), r.Name), Bytes: uint64(r.Bytes), Errno: unix.ErrnoName(syscall.Errno(status)),
		Failed: isFailure(status), Took: took + r.delayed, Delayed: r.delayed}
	if r.To.Dir != 0 {
		call.To = c.pathOf(r.To.Dir, r.To.Name)
	}
	return call
}

func (c *Conn) pathOf(ino fs.Ino, name string) string {
	if a, _, ok := c.FS.Known(ino); ok && a.Nlink > 1 && !a.IsDir() { // the known name may be another user's
		return fmt.Sprintf("(inode %d)", ino)
	}
	if name == "" {
		return c.PathOf(ino)
	}
	return strings.TrimSuffix(c.PathOf(ino), "/") + "/" + name
}

// actorOf returns the user of a request that may change names or rights.
func (c *Conn) actorOf(r *Request) fs.Actor {
	switch r.op {
	case OpSetattr, OpSymlink, OpMknod, OpMkdir, OpRename, OpLink, OpSetxattr, OpRemovexattr, OpCreate, OpIoctl:
		return c.userOf(r)
	case OpUnlink, OpRmdir:
		by := c.userOf(r)
		by.Process = c.threads.processOf(r.Pid, r.Start)
		return by
	}
	return fs.Actor{}
}

// NameActor ascribes the changes of a request to its user, if its kind usually changes nothing.
func (r *Request) NameActor() { r.Context = vfs.WithActor(r.Context, r.conn.userOf(r)) }

func (c *Conn) userOf(r *Request) fs.Actor {
	uid := r.In.Uid
	if uid == NoID {
		// A file server changes its user between requests, so a quick look must confirm the cached one.
		uid = c.threads.consumerOf(r.In, r.Start).UID
		if now, ok := procfs.FilesystemUser(r.Pid); !ok || now != uid {
			uid, _ = IDs(r.In)
		}
	}
	if uid != NoID {
		return fs.Actor{Known: true, UID: uid}
	}
	return fs.Actor{}
}

// Background returns a context with the request's job and actor, for work that outlasts the request.
func (r *Request) Background() context.Context {
	return vfs.WithActor(context.Background(), r.conn.actorOf(r))
}
