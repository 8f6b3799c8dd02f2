package remote

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"dfs/fs/rest"
)

func TestList_HasTheExactBytesOfNames(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"entries": [{"name": "a\ufffd", "href": "/v1/fs/a%E9%E8"},
			{"name": "b%", "href": "/v1/fs/b%25"}, {"name": "c", "href": "/v1/fs/..%2Fd"}]}`)
	}))
	defer node.Close()
	var names []string
	c := &Client{HTTP: node.Client(), Base: node.URL, Timeout: time.Minute}
	err := c.List(t.Context(), Href("/"), func(e rest.Entry) error {
		names = append(names, e.Name)
		return nil
	})
	if want := []string{"a\xe9\xe8", "b%", "c"}; err != nil || !slices.Equal(names, want) {
		t.Errorf("got %q, want %q: %v", names, want, err)
	}
}
