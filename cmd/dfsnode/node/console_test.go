package node

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"dfs/cmd/dfsnode/console"
	"dfs/fs"
)

// The console shows all mounts, which an account for a part of the tree must not see.
func TestConsole_TellsAccountsOfADirectoryOnlyWhoTheyAre(t *testing.T) {
	t.Parallel()
	w := newBoundWorld(t)
	client, err := w.node.http.newClient(statusTimeout)
	if err != nil {
		t.Fatal(err)
	}
	files, err := w.node.http.newREST(client)
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	w.node.http.newConsole(files, client, client).Register(mux)
	cases := []struct {
		account fs.Account
		want    console.Account
		status  int // of the overview
	}{
		{fs.Account{Name: "alice", Directory: "/in", UID: 7}, console.Account{Name: "alice", Directory: "/in",
			Files: true}, http.StatusForbidden},
		{fs.Account{Name: "guest", ReadOnly: true, User: "root", Root: true}, console.Account{Name: "guest", ReadOnly: true,
			Files: true, Cluster: true}, http.StatusOK},
	}
	for i := range cases {
		cases[i].account.Secret = fs.Secret(cases[i].account.Name + "-has-a-secret-here")
		if err := w.node.meta.PutAccount(t.Context(), cases[i].account); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range cases {
		ask := func(path string) *httptest.ResponseRecorder {
			r, a := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil), httptest.NewRecorder()
			r.SetBasicAuth(c.account.Name, string(c.account.Secret))
			mux.ServeHTTP(a, r)
			return a
		}
		var got console.Account
		if a := ask("/console/account.json"); json.Unmarshal(a.Body.Bytes(), &got) != nil || got != c.want {
			t.Errorf("%s, want %+v", a.Body, c.want)
		}
		for _, path := range []string{"/console/overview.json", "/console/history.json", "/console/snapshots.json"} {
			if a := ask(path); a.Code != c.status {
				t.Errorf("%s gets %d for %s: %.200s", c.account.Name, a.Code, path, a.Body)
			}
		}
	}
}

func TestRequireAccount_AlsoProtectsTheStatus(t *testing.T) {
	t.Parallel()
	w := newBoundWorld(t)
	for name, directory := range map[string]string{"all": "", "part": "/in"} {
		if err := w.node.meta.PutAccount(t.Context(), fs.Account{Name: name,
			Secret: fs.Secret(name + "-has-a-secret-here"), Directory: directory, User: "root", Root: true}); err != nil {
			t.Fatal(err)
		}
	}
	client, err := w.node.http.newClient(statusTimeout)
	if err != nil {
		t.Fatal(err)
	}
	w.node.cfg.REST.RequireAccount = true
	files, err := w.node.http.newREST(client)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]int{"": http.StatusUnauthorized, "part": http.StatusForbidden, "all": http.StatusOK} {
		r, a := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/status", nil), httptest.NewRecorder()
		if name != "" {
			r.SetBasicAuth(name, name+"-has-a-secret-here")
		}
		if w.node.http.statusHandler(files).ServeHTTP(a, r); a.Code != want {
			t.Errorf("%q gets %d, want %d: %.200s", name, a.Code, want, a.Body)
		}
	}
}
