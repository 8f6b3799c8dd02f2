package diagnosis

import (
	"context"
	"testing"

	"google.golang.org/grpc"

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
	s := healthy("a", "b").Status
	s.Nodes[0].Addr, s.Nodes[1].Addr = "h:1", "h:1"
	if got := AskMembers(t.Context(), c, s); got[0].Err != nil || got[1].Err == nil {
		t.Errorf("%+v", got)
	}
}
