package fusefs

import (
	"cmp"
	"context"
	"strconv"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/lazycontext"
	"dfs/fs/spans"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"go.opentelemetry.io/otel/trace"
)

// request is a request of the kernel in flight, and the context for the calls that answer it. The
// context ends with the request, or earlier if the calling process is being killed. Other signals
// do not end it, because programs do not expect EINTR from a file system (see DESIGN.md,
// "Interrupts").
type request struct {
	context.Context // waiting, or the context of a span in it

	front     *front
	op        Op
	in        *fuse.InHeader // valid until the request is done
	pid       uint32
	origin    *vfs.Origin
	unique    uint64          // the kernel's number of the request
	interrupt <-chan struct{} // go-fuse closes it at an INTERRUPT
	start     time.Time
	signalled bool // checkAbandoned has counted the interrupt
	waiting   lazycontext.Context
}

// do executes fn for a request, counts it, and translates its error.
func (f *front) do(op Op, interrupt <-chan struct{}, in *fuse.InHeader, fn func(r *request) error) fuse.Status {
	r := &request{front: f, op: op, in: in, pid: in.Pid, unique: in.Unique, interrupt: interrupt, start: time.Now()}
	r.waiting.Make = r
	inherited := f.followUps.take(followUp{in.Pid, in.NodeId})
	r.origin = cmp.Or(inherited, f.fs.OriginOf(in.Unique))
	r.Context = vfs.WithOrigin(&r.waiting, r.origin)
	defer r.waiting.End()
	var traced *spans.Span
	r.Context, traced = spans.Begin(r.Context, f.tracer, op.String(), trace.SpanKindServer)
	f.stats.begin(op)
	failed := true // fn may panic
	defer func() { f.stats.end(op, time.Since(r.start), failed) }()
	err := mayBegin(op, r.origin)
	if err == nil {
		err = fn(r)
	}
	if failed = err != nil; failed && inherited == nil && r.origin.MayRead() != nil {
		f.followUps.expect(op, in, r.origin)
	}
	traced.End(err)
	return f.status(r, err)
}

// MakeContext implements [lazycontext.Maker]. The context has an id for the logs, which consists of a
// prefix for this mount and the kernel's number. The nodes log it, too.
func (r *request) MakeContext() (context.Context, context.CancelFunc) {
	r.front.mayWait(r.unique) // apart from tracing, only code that may wait looks at the context
	id := r.front.requests + strconv.FormatUint(r.unique, 10)
	ctx, cancel := context.WithCancel(fs.WithRequestID(context.Background(), id))
	timer := time.AfterFunc(fatalPoll, r.checkAbandoned)
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

// checkAbandoned ends the request's context if no thread waits for the answer any more. Otherwise
// it checks again later: the kernel reports only the first signal, so after a harmless one, a fatal
// one may follow without notice. It may run once more after the request has ended, which has no
// effect.
func (r *request) checkAbandoned() {
	if r.waiting.Err() != nil {
		return
	}
	if r.abandoned() {
		r.waiting.End()
		return
	}
	time.AfterFunc(fatalPoll, r.checkAbandoned)
}

// abandoned reports whether the waiting thread is being killed, or the whole mount has ended.
func (r *request) abandoned() bool {
	select {
	case <-r.interrupt:
	default:
		return false
	}
	if dying(r.pid) || r.front.dev.dead() {
		return true
	}
	if !r.signalled {
		r.signalled = true
		r.front.stats.survived.Add(1)
	}
	return false
}

// status returns the errno for the answer. It logs the error if the errno hides the cause.
func (f *front) status(r *request, err error) fuse.Status {
	if err == nil {
		return fuse.OK
	}
	errno := errnoOf(err)
	if errno == syscall.EINTR {
		f.stats.interrupts.Add(1)
	}
	if hidesCause(errno) {
		f.errors.log(r, errno, err)
	}
	return fuse.Status(errno)
}

// caller returns the owner of a new file, and the umask, which the kernel has not applied.
func (r *request) caller(umask uint32) vfs.Caller {
	return vfs.Caller{UID: r.in.Uid, GID: r.in.Gid, Umask: umask & fs.ModePerm}
}

// ino returns the inode of the request.
func (r *request) ino() fs.Ino { return r.front.inoOf(r.in.NodeId) }
