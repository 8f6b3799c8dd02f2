package protocol

import (
	"cmp"
	"context"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/lazycontext"
	"dfs/fs/spans"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"
)

// Request is a request of the kernel in flight, and the context for the calls that serve it. The
// context ends with the request, or earlier if the calling process is being killed. Other signals
// do not end it, because programs do not expect EINTR from a file system (see fs/fusefs/DESIGN.md,
// "Interrupts").
type Request struct {
	context.Context // waiting, or the context of a span in it

	Details
	delayed   time.Duration // by a rate limit, before Start
	conn      *Conn
	op        Op
	In        *fuse.InHeader // valid until the request is done
	Pid       uint32
	Origin    *vfs.Origin
	Effect    *vfs.Effect     // not nil: a process that has died has made the change, and only the reply is missing
	unique    uint64          // the kernel's number of the request
	interrupt <-chan struct{} // go-fuse closes it at an INTERRUPT
	Start     time.Time
	signalled atomic.Bool // abandoned has counted the interrupt
	refused   atomic.Bool // see Refused
	waiting   lazycontext.Context
}

// Do executes fn for a request, counts it, and translates its error.
func (c *Conn) Do(op Op, interrupt <-chan struct{}, in *fuse.InHeader, fn func(r *Request) error) fuse.Status {
	return c.DoNamed(op, interrupt, in, "", fn)
}

// DoNamed is Do that sets Details.Name, also if the request fails before fn.
func (c *Conn) DoNamed(op Op, interrupt <-chan struct{}, in *fuse.InHeader, name string, fn func(r *Request) error) fuse.Status {
	r := &Request{conn: c, op: op, In: in, Pid: in.Pid, unique: in.Unique, interrupt: interrupt, Start: time.Now()}
	r.waiting.Make, r.Name = r, name
	r.noteArrival()
	if in.NodeId == fuse.FUSE_ROOT_ID && (op == OpLookup || op == OpReaddir) {
		c.RootReaders.Add(1)
		defer c.RootReaders.Add(-1)
	}
	inherited := c.followUps.take(followUp{in.Pid, in.NodeId})
	r.Origin = cmp.Or(inherited, c.FS.OriginOf(in.Unique))
	if r.Origin.MayRead() != nil && onlyReads(op, in) {
		r.Origin = nil // it begins anew
	}
	r.Context = vfs.WithOrigin(&r.waiting, r.Origin)
	defer r.waiting.End()
	if needsJob(op) {
		r.Context = vfs.WithJob(r.Context, jobOf(in))
	}
	hasReceipt := changesOneThing(op, in)
	if hasReceipt {
		r.Context = vfs.WithRequest(r.Context, in.Unique)
	}
	if by := c.actorOf(r); by.Known {
		r.Context = vfs.WithActor(r.Context, by)
	}
	if in.Uid == 0 && c.FS.Squash().On() && !c.IsHelper(in.Pid) { // helpers work for all users
		r.Context = vfs.FromRoot(r.Context)
	}
	var traced *spans.Span
	r.Context, traced = spans.Begin(r.Context, c.Tracer, op.String(), trace.SpanKindServer)
	abandoned := c.awaitLimits(r)
	c.Stats.Begin(op)
	status := fuse.EIO // fn may panic
	defer func() { c.account(r, status) }()
	err := cmp.Or(abandoned, mayBegin(op, r.Origin))
	if err == nil && hasReceipt {
		r.Effect, err = c.FS.EffectOf(r)
	}
	if err == nil {
		err = fn(r)
	}
	if err != nil && inherited == nil && r.Origin.MayRead() != nil {
		c.followUps.expect(op, in, r.Origin)
	}
	traced.End(err)
	status = c.status(r, err)
	c.AfterRequest(r, syscall.Errno(status))
	return status
}

// changesOneThing reports whether a request must not take effect twice. The others that change
// something, such as fallocate(2), may take several steps, and are simply repeated after a crash.
func changesOneThing(op Op, in *fuse.InHeader) bool {
	switch op {
	case OpSetattr, OpSymlink, OpMknod, OpMkdir, OpUnlink, OpRmdir, OpRename, OpLink, OpSetxattr, OpRemovexattr, OpCreate:
		return true
	case OpOpen:
		return (*fuse.OpenIn)(unsafe.Pointer(in)).Flags&syscall.O_TRUNC != 0
	case OpWrite:
		return (*fuse.WriteIn)(unsafe.Pointer(in)).WriteFlags&fuse.WRITE_CACHE == 0
	}
	return false
}

