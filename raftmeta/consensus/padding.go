package consensus

import (
	"bytes"

	"github.com/hashicorp/raft"
)

// paddingMark begins the padding of a heartbeat. It is sent in a field that only older versions of
// hashicorp/raft read.
const paddingMark = "padding="

// padding is larger than a jumbo frame.
var padding = append([]byte(paddingMark), make([]byte, 10<<10)...)

// PassesLargePackets reports whether a server replies to a heartbeat that needs packets of the full size.
// The reply is as large, unless the server has an older version. This node must have been elected in the
// term. The call ends at the transport's time-out.
func (a *Adapter) PassesLargePackets(term uint64, s raft.Server) bool {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(a.cfg.Self),
		Addr: a.EncodePeer(a.cfg.Self, a.LocalAddr())}
	//lint:ignore SA1019 see paddingMark
	req := raft.AppendEntriesRequest{RPCHeader: header, Term: term, Leader: padding}
	return a.call(s.ID, s.Address, func(to raft.ServerAddress) error {
		return a.Transport.AppendEntries(s.ID, to, &req, &raft.AppendEntriesResponse{})
	}) == nil
}

// padReply pads the reply to a padded heartbeat.
func padReply(m *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	//lint:ignore SA1019 see paddingMark
	if bytes.HasPrefix(m.Leader, []byte(paddingMark)) {
		resp.Addr = padding
	}
}
