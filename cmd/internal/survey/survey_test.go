package survey

import (
	"context"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
	"dfs/raftmeta/metapb"
	"dfs/raftmeta/metarpc"
	"dfs/test/must"
)

// nodeA is a connection to the node a.
type nodeA struct{ grpc.ClientConnInterface }

func (nodeA) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	reply.(*metapb.StatusReply).Node = "a"
	return nil
}

func TestAskMembers_TakesNoReplyFromAMemberThatHasGotAnothersAddress(t *testing.T) {
	c := must.Get(metarpc.NewClient(metarpc.Config{Peers: []string{"h:1"},
		Dial: func(string) (grpc.ClientConnInterface, error) { return nodeA{}, nil }}))
	defer c.Close() // never fails
	s := statusOf("a")
	s.Nodes[0].Addr, s.Nodes[1].Addr = "h:1", "h:1"
	if got := AskMembers(t.Context(), c, s); got[0].Err != nil || got[1].Err == nil {
		t.Errorf("%+v", got)
	}
}

// statusOf returns the status of a member of a cluster in which a leads.
func statusOf(node fs.NodeID) *fs.Status {
	s := &fs.Status{Cluster: "c", Node: node, Leader: "a", Quorum: true, Commit: 9, Replicas: 3}
	for _, id := range []fs.NodeID{"a", "b"} {
		s.Nodes = append(s.Nodes, fs.NodeStatus{NodeInfo: fs.NodeInfo{ID: id, State: fs.NodeAlive}, Member: true})
	}
	return s
}

// replying is a connection to a node with a fixed status.
type replying struct {
	grpc.ClientConnInterface
	status *metapb.StatusReply
}

func (r replying) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	proto.Merge(reply.(*metapb.StatusReply), r.status)
	return nil
}

// A follower cannot know that it lacks entries, so its own indexes may agree.
func TestCurrentStatus_IsThatOfTheLeaderOrElseOfTheNewestNode(t *testing.T) {
	for _, leads := range []bool{true, false} {
		dial := func(addr string) (grpc.ClientConnInterface, error) {
			index := map[string]uint64{"a:1": 90, "b:1": 9}[addr]
			s := &metapb.StatusReply{Cluster: "c", Node: addr[:1], Leader: "a", Quorum: leads,
				Applied: index, Commit: index, Replicas: 3}
			for _, id := range []string{"a", "b"} {
				s.Nodes = append(s.Nodes, &metapb.NodeStatus{Info: &metapb.NodeInfo{Id: id, Addr: id + ":1"}, Member: true})
			}
			return replying{status: s}, nil
		}
		c := must.Get(metarpc.NewClient(metarpc.Config{Peers: []string{"b:1"}, Dial: dial}))
		defer c.Close() // never fails
		if s := must.Get(CurrentStatus(t.Context(), c)); s.Node != "a" {
			t.Errorf("with a quorum: %t; the status of node %s counts", leads, s.Node)
		}
	}
}

func TestStatusOfAFullFollower_MayBeOld(t *testing.T) {
	full := statusOf("b")
	full.Nodes[1].Load.MetaFull = true
	if got := BestStatus(full, []diagnosis.NodeAnswer{{Status: full}, {Status: statusOf("c")}}); got.Node != "c" {
		t.Errorf("the status of node %s counts", got.Node)
	}
}
