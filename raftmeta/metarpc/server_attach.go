package metarpc

import (
	"fmt"

	"google.golang.org/grpc/metadata"

	"dfs/cluster/rpcerr"
	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// attachedHeader is sent after the implementation has accepted the session. From then on the stream
// is open.
const attachedHeader = "dfs-attached"

var errTooManySessions = fmt.Errorf("the cluster has %d mounts and gateways, which is the limit; stop one: %w",
	sessionsMax, fs.ErrBusy)

// Attach implements metapb.MetaServer.
func (s *Server) Attach(stream metapb.Meta_AttachServer) error {
	select {
	case s.streams <- struct{}{}:
		defer func() { <-s.streams }()
	default:
		return rpcerr.ToStatus(errTooManySessions)
	}
	session, err := s.attach(stream)
	if err != nil {
		return rpcerr.ToStatus(err)
	}
	if err := stream.SendHeader(metadata.Pairs(attachedHeader, "1")); err != nil {
		s.closeStream(session)
		return err // already a gRPC status
	}
	return s.relay(stream, session)
}

func (s *Server) attach(stream metapb.Meta_AttachServer) (fs.Stream, error) {
	first, err := stream.Recv()
	if err != nil {
		return nil, fmt.Errorf("attach: receive the hello: %w", rpcerr.FromStatus(err))
	}
	hello := first.GetHello()
	if hello == nil {
		return nil, invalid("attach: the first message is not a hello")
	}
	if err := checkHello(hello); err != nil {
		return nil, err
	}
	held := fs.Held{Pins: each(hello.GetPins(), fromIno), Leases: fromLeases(withoutGaps(hello.GetLeases())),
		Flushed: hello.GetFlushed(), CanResume: hello.GetCanResume(), Work: fs.Work{Suspension: hello.GetSuspension(),
			Bases: each(hello.GetBases(), fromBase), Locked: each(hello.GetLocked(), fromIno), MovesLocks: hello.GetMovesLocks()}}
	return s.meta.Attach(stream.Context(), fromSession(hello.GetSession()), held)
}

// relay forwards events from the session to the mount, and keepalives in the other direction, until
// either side ends. The goroutine ends at the latest when the handler returns, because that closes
// the gRPC stream.
func (s *Server) relay(stream metapb.Meta_AttachServer, session fs.Stream) error {
	up := make(chan error, 1)
	s.relays.Add(1)
	go func() {
		defer s.relays.Done()
		up <- relayKeepalives(stream, session)
		s.closeStream(session) // ends Recv below
	}()
	for {
		n, err := session.Recv()
		if err == nil {
			err = stream.Send(toNotice(n))
		}
		if err != nil {
			return ended(up, err)
		}
	}
}

// ended returns the reason why the stream ended. An error on the mount's side comes first, because
// it also makes the other side fail.
func ended(up <-chan error, down error) error {
	select {
	case err := <-up:
		if err != nil {
			return rpcerr.ToStatus(err)
		}
		return nil
	default:
		return rpcerr.ToStatus(down)
	}
}

// relayKeepalives forwards keepalives to the session. It returns nil when the mount has
// disconnected.
func relayKeepalives(stream metapb.Meta_AttachServer, session fs.Stream) error {
	for {
		m, err := stream.Recv()
		if err != nil {
			return nil // the mount has disconnected, so nobody can receive the error
		}
		beat := m.GetBeat()
		if beat == nil {
			return invalid("session stream: expected a keepalive")
		}
		if err := checkBeat(beat); err != nil {
			return err
		}
		if err := session.Send(fromBeat(beat)); err != nil {
			return err
		}
	}
}

func (s *Server) closeStream(session fs.Stream) {
	if err := session.Close(); err != nil {
		s.log.Debug("close the stream of a session", "err", err)
	}
}
