package rpc

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	"dfs/cluster/rpcerr"
)

const (
	// replyMin is the least that a reply counts as. Most replies are smaller.
	replyMin = 16 << 10
	// replyTimeout limits the time until the peer has taken a reply. A peer that keeps taking bytes
	// gets more time; see progressTimeout.
	replyTimeout = time.Minute
)

// replySizes lists the methods whose replies may be larger than replyMin, with the largest reply to
// a given request.
var replySizes = map[string]func(request any) int64{
	"/dfs.blob.v1.Blobs/Get": func(r any) int64 {
		q, ok := r.(interface{ GetN() uint32 })
		if !ok {
			return receiveMax
		}
		return min(int64(q.GetN())+256<<10, receiveMax) // whole chunks and their checksums
	},
	"/dfs.meta.v1.Meta/Readdir": func(r any) int64 {
		q, ok := r.(interface{ GetLimit() uint32 })
		if !ok {
			return MessageMax
		}
		return min(int64(q.GetLimit())*512, MessageMax)
	},
	// A result can be forty times as large as the smallest operation. The decoded transaction, which
	// exists until the reply does, can be 16 times as large as the command.
	"/dfs.meta.v1.Meta/Commit": func(r any) int64 {
		q, ok := r.(interface{ GetCommand() []byte })
		if !ok {
			return MessageMax
		}
		n := int64(len(q.GetCommand()))
		return min(40*n, 2<<20) + 16*n
	},
	"/dfs.meta.v1.Meta/Layout":           fixedSize(5 << 20),
	"/dfs.meta.v1.Meta/Getxattr":         fixedSize(80 << 10),
	"/dfs.meta.v1.Meta/Listxattr":        fixedSize(320 << 10),
	"/dfs.meta.v1.Meta/Abort":            fixedSize(2 << 20),
	"/dfs.meta.v1.Cluster/Status":        fixedSize(MessageMax),
	"/dfs.meta.v1.Cluster/Tokens":        fixedSize(64 << 10),
	"/dfs.meta.v1.Cluster/Transactions":  fixedSize(MessageMax),
	"/dfs.meta.v1.Cluster/Transaction":   fixedSize(MessageMax),
	"/dfs.meta.v1.Cluster/Raft":          fixedSize(1 << 20),
	"/dfs.meta.v1.Cluster/Explain":       fixedSize(MessageMax),
	"/dfs.meta.v1.Cluster/Blobs":         fixedSize(1 << 20),
	"/dfs.blob.v1.Blobs/List":            fixedSize(MessageMax),
	"/dfs.cluster.v1.Certificates/Renew": fixedSize(64 << 10),
}

func fixedSize(n int64) func(any) int64 { return func(any) int64 { return n } }

// replyBudget is the memory that one reply takes from the budgets. It is taken before the reply is
// made and returned when gRPC has written the reply. gRPC queues replies without a limit, even
// after the call has ended. Without this budget, a peer that sends requests and never reads could
// fill the node's memory.
type replyBudget struct {
	admission *admission
	caller    caller
	method    string
	budgets   budgetPair

	mu      sync.Mutex
	held    int64 // bytes taken; 0 after release
	timeout *progressTimeout
}

// reserveReply waits until the budgets allow the largest reply to request.
func (in *admission) reserveReply(ctx context.Context, from caller, method string, request any) (*replyBudget, error) {
	cl, size := otherReplies, int64(replyMin)
	if of := replySizes[method]; of != nil {
		size = max(size, of(request))
	}
	switch method {
	case "/dfs.blob.v1.Blobs/Get":
		cl = blobReplies
	case "/dfs.meta.v1.Meta/Commit":
		cl = txReplies
	case "/dfs.meta.v1.Meta/Layout", "/dfs.meta.v1.Meta/Readdir", "/dfs.meta.v1.Meta/Getxattr", "/dfs.meta.v1.Meta/Listxattr":
		cl = readReplies
	}
	a := &replyBudget{admission: in, caller: from, method: method, held: size, budgets: in.budgetsOf(from, cl)}
	if err := a.budgets.acquire(ctx, size); err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	return a, nil
}

// send sends the reply. The budget is returned when the peer has taken the reply, or when it has
// failed to take it in time and its connection is closed.
func (a *replyBudget) send(ss grpc.ServerStream, reply any) error {
	if a == nil { // the handler has not received a request
		return ss.SendMsg(reply)
	}
	err := ss.SendMsg(&trackedReply{msg: reply, budget: a})
	if err != nil {
		a.release()
	}
	return err
}

// release returns what is left of the budget. It may be repeated.
func (a *replyBudget) release() {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.timeout != nil {
		a.timeout.stop()
		a.caller.pendingReplies().remove(a)
	}
	a.shrinkTo(0)
}

// shrinkTo keeps at most the given number of bytes reserved, and releases the rest. The caller holds mu.
func (a *replyBudget) shrinkTo(to int64) {
	if a.held <= to {
		return
	}
	a.budgets.release(a.held - to)
	a.held = to
}

// trackedReply is a reply whose budget is returned once it is sent.
type trackedReply struct {
	msg    any
	budget *replyBudget
}

// emptyBytes has length 0. Its capacity is above gRPC's threshold for buffers that are
// reference-counted, so that gRPC reports when it frees the buffer.
var emptyBytes = make([]byte, 0, 2<<10)

// endMarker returns an empty buffer to be sent behind the n bytes of the reply. When gRPC frees the
// buffer, the reply has been written or given up, and the budget is returned. gRPC does not free
// the buffers of a connection that ends; pendingReplies does that part.
func (a *replyBudget) endMarker(n int) mem.Buffer {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.shrinkTo(max(int64(n), replyMin))
	a.timeout = newProgressTimeout(a.admission.replyTimeout, a.caller.sent, func() {
		a.admission.warn(a.caller, "connection closed: the peer did not read a reply in time",
			"method", a.method, "within", a.admission.replyTimeout)
		a.caller.disconnect()
		a.release()
	})
	a.caller.pendingReplies().add(a)
	empty := emptyBytes
	return mem.NewBuffer(&empty, (*releaseOnFree)(a))
}

// pendingReplies are the replies that wait to be sent on one connection. When it is closed, their
// budgets are returned.
type pendingReplies struct {
	mu     sync.Mutex // may be locked while a replyBudget's mu is held
	all    map[*replyBudget]struct{}
	closed bool
}

// add registers a reply. If the connection has been closed already, the reply's timeout returns its
// budget.
func (u *pendingReplies) add(a *replyBudget) {
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.all == nil {
		u.all = make(map[*replyBudget]struct{})
	}
	if !u.closed {
		u.all[a] = struct{}{}
	}
}

func (u *pendingReplies) remove(a *replyBudget) {
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.all, a)
}

// releaseAll is called when the connection is closed.
func (u *pendingReplies) releaseAll() {
	u.mu.Lock()
	all := slices.Collect(maps.Keys(u.all))
	u.closed = true
	u.mu.Unlock()
	for _, a := range all {
		a.release()
	}
}

// releaseOnFree is the buffer pool of an endMarker: freeing the marker returns the budget.
type releaseOnFree replyBudget

// Get implements mem.BufferPool. gRPC never calls it for this pool.
func (*releaseOnFree) Get(n int) *[]byte { b := make([]byte, n); return &b }

func (t *releaseOnFree) Put(*[]byte) { (*replyBudget)(t).release() }
