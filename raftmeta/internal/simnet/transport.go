package simnet

import (
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Transport is the end of a Network at one server. It refuses all messages until ServeAs is called.
type Transport struct {
	net         *Network
	addr        raft.ServerAddress
	id          raft.ServerID
	inbox       chan raft.RPC
	onHeartbeat atomic.Pointer[func(raft.RPC)]
	closeOnce   sync.Once
	closed      chan struct{}
}

// ServeAs implements consensus.Addressed.
func (t *Transport) ServeAs(id raft.ServerID) {
	t.id = id
	t.net.listeners.Store(t.addr, t)
}

// OnEnd implements consensus.Addressed.
func (*Transport) OnEnd(func()) {}

// AddressOf implements consensus.Addressed.
func (*Transport) AddressOf(_ raft.ServerID, at raft.ServerAddress) raft.ServerAddress { return at }

// Close implements raft.WithClose. Messages that were sent before still arrive.
func (t *Transport) Close() error {
	t.closeOnce.Do(func() { close(t.closed) })
	return nil
}

func (t *Transport) isClosed() bool {
	select {
	case <-t.closed:
		return true
	default:
		return false
	}
}

func (t *Transport) receive(rpc raft.RPC) {
	m, ok := rpc.Command.(*raft.AppendEntriesRequest)
	isHeartbeat := ok && m.PrevLogEntry == 0 && len(m.Entries) == 0 && m.LeaderCommitIndex == 0
	if handle := t.onHeartbeat.Load(); isHeartbeat && handle != nil {
		(*handle)(rpc)
		return
	}
	select {
	case t.inbox <- rpc:
	case <-t.closed:
	}
}

func (t *Transport) send(id raft.ServerID, to raft.ServerAddress, request func() any, snapshot []byte) *call {
	c := &call{from: t, id: id, to: to, request: request, snapshot: snapshot}
	c.start()
	return c
}

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.inbox }

// LocalAddr implements raft.Transport.
func (t *Transport) LocalAddr() raft.ServerAddress { return t.addr }

// SetHeartbeatHandler implements raft.Transport.
func (t *Transport) SetHeartbeatHandler(handle func(raft.RPC)) { t.onHeartbeat.Store(&handle) }

// EncodePeer implements raft.Transport.
func (*Transport) EncodePeer(_ raft.ServerID, at raft.ServerAddress) []byte { return []byte(at) }

// DecodePeer implements raft.Transport.
func (*Transport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// AppendEntries implements raft.Transport.
func (t *Transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	return await(t.send(id, to, copies(req), nil), resp)
}

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(id raft.ServerID, to raft.ServerAddress, req *raft.RequestVoteRequest,
	resp *raft.RequestVoteResponse) error {
	return await(t.send(id, to, copies(req), nil), resp)
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, req *raft.RequestPreVoteRequest,
	resp *raft.RequestPreVoteResponse) error {
	return await(t.send(id, to, copies(req), nil), resp)
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, req *raft.TimeoutNowRequest,
	resp *raft.TimeoutNowResponse) error {
	return await(t.send(id, to, copies(req), nil), resp)
}

// InstallSnapshot implements raft.Transport.
func (t *Transport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, req *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader) error {
	snapshot, err := io.ReadAll(data)
	if err != nil {
		return err
	}
	return await(t.send(id, to, copies(req), snapshot), resp)
}
