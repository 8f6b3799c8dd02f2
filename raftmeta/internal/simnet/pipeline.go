package simnet

import (
	"time"

	"github.com/hashicorp/raft"
)

// inFlightMax is the number of requests of a pipeline that may await their replies.
const inFlightMax = 16

// pipeline implements raft.AppendPipeline. One goroutine sends on it, and then closes it.
type pipeline struct {
	from     *Transport
	id       raft.ServerID
	to       raft.ServerAddress
	last     <-chan struct{} // see call.after
	inFlight chan *future
	replied  chan raft.AppendFuture
	closed   chan struct{}
}

// AppendEntriesPipeline implements raft.Transport.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	p := &pipeline{from: t, id: id, to: to, inFlight: make(chan *future, inFlightMax),
		replied: make(chan raft.AppendFuture, inFlightMax), closed: make(chan struct{})}
	go p.awaitReplies()
	return p, nil
}

func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	c := &call{from: p.from, id: p.id, to: p.to, request: copies(req), after: p.last}
	c.start()
	p.last = c.handled
	f := &future{call: c, req: req, resp: resp, done: make(chan struct{})}
	select {
	case p.inFlight <- f:
		return f, nil
	case <-p.from.closed:
		return nil, raft.ErrPipelineShutdown
	}
}

func (p *pipeline) awaitReplies() {
	for f := range p.inFlight {
		f.err = await(f.call, f.resp)
		close(f.done)
		select {
		case p.replied <- f:
		case <-p.closed:
			return
		}
	}
}

func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.replied }

func (p *pipeline) Close() error {
	close(p.inFlight)
	close(p.closed)
	return nil
}

// future implements raft.AppendFuture.
type future struct {
	call *call
	req  *raft.AppendEntriesRequest
	resp *raft.AppendEntriesResponse
	err  error
	done chan struct{}
}

func (f *future) Error() error                          { <-f.done; return f.err }
func (f *future) Start() time.Time                      { return f.call.sent }
func (f *future) Request() *raft.AppendEntriesRequest   { return f.req }
func (f *future) Response() *raft.AppendEntriesResponse { return f.resp }
