package survey

import (
	"context"
	"testing"

	"google.golang.org/grpc"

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

func TestStatusOfAFullFollower_MayBeOld(t *testing.T) {
	full := statusOf("b")
	full.Nodes[1].Load.MetaFull = true
	if got := BestStatus(full, []diagnosis.NodeAnswer{{Status: full}, {Status: statusOf("c")}}); got.Node != "c" {
		t.Errorf("the status of node %s counts", got.Node)
	}
}