// MakeContext implements [lazycontext.Maker]. The context has an id for the logs, which consists of a
// prefix for this mount and the kernel's number. The nodes log it, too.
func (r *Request) MakeContext() (context.Context, context.CancelFunc) {
	r.conn.MayWait(r.unique) // apart from tracing, only code that may wait looks at the context
	id := r.conn.idPrefix + strconv.FormatUint(r.unique, 10)
	ctx, cancel := context.WithCancel(fs.WithRequestID(context.Background(), id))
	timer := time.AfterFunc(fatalPoll, r.checkAbandoned)
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

// checkAbandoned ends the request's context if no thread waits for the reply any more. Otherwise
// it checks again later: the kernel reports only the first signal, so after a harmless one, a fatal
// one may follow without notice. It may run once more after the request has ended, which has no
// effect.
func (r *Request) checkAbandoned() {
	if r.waiting.Err() != nil {
		return
	}
	if r.abandoned() || r.abandonedInOutage() || r.Refused() {
		r.waiting.End()
		return
	}
	time.AfterFunc(fatalPoll, r.checkAbandoned)
}

// abandoned reports whether the waiting thread is being killed, or the whole mount has ended.
func (r *Request) abandoned() bool {
	select {
	case <-r.interrupt:
	default:
		return false
	}
	if procfs.Dying(r.Pid) || r.conn.Device.Dead() {
		return true
	}
	if !r.signalled.Swap(true) {
		r.conn.Stats.survived.Add(1)
	}
	return false
}

// abandonedInOutage covers two requests that abandoned misses, while a hard mount waits for the
// cluster. A process that closes its files at exit has no pending SIGKILL any more, and ignores the
// result; the flush goes on without it. SYNCFS comes without a channel for INTERRUPT.
func (r *Request) abandonedInOutage() bool {
	if r.op != OpFlush && (r.op != OpFsync || r.interrupt != nil) {
		return false
	}
	_, waits := r.conn.FS.Outage()
	return waits && (procfs.Exiting(r.Pid) || procfs.KillPending(r.Pid))
}

// status returns the errno for the reply. It logs the error if the errno hides the cause.
func (c *Conn) status(r *Request, err error) fuse.Status {
	if err == nil {
		return fuse.OK
	}
	errno := r.errno(err)
	if errno == syscall.EINTR {
		c.Stats.interrupts.Add(1)
	}
	if r.wouldUnmount(errno) {
		errno = syscall.ENOMEM // after EINTR, many programs would repeat the call for ever
	}
	if hidesCause(errno) || errno == syscall.ENOMEM {
		c.errors.log(r, errno, err)
	}
	return fuse.Status(errno)
}

// Caller returns the owner of a new file, and the umask, which the kernel has not applied. It is
// only for requests that create an inode.
func (r *Request) Caller(umask uint32) vfs.Caller {
	return vfs.Caller{UID: r.In.Uid, GID: r.In.Gid, Umask: umask & fs.ModePerm}
}

func (r *Request) Op() Op { return r.op }

func (r *Request) Ino() fs.Ino { return r.conn.InoOf(r.In.NodeId) }

// fatalPoll is how often the waiting thread of a request is checked for a fatal signal.
const fatalPoll = 50 * time.Millisecond

// errorLog logs failed calls whose errno hides the cause. It is rate-limited, because every call
// fails if the cluster is unreachable; each line says how many were skipped before it.
type errorLog struct {
	logger  *slog.Logger
	limit   *rate.Limiter
	skipped atomic.Int64
}

func (l *errorLog) log(r *Request, errno syscall.Errno, err error) {
	if !l.limit.Allow() {
		l.skipped.Add(1)
		return
	}
	l.logger.Error("a file system call failed", "op", r.op.String(), "ino", r.In.NodeId, "pid", r.In.Pid,
		"request", fs.RequestID(r),
		"errno", errno.Error(), "err", err, "skipped", l.skipped.Swap(0))
}

// MayWait lets other threads serve requests while this one waits for the kernel.
func (r *Request) MayWait() { r.conn.MayWait(r.unique) }

func (r *Request) FS() *vfs.FS { return r.conn.FS }

// The code below keeps a system call that began under one session from running under the next one. See
// fs/vfs/DESIGN.md, "When a session ends".

// mayBegin returns an error if a request must not be served, because it began before the mount lost
// its file locks. Files can always be closed.
func mayBegin(op Op, o *vfs.Origin) error {
	if op == OpFlush || op == OpRelease || op == OpReleasedir {
		return nil
	}
	return o.MayRead()
}

// onlyReads reports whether a request is certainly no step of a system call that changes something. Its
// program may have nothing to do with the locks that are lost.
func onlyReads(op Op, in *fuse.InHeader) bool {
	switch op {
	case OpRead, OpReaddir, OpLseek, OpStatfs:
		return true
	case OpFlush: // see procfs.Exiting
		return false
	case OpGetattr:
		if (*fuse.GetAttrIn)(unsafe.Pointer(in)).Flags()&fuse.FUSE_GETATTR_FH != 0 {
			return true
		}
	}
	return procfs.OnlyReads("/proc", in.Pid)
}

// followUpMax is how long the kernel takes at most to go on with a system call after a reply.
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
