package metarpc

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// Attach implements fs.Meta. ctx limits only the opening of the stream, not its life.
func (c *Client) Attach(ctx context.Context, s fs.Session, held fs.Held) (fs.Stream, error) {
	hello := &metapb.Hello{Session: toSession(s), Pins: each(held.Pins, toIno), Leases: toHeld(held.Leases),
		Flushed: held.Flushed, CanResume: held.CanResume, Suspension: held.Work.Suspension,
		Bases: each(held.Work.Bases, toBase), Locked: each(held.Work.Locked, toIno), MovesLocks: held.Work.MovesLocks}
	if err := checkHello(hello); err != nil {
		return nil, err
	}
	var session *stream
	err := c.retry(ctx, "attach", func(ctx context.Context, v leaderRef, conn grpc.ClientConnInterface) (err error) {
		session, err = c.attach(ctx, v, conn, hello)
		return err
	})
	if err != nil {
		return nil, err
	}
	return session, nil
}

// attach opens a stream that lives as long as the Client. Until it is open, ctx can cancel it.
func (c *Client) attach(ctx context.Context, v leaderRef, conn grpc.ClientConnInterface, hello *metapb.Hello) (*stream, error) {
	life, cancel := context.WithCancel(c.base)
	stop := context.AfterFunc(ctx, cancel)
	rpc, err := open(life, conn, hello)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		cancel()
		return nil, err
	}
	s := &stream{client: c, view: v, rpc: rpc, life: life, cancel: cancel}
	c.finder.spawn(s.closeOnNewLeader)
	return s, nil
}

// open sends the Hello and waits for the header that confirms the session.
func open(ctx context.Context, conn grpc.ClientConnInterface, hello *metapb.Hello) (metapb.Meta_AttachClient, error) {
	rpc, err := metapb.NewMetaClient(conn).Attach(ctx, callOptions()...)
	if err != nil {
		return nil, err
	}
	// If Send fails, it returns io.EOF; Header or Recv return the actual error.
	sent := rpc.Send(&metapb.FromMount{Kind: &metapb.FromMount_Hello{Hello: hello}})
	header, err := rpc.Header()
	if err != nil {
		return nil, err
	}
	if len(header.Get(attachedHeader)) == 0 {
		_, err = rpc.Recv()
		if err == nil {
			err = fmt.Errorf("attach: the server sent an event before its header: %w", fs.ErrInternal)
		}
		return nil, err
	}
	return rpc, sent
}

// stream is the connection of a session to the leader.
type stream struct {
	client *Client
	view   leaderRef // the leader that it is connected to
	rpc    metapb.Meta_AttachClient
	life   context.Context
	cancel context.CancelFunc // cancels life
	closed atomic.Bool

	mu sync.Mutex
	// Ends the check for another leader; nil while no reply is outstanding.
	stopRecheck func()
}

// closeOnNewLeader ends the stream when another node has become the leader.
func (s *stream) closeOnNewLeader() {
	select {
	case <-s.client.finder.movedFrom(s.view):
		s.cancel()
	case <-s.life.Done():
	}
}

// awaitReply starts to check for another leader, until gotReply is called.
func (s *stream) awaitReply() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopRecheck == nil {
		s.stopRecheck = s.client.recheckLeader(s.life, s.view, s.cancel)
	}
}

func (s *stream) gotReply() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopRecheck != nil {
		s.stopRecheck()
		s.stopRecheck = nil
	}
}

// Send implements fs.Stream.
func (s *stream) Send(b fs.Keepalive) error {
	beat := toBeat(b)
	if err := checkBeat(beat); err != nil {
		return err
	}
	if err := s.rpc.Send(&metapb.FromMount{Kind: &metapb.FromMount_Beat{Beat: beat}}); err != nil {
		return s.fail(err)
	}
	s.awaitReply()
	return nil
}

// Recv implements fs.Stream.
func (s *stream) Recv() (fs.Event, error) {
	m, err := s.rpc.Recv()
	if err != nil {
		return fs.Event{}, s.fail(err)
	}
	s.gotReply()
	n := fromNotice(m)
	s.client.peers.learn(n.Nodes)
	return n, nil
}

// fail returns the reason why the stream ended. If another attempt makes sense, the client looks
// for the leader again.
func (s *stream) fail(err error) error {
	s.cancel()
	if s.closed.Load() || s.client.base.Err() != nil {
		return fmt.Errorf("session stream: %w", fs.ErrClosed)
	}
	again, err := retryable(err)
	if again {
		s.client.finder.dropLeader(s.view, hintOf(err), err)
	}
	return fmt.Errorf("session stream to %s: %w", s.view.addr, err)
}

// Close implements fs.Stream.
func (s *stream) Close() error {
	s.closed.Store(true)
	s.cancel()
	return nil
}
