package fs

import (
	"context"
	"sort"
)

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

// Actor is who has asked a mount or a gateway for a change. It is that client's word, and decides
// nothing. The zero value is an unknown actor.
type Actor struct {
	Known   bool
	UID     uint32
	Account string // on a gateway; it may also name a certificate
}

// ActorNameMax bounds each name in an Actor, an Operator and a Deleter, bytes.
const ActorNameMax = 128

// Actors says who has asked for the operations of a transaction. It is sorted by From.
type Actors []ActorRun

// ActorRun is the actor of the operations from an index on, up to the next run.
type ActorRun struct {
	From int
	Actor
}

// Add sets the actor of the operations from an index on, which is above all earlier ones.
func (a *Actors) Add(from int, by Actor) {
	if a.Of(from) != by {
		*a = append(*a, ActorRun{from, by})
	}
}

// Of returns the actor of an operation.
func (a Actors) Of(op int) Actor {
	if n := sort.Search(len(a), func(i int) bool { return a[i].From > op }); n > 0 {
		return a[n-1].Actor
	}
	return Actor{}
}

// Under returns the actor as whom the cluster treats a user of a session with a Squash.
func (a Actor) Under(s Squash) Actor {
	if a.Known {
		a.UID, _ = s.Map(a.UID, 0)
	}
	return a
}

// Operator is the origin of a call that needs the role admin.
type Operator struct {
	Certificate string // empty without TLS
	Peer        string // the address of the caller
	User        string // the caller's own word
}

type operatorKey struct{}

// WithOperator attaches an operator to a context. A client sets only User.
func WithOperator(ctx context.Context, o Operator) context.Context {
	return context.WithValue(ctx, operatorKey{}, o)
}

// OperatorOf returns what WithOperator has attached, or the zero value.
func OperatorOf(ctx context.Context) Operator {
	o, _ := ctx.Value(operatorKey{}).(Operator)
	return o
}
