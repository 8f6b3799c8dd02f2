package rpc

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"dfs/cluster/rpcerr"
	"dfs/fs"
)

// class is a kind of message with a memory budget of its own. A class whose budget is used up does
// not delay the others.
type class int

const (
	smallRequests     class = iota // all requests not listed in methodLimits
	blobRequests                   // file data; held until it is on disk
	txRequests                     // transactions
	keepalives                     // later messages of long streams, while they arrive
	decodedHellos                  // first messages of long streams
	decodedKeepalives              // later ones; a hello may wait for the releases in them
	blobReplies                    // file data
	readReplies                    // metadata, for which the leader may wait until another mount has flushed
	txReplies                      // results of transactions, and until then the decoded transactions
	otherReplies                   // all other replies
	classCount                     // number of classes
)

// budgets limit the bytes of requests and replies in memory, per peer and in total. A request
// counts as receiveMax bytes until it has been received, and then as its decoded size until the call
// ends. A call beyond the budget waits. HTTP/2 flow control then keeps its request in the client,
// apart from the first requestWindow bytes. Replies are explained at replyBudget.
var budgets = [classCount]struct{ peer, all int64 }{
	smallRequests: {64 << 20, 512 << 20},
	blobRequests:  {64 << 20, 256 << 20},
	txRequests:    {32 << 20, 256 << 20},

	keepalives:        {64 << 20, 256 << 20},
	decodedHellos:     {receiveMax + attachGrowthMax, 256 << 20},
	decodedKeepalives: {receiveMax + attachGrowthMax, 256 << 20},

	blobReplies:  {64 << 20, 256 << 20},
	readReplies:  {64 << 20, 256 << 20},
	txReplies:    {144 << 20, 288 << 20}, // for two of the largest: one that waits, and the flush that it waits for
	otherReplies: {64 << 20, 256 << 20},
}

const (
	// receiveMax limits the size of any request: a blob or a transaction, and its envelope.
	receiveMax = max(fs.BlobMax, fs.TxBytesMax) + 64<<10
	// requestMax limits a request that contains only names and numbers.
	requestMax = 16 << 10
	// listMax limits a request that is a list of blob ids.
	listMax = 512 << 10

	// growthMax limits what decoding adds to a request; see growthOf. The largest wish of a commit adds
	// under 1.5 MiB, and the largest hello under 50 MiB. Methods that only nodes may call have no limit.
	growthMax       = 2 << 20
	attachGrowthMax = 64<<20 - receiveMax
	anyGrowth       = math.MaxInt64

	// messageTimeout limits the time to receive an admitted request. A peer whose bytes keep
	// arriving gets more time; see progressTimeout.
	messageTimeout = 30 * time.Second
	// streamSilenceMax limits the time between two messages of a long stream. Mounts send four
	// keepalives per session timeout, which is at most an hour.
	streamSilenceMax = 20 * time.Minute
)

// requestLimit describes the requests of a method.
type requestLimit struct {
	class        class
	size, growth int64 // at most, in bytes
}

// methodLimits lists the methods whose requests may be larger than requestMax.
var methodLimits = map[string]requestLimit{
	"/dfs.blob.v1.Blobs/Stage":  {blobRequests, receiveMax, growthMax},
	"/dfs.meta.v1.Meta/Commit":  {txRequests, receiveMax, growthMax},
	metaAttach:                  {smallRequests, receiveMax, attachGrowthMax},
	"/dfs.blob.v1.Blobs/Commit": {smallRequests, listMax, anyGrowth},
	"/dfs.blob.v1.Blobs/Drop":   {smallRequests, listMax, anyGrowth},
	"/dfs.blob.v1.Blobs/Delete": {smallRequests, listMax, anyGrowth},

	"/dfs.blob.v1.Catalog/Judge": {smallRequests, listMax, anyGrowth},
	"/dfs.blob.v1.Work/Do":       {smallRequests, receiveMax, anyGrowth},

	chainStage: {blobRequests, pieceMax, growthMax},
}

func limitOf(method string) requestLimit {
	if l, ok := methodLimits[method]; ok {
		return l
	}
	return requestLimit{smallRequests, requestMax, growthMax}
}

// admission decides when the server receives a request, so that peers cannot exhaust the node's
// memory. A server has one.
type admission struct {
	log      *slog.Logger
	logLimit *rate.Limiter // of log lines
	total    [classCount]*semaphore.Weighted

	messageTimeout   time.Duration
	streamSilenceMax time.Duration
	replyTimeout     time.Duration
}

func newAdmission(log *slog.Logger) *admission {
	in := &admission{log: log, logLimit: rate.NewLimiter(1, 20), messageTimeout: messageTimeout,
		streamSilenceMax: streamSilenceMax, replyTimeout: replyTimeout}
	for c := range in.total {
		in.total[c] = semaphore.NewWeighted(budgets[c].all)
	}
	return in
}

// requestBudget is the memory that one call's request takes from the budgets.
type requestBudget struct {
	admission *admission
	caller    caller
	budgets   budgetPair
	held      int64
	method    string
	limit     requestLimit
}

// admit waits until the budgets allow another request.
func (in *admission) admit(ctx context.Context, method string) (*requestBudget, error) {
	limit := limitOf(method)
	from := callerFrom(ctx)
	t := &requestBudget{admission: in, caller: from, method: method, limit: limit, held: receiveMax,
		budgets: in.budgetsOf(from, limit.class)}
	if err := t.budgets.acquire(ctx, t.held); err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	return t, nil
}

