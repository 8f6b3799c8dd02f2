// Package simnet is a network in memory for Raft's messages, for tests in fake time.
//
// The test decides the Fate of each request and reply. Otherwise a Transport behaves like
// consensus.Transport: it reaches a server only under the server's own id, passes heartbeats to
// their handler, and keeps the messages of a pipeline in order. Caveat: it copies messages instead
// of encoding them, and the copies share the data of log entries.
package simnet

import (
	"bytes"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Message is a request or a reply.
type Message struct {
	From, To raft.ServerAddress
	Body     any // a pointer to one of Raft's message types; must not be changed
}

// Fate says what the network does with a message.
type Fate struct {
	Delay  time.Duration // until the message arrives; must be positive, so that fake time advances
	Lost   bool          // the message does not arrive, and the caller waits for its time-out
	Reset  bool          // the message does not arrive, and the caller gets an error after Delay
	Repeat time.Duration // if positive, a copy of a request arrives after this time in any case
}

// Network connects Transports.
type Network struct {
	// Route is called when a message is sent, by many goroutines at once.
	Route func(Message) Fate
	// Timeout is how long a caller waits for a reply.
	Timeout time.Duration

	listeners sync.Map // the newest *Transport at each raft.ServerAddress
}

var (
	errReset   = errors.New("simnet: connection reset")
	errTimeout = errors.New("simnet: no reply in time")
)

// Listen returns a Transport at addr. Once it serves, it replaces the earlier one at that address,
// and gets the messages that are in flight.
func (n *Network) Listen(addr raft.ServerAddress) *Transport {
	return &Transport{net: n, addr: addr, inbox: make(chan raft.RPC), closed: make(chan struct{})}
}

// call is a request in flight.
type call struct {
	from     *Transport
	id       raft.ServerID
	to       raft.ServerAddress
	request  func() any // returns a new copy
	snapshot []byte
	after    <-chan struct{} // handled of the call before it in a pipeline; may be nil

	sent    time.Time
	handled chan struct{}
	reply   chan raft.RPCResponse
}

// start sends the request. It does not block.
func (c *call) start() {
	c.sent, c.handled, c.reply = time.Now(), make(chan struct{}), make(chan raft.RPCResponse, 1)
	if c.from.isClosed() {
		return
	}
	fate := c.from.net.Route(Message{c.from.addr, c.to, c.request()})
	time.AfterFunc(fate.Delay, func() { c.arrive(fate) })
	if fate.Repeat > 0 {
		time.AfterFunc(fate.Repeat, func() { c.deliver() })
	}
}

// arrive delivers the request and then its reply, as far as their fates allow.
func (c *call) arrive(fate Fate) {
	if c.after != nil {
		<-c.after
	}
	if fate.Lost || fate.Reset {
		close(c.handled)
		c.finish(fate, raft.RPCResponse{})
		return
	}
	reply := c.deliver()
	close(c.handled)
	fate = c.from.net.Route(Message{c.to, c.from.addr, reply.Response})
	time.Sleep(fate.Delay)
	c.finish(fate, reply)
}

func (c *call) finish(fate Fate, reply raft.RPCResponse) {
	if fate.Reset {
		c.reply <- raft.RPCResponse{Error: errReset}
	} else if !fate.Lost {
		c.reply <- reply
	}
}

// deliver passes a copy of the request to its server, and waits for the reply.
func (c *call) deliver() raft.RPCResponse {
	found, _ := c.from.net.listeners.Load(c.to)
	to, _ := found.(*Transport)
	if to == nil || to.id != c.id || to.isClosed() {
		return raft.RPCResponse{Error: errReset}
	}
	replies := make(chan raft.RPCResponse, 1)
	to.receive(raft.RPC{Command: c.request(), Reader: bytes.NewReader(c.snapshot), RespChan: replies})
	select {
	case reply := <-replies:
		if !to.isClosed() {
			return reply
		}
	case <-to.closed:
	}
	return raft.RPCResponse{Error: errReset}
}

// await waits for the reply to c, and stores it in resp.
func await[Response any](c *call, resp *Response) error {
	timeout := time.NewTimer(time.Until(c.sent.Add(c.from.net.Timeout)))
	defer timeout.Stop()
	select {
	case reply := <-c.reply:
		if got, ok := reply.Response.(*Response); ok {
			*resp = *got
		}
		return reply.Error
	case <-timeout.C:
		return errTimeout
	case <-c.from.closed:
		return raft.ErrTransportShutdown
	}
}

// copies returns a function that returns copies of req as it is now. Raft reuses its requests.
func copies[Request any](req *Request) func() any {
	sent := *req
	return func() any { return new(sent) }
}
