package rpc

import (
	"context"
	"net"
	"sync"
	"testing"

	"dfs/cluster/internal/endpoint"
	"dfs/test/must"
)

// A forwarder copies one direction of a connection, until a read or a write fails.
type forwarder func(to, from net.Conn)

// linkTo starts a TCP proxy in front of addr, and returns the proxy's address. The proxy closes a
// connection when the forwarder that writes to it returns, or when the test ends.
func linkTo(t *testing.T, addr string, requests, replies forwarder) string {
	ln := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	var running sync.WaitGroup
	start := func(forward forwarder, to, from net.Conn) {
		context.AfterFunc(t.Context(), func() { endpoint.Drop(to) })
		running.Go(func() {
			defer endpoint.Drop(to)
			forward(to, from)
		})
	}
	running.Go(func() {
		for near, err := ln.Accept(); err == nil; near, err = ln.Accept() {
			far := must.Get(net.Dial("tcp", addr))
			start(requests, far, near)
			start(replies, near, far)
		}
	})
	t.Cleanup(func() {
		must.Succeed(t, ln.Close())
		running.Wait()
	})
	return ln.Addr().String()
}
