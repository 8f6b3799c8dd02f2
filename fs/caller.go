package fs

import "context"

// Owner is the identity in a TLS certificate. It is the zero value without TLS.
type Owner struct {
	Name  string
	Role  string
	Scope Scope // what the certificate is restricted to
}

// Caller is the origin of an RPC, as the serving node knows it.
type Caller struct {
	Owner   Owner     // from the certificate of the connection
	Session SessionID // the session that the caller says it reads under; 0: none
	Epoch   Epoch     // the epoch of that session
}

type (
	callerKey  struct{}
	sessionKey struct{}
)

// WithCaller attaches the caller of an RPC to its context. The server side does this.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// CallerOf returns the caller that WithCaller attached. If there is none, it returns the zero
// Caller, which may do everything: the call comes from the node itself, or there is no TLS.
func CallerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}

// WithSession returns a context whose RPCs say which session they read under, so that nodes can
// check what the session may see. For a session that may see the whole tree it returns ctx
// unchanged.
func WithSession(ctx context.Context, s *Session) context.Context {
	if !s.HidesFiles() {
		return ctx
	}
	return context.WithValue(ctx, sessionKey{}, Caller{Session: s.ID, Epoch: s.Epoch})
}

// SessionOf returns the session that WithSession attached; 0 if there is none. The client side uses
// it.
func SessionOf(ctx context.Context) (SessionID, Epoch) {
	c, _ := ctx.Value(sessionKey{}).(Caller)
	return c.Session, c.Epoch
}

// RequestIDMax is the maximum length of a request id, bytes.
const RequestIDMax = 64

type requestIDKey struct{}

// WithRequestID attaches a request id to a context. Calls to other nodes carry the id along and log
// it, so that the log lines of one request can be found on all machines. The id has no other
// effect.
func WithRequestID(ctx context.Context, id string) context.Context {
	return context.WithValue(ctx, requestIDKey{}, id)
}

// RequestID returns the request id of a context; empty if there is none.
func RequestID(ctx context.Context) string {
	id, _ := ctx.Value(requestIDKey{}).(string)
	return id
}
