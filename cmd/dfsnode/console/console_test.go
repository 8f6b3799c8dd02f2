package console

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cmd/internal/diagnosis"
	dfs "dfs/fs"
)

// serve returns the console's handler, for a cluster with one dead node.
func serve(cfg Config) *http.ServeMux {
	if cfg.Protect == nil {
		cfg.Protect = func(next http.Handler) http.Handler { return next }
	}
	cfg.Account = http.NotFoundHandler()
	if cfg.Examine == nil {
		cfg.Examine = func(context.Context) (*diagnosis.Examination, error) {
			s := &dfs.Status{Cluster: "c", Node: "a", Leader: "a", Quorum: true, Replicas: 3, Nodes: []dfs.NodeStatus{
				{NodeInfo: dfs.NodeInfo{ID: "a", State: dfs.NodeAlive}, Member: true, Metadata: true},
				{NodeInfo: dfs.NodeInfo{ID: "b", Addr: "b:7400", State: dfs.NodeDead}, Member: true, Metadata: true}}}
			return &diagnosis.Examination{Status: s, Nodes: []diagnosis.NodeAnswer{
				{ID: "a", Status: &dfs.Status{Activity: dfs.Activity{Ops: 7}}}, {ID: "b", Err: errors.New("refused")}}}, nil
		}
	}
	mux := http.NewServeMux()
	cfg.Node, cfg.Logger = "a", slog.New(slog.DiscardHandler)
	New(cfg).Register(mux)
	return mux
}

func get(h http.Handler, url string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, url, nil))
	return w
}

// otherServer matches the addresses of other servers.
var otherServer = regexp.MustCompile(`(https?:)?//[a-z0-9-]+\.[a-z]`)

func TestPages_LoadNothingFromOtherMachines(t *testing.T) {
	mux, pages := serve(Config{}), 0
	err := fs.WalkDir(static, "static", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		pages++
		address := "/console/" + strings.TrimPrefix(name, "static/")
		if name == "static/index.html" {
			address = "/"
		}
		w := get(mux, address)
		if w.Code != 200 || w.Header().Get("Content-Type") != types[path.Ext(name)] ||
			w.Header().Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s: %d, %v", address, w.Code, w.Header())
		}
		csp := w.Header().Get("Content-Security-Policy")
		for _, want := range []string{"default-src 'none'", "script-src 'self';", "style-src 'self';",
			"frame-ancestors 'none'", "require-trusted-types-for 'script'"} {
			if !strings.Contains(csp, want) {
				t.Errorf("%s: the policy %q does not have %q", address, csp, want)
			}
		}
		text := strings.ReplaceAll(w.Body.String(), "http://www.w3.org/", "")                 // names, which nobody loads
		if found := otherServer.FindString(text); found != "" && path.Dir(name) == "static" { // libraries have links in comments
			t.Errorf("%s refers to %s", name, found)
		}
		return nil
	})
	if err != nil || pages < 10 {
		t.Errorf("%d pages, %v", pages, err)
	}
	for _, missing := range []string{"/x", "/console/", "/console/x.js", "/console/console.go"} {
		if w := get(mux, missing); w.Code != 404 {
			t.Errorf("%s: %d", missing, w.Code)
		}
	}
}

func TestOverview_SaysWhatIsWrongAndWhatToDo(t *testing.T) {
	w := get(serve(Config{}), "/console/overview.json")
	var o overview
	if err := json.Unmarshal(w.Body.Bytes(), &o); err != nil {
		t.Fatal(err)
	}
	down := ""
	for _, f := range o.Findings {
		if f.Name == "node-down" {
			down = f.Cause + ": " + f.Remedy
		}
	}
	if !strings.Contains(down, "NODE b is dead: start dfsnode on its machine (b:7400)") || o.Nodes[0].Activity.Ops != 7 ||
		o.Nodes[1].Error != "refused" {
		t.Errorf("%s", w.Body)
	}
}

func TestData_IsProtectedAndPagesAreNot(t *testing.T) {
	mux := serve(Config{Protect: func(http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	}})
	for address, want := range map[string]int{"/": 200, "/console/app.js": 200,
		"/console/overview.json": 401, "/console/history.json": 401, "/console/snapshots.json": 401} {
		if w := get(mux, address); w.Code != want {
			t.Errorf("%s: %d, want %d", address, w.Code, want)
		}
	}
}

func TestManyBrowsers_ExamineTheClusterOncePerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int32
		mux := serve(Config{Examine: func(context.Context) (*diagnosis.Examination, error) {
			asked.Add(1)
			time.Sleep(10 * time.Millisecond)
			return nil, dfs.ErrUnavailable
		}})
		for range 2 {
			var all sync.WaitGroup
			for range 50 {
				all.Go(func() {
					if w := get(mux, "/console/overview.json"); w.Code != 503 ||
						!strings.Contains(w.Body.String(), dfs.ErrUnavailable.Error()) {
						t.Errorf("%d: %s", w.Code, w.Body)
					}
				})
			}
			all.Wait()
			time.Sleep(time.Second)
		}
		if n := asked.Load(); n != 2 {
			t.Errorf("examined %d times", n)
		}
	})
}
