package rpc

import (
	"context"

	"google.golang.org/grpc"
)

// longStream limits the messages of a long-lived stream. The first message is admitted like any request.
// Later ones are not, because the server waits for them almost all of the time; see limitFrames.
//
// A large message also takes memory for its decoded form, until the handler asks for the next one. The
// first keeps it until the next has arrived, because the leader keeps the leases of a hello that long.
type longStream struct {
	grpc.ServerStream
	admission *admission
	method    string
	handling  context.Context // ends when the handler has returned

	// RecvMsg is called by one goroutine only.
	received       int
	releaseDecoded func() // may be repeated
}

// Context includes the id of the request that opened the stream.
func (l *longStream) Context() context.Context { return receiveRequestID(l.ServerStream.Context()) }

func (l *longStream) RecvMsg(msg any) error {
	request := &boundedRequest{msg: msg, limit: limitOf(l.method), reserve: l.reserveDecoded}
	if l.received++; l.received == 1 {
		return l.receiveFirst(request)
	}
	if l.received > 2 {
		l.releaseDecoded()
	}
	return l.admission.receive(l.ServerStream, request, l.method, callerFrom(l.Context()),
		l.admission.streamSilenceMax, func() int64 { return 0 })
}

func (l *longStream) receiveFirst(request *boundedRequest) error {
	budget, err := l.admission.admit(l.Context(), l.method)
	if err != nil {
		return err
	}
	defer budget.release()
	request.reserve = func(size, growth int64) error {
		if l.method == metaAttach { // for other methods, gRPC goes on to read until the end of the stream
			budget.shrinkTo(size)
		}
		return l.reserveDecoded(size, growth)
	}
	return budget.receiveBounded(l.ServerStream, request)
}

// reserveDecoded waits until the budgets allow a message to be decoded.
func (l *longStream) reserveDecoded(size, growth int64) error {
	l.releaseDecoded()
	n := size + growth
	if n <= requestWindow {
		return nil
	}
	c := decodedKeepalives
	if l.received == 1 {
		c = decodedHellos
	}
	budgets := l.admission.budgetsOf(callerFrom(l.Context()), c)
	if err := budgets.acquire(l.Context(), n); err != nil {
		return err
	}
	stop := context.AfterFunc(l.handling, func() { budgets.release(n) })
	l.releaseDecoded = func() {
		if stop() {
			budgets.release(n)
		}
	}
	return nil
}
