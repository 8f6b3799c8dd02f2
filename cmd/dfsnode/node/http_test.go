package node

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"google.golang.org/grpc"

	"dfs/fs"
)

func TestStatusOverHTTP_IncludesTheNodesActivity(t *testing.T) {
	n, _ := tlsNode(t, false)
	for range 7 {
		_, _ = n.metrics.RPC.Unary(t.Context(), nil, &grpc.UnaryServerInfo{FullMethod: "/dfs.meta.v1.Meta/Getattr"},
			func(context.Context, any) (any, error) { return nil, nil })
	}
	answer := httptest.NewRecorder()
	n.http.serveStatus(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/status", nil))
	s := fs.Status{}
	if err := json.Unmarshal(answer.Body.Bytes(), &s); err != nil || s.Node != "n1" || s.Activity.Ops != 7 {
		t.Errorf("%v: %s", err, answer.Body)
	}
}