// release returns all of it when the call ends.
func (t *requestBudget) release() { t.shrinkTo(0) }

// shrinkTo keeps at most the given number of bytes reserved, and releases the rest.
func (t *requestBudget) shrinkTo(to int64) {
	to = min(to, t.held)
	t.budgets.release(t.held - to)
	t.held = to
}

// receive receives the request and returns the part of the budget that it does not need.
func (t *requestBudget) receive(ss grpc.ServerStream, msg any) error {
	request := &boundedRequest{msg: msg, limit: t.limit}
	err := t.receiveBounded(ss, request)
	if err == nil {
		t.shrinkTo(request.decoded)
	}
	return err
}

// receiveBounded receives a message into the memory of the budget.
func (t *requestBudget) receiveBounded(ss grpc.ServerStream, request *boundedRequest) error {
	request.admitted = true
	return t.admission.receive(ss, request, t.method, t.caller, t.admission.messageTimeout, t.caller.received)
}

// receive receives one message. It closes the peer's connection if the message is not complete
// after limit and bytesMoved does not grow (see progressTimeout). A message that is too large or
// malformed is refused with the reason.
func (in *admission) receive(ss grpc.ServerStream, request *boundedRequest, method string, from caller,
	limit time.Duration, bytesMoved func() int64) error {
	cut := newProgressTimeout(limit, bytesMoved, func() {
		in.warn(from, "connection closed: a request was not received completely in time", "method", method, "within", limit)
		from.disconnect()
	})
	defer in.limitFrames(ss.Context(), method, from, request.admitted)()
	err := ss.RecvMsg(request)
	cut.stop()
	switch {
	case request.err != nil:
		in.warn(from, "request refused", "method", method, "err", request.err)
		return rpcerr.ToStatus(request.err)
	case err != nil && status.Code(err) == codes.ResourceExhausted: // larger than receiveMax
		err = fmt.Errorf("%s: %w", status.Convert(err).Message(), fs.ErrTooLarge)
		in.warn(from, "request refused", "method", method, "err", err)
		return rpcerr.ToStatus(err)
	}
	return err
}

func (in *admission) warn(from caller, msg string, args ...any) {
	if in.logLimit.Allow() {
		in.log.Warn(msg, append(args, "from", from.usage.name, "peer", from.addr)...)
	}
}

// tap checks every call when its headers arrive, before any of its request is received. It is called
// with a lock of gRPC's transport held, so it must not block.
func (in *admission) tap(ctx context.Context, info *tap.Info) (context.Context, error) {
	uncount, err := in.begin(ctx, info.FullMethodName)
	if err == nil {
		context.AfterFunc(ctx, uncount)
	}
	return callerFrom(ctx).frames.withStream(ctx), err
}

// begin checks whether the peer may make this call now, and counts the call in its usage until uncount. If the role
// does not allow the call, only the log gets the details.
func (in *admission) begin(ctx context.Context, method string) (uncount func(), err error) {
	from := callerFrom(ctx)
	if p := from.peer; !mayCall(p, method) && relayedFor(ctx, method) == "" {
		in.warn(from, "call refused: the certificate's role does not allow it", "method", method, "role", p.Role, "name", p.Name)
		return nil, rpcerr.ToStatus(fmt.Errorf("this certificate does not allow this call: %w", fs.ErrPermission))
	}
	var streams int32
	if isLongStream(method) {
		streams = 1
	}
	kind := &from.usage.longStreams
	if method == metaAttach {
		kind = &from.usage.sessions
	}
	allCalls, allStreams := from.usage.calls.Add(1), kind.Add(streams)
	uncount = func() {
		from.usage.calls.Add(-1)
		kind.Add(-streams)
	}
	switch {
	case allCalls > callsMax:
		err = fmt.Errorf("the peer has more than %d calls in progress: %w", callsMax, fs.ErrUnavailable)
	case method == metaOpenSession && from.usage.sessions.Load() >= sessionsMax,
		method == metaAttach && allStreams > sessionsMax+sessionsMargin:
		err = fmt.Errorf("the cluster has %d mounts from this machine, which is the limit; unmount one: %w",
			sessionsMax, fs.ErrBusy)
	case method != metaAttach && streams > 0 && allStreams > longStreamsMax:
		err = fmt.Errorf("the peer has more than %d open streams: %w", longStreamsMax, fs.ErrUnavailable)
	default:
		return uncount, nil
	}
	uncount()
	in.warn(from, "call refused", "method", method, "err", err)
	return nil, rpcerr.ToStatus(err)
}

const (
	metaOpenSession = "/dfs.meta.v1.Meta/OpenSession"
	metaAttach      = "/dfs.meta.v1.Meta/Attach"
)

// isLongStream reports whether a method is a stream that stays open for as long as the peer wants.
func isLongStream(method string) bool {
	switch method {
	case metaAttach, "/dfs.meta.v1.Cluster/Watch", "/dfs.meta.v1.Mirrors/Delta", "/dfs.meta.v1.Pieces/Send",
		"/dfs.meta.v1.Cluster/CheckMetadata", "/dfs.meta.v1.Cluster/DumpMetadata", chainFetch:
		return true
	}
	return false
}
