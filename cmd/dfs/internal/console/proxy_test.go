package console

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cmd/dfs/internal/admin"
)

// silentFirstNode never answers for the node a.
type silentFirstNode struct{}

func (silentFirstNode) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host == "a" {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody, Request: r}, nil
}

func TestProxy_LeavesANodeThatIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &proxy{admin: &admin.Options{}, nodes: []string{"a", "b"}, manages: silentFirstNode{}}
		p.admin.Timeout = 10 * time.Second
		for _, want := range []int{http.StatusBadGateway, http.StatusOK} {
			reply := httptest.NewRecorder()
			p.forward(reply, httptest.NewRequest(http.MethodGet, polledFirst, nil))
			if reply.Code != want {
				t.Errorf("got %d, want %d", reply.Code, want)
			}
		}
	})
}
