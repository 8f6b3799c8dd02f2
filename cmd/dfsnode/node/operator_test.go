package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/internal/config"
	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/retry"
	"dfs/raftmeta/metapb"
	"dfs/test/must"
)

// consoleWorld is the web console of a boundWorld.
type consoleWorld struct {
	*boundWorld
	mux *http.ServeMux
}

func newConsoleWorld(t *testing.T) *consoleWorld {
	w := &consoleWorld{newBoundWorld(t), http.NewServeMux()}
	client, err := w.node.http.newClient(filesConnect)
	if err != nil {
		t.Fatal(err)
	}
	files, err := w.node.http.newREST(client)
	if err != nil {
		t.Fatal(err)
	}
	w.node.http.newConsole(files, client, client).Register(w.mux)
	for !w.node.certs.knowsRevoked.Load() {
		if err := retry.Sleep(t.Context(), revokedFirst); err != nil {
			t.Fatal(err)
		}
	}
	return w
}

// browser sends a GET, or with a body a POST. headers are names and values.
type browser func(address, body string, headers ...string) *httptest.ResponseRecorder

// browser returns a browser that shows a new certificate, or none if the role is empty.
func (w *consoleWorld) browser(role pki.Role, name string) browser {
	connection := &tls.ConnectionState{}
	if role != "" {
		cfg := config.TLS{Dir: filepath.Join(w.t.TempDir(), name)}
		if err := pki.Issue(w.ca, cfg.Dir, pki.Request{Role: role, Name: name}); err != nil {
			w.t.Fatal(err)
		}
		credentials, err := cfg.Open(role, nil)
		if err != nil {
			w.t.Fatal(err)
		}
		connection.PeerCertificates = []*x509.Certificate{credentials.Leaf()}
		_ = credentials.Close() // it never fails
	}
	return func(address, body string, headers ...string) *httptest.ResponseRecorder {
		r := httptest.NewRequestWithContext(w.t.Context(), http.MethodGet, "/console/"+address, strings.NewReader(body))
		if r.TLS = connection; body != "" {
			r.Method = http.MethodPost
			r.Header.Set("Content-Type", "application/json")
		}
		for h := range slices.Chunk(headers, 2) {
			r.Header.Set(h[0], h[1])
		}
		reply := httptest.NewRecorder()
		w.mux.ServeHTTP(reply, r)
		return reply
	}
}

func TestConsole_LetsAnOperatorDoWhatTheCommandsDo(t *testing.T) {
	t.Parallel()
	w := newConsoleWorld(t)
	ops := w.browser(pki.RoleAdmin, "ops")
	for _, step := range []struct {
		address, body string
		status        int // 0: 200
		says          string
	}{
		{"quota/set", `{"Directory": "in/", "Bytes": "10 GB", "Inodes": "100k"}`, 0, "{}"},
		{"quota/set", `{"Directory": "/%69n", "Bytes": "20g"}`, 0, "{}"},
		{"quotas.json", "", 0, `"Name":"/in","Limits":{"Bytes":20000000000,"Inodes":100000}`},
		{"quota/set", `{"Directory": "/in", "Bytes": "1,5 GB"}`, 400, "a comma is ambiguous"},
		{"quota/set", `{"Directory": "/in", "Inodes": "5 GB"}`, 400, "the number of files"},
		{"quota/set", `{"Directory": "", "Bytes": "1"}`, 400, "name one folder"},
		{"quota/set", `{"Directory": "/typo", "Bytes": "1"}`, 404, "there is no folder /typo"},
		{"quota/remove", `{"Directory": "/in"}`, 0, "{}"},
		{"quota/set", `{"User": "4711", "Inodes": "5"}`, 0, "{}"},
		{"quotas.json", "", 0, `"Quotas":[{"Of":{"User":"4711"}`},
		{"quota/set", `{"Group": "4712", "Bytes": "1t"}`, 0, "{}"},
		{"quotas.json", "", 0, `{"Of":{"Group":"4712"},"Name":"group 4712"`},

		{"policy/set", `{"Directory": "/", "Policy": {"Replicas": 1}}`, 0, "will have 1 replica instead of 3"},
		{"quotas.json", "", 0, `"Policies":[]`},
		{"policy/set", `{"Directory": "/", "Policy": {"Replicas": 1, "Code": "4+2"}, "Confirmed": true}`, 0, "wants the code 4+2"},
		{"quotas.json", "", 0, `"Policy":{"Replicas":1,"Code":"4+2"`},
		{"policy/remove", `{"Directory": ""}`, 400, "the root is /"},
		{"policy/remove", `{"Directory": "/"}`, 0, "{}"},

		{"account/add", `{"Name": "web", "User": "4711", "Directory": "/in/", "ReadOnly": true}`, 0, `"Secret":"`},
		{"account/add", `{"Name": "no-such-user"}`, 400, "say as whom the account acts"},
		{"account/add", `{"Name": "web", "User": "root"}`, 409, "there is an account web already"},
		{"accounts.json", "", 0, `[{"Name":"web","User":"4711","Directory":"/in","ReadOnly":true,"Expires":0}]`},
		{"account/reset", `{"Name": "web"}`, 0, `"Secret":"`},
		{"account/remove", `{"Name": "web"}`, 0, ""},
		{"account/reset", `{"Name": "web"}`, 404, "there is no account web"},

		{"snapshot/create", `{"Name": "monday"}`, 0, "monday"},
		{"snapshots.json", "", 0, `"By":"ops"`},
		{"snapshot/create", `{"Name": "monday"}`, 409, "choose another name"},
		{"snapshot/hold", `{"Name": "monday"}`, 0, "{}"},
		{"snapshots.json", "", 0, `"Held":true`},
		{"snapshot/remove", `{"Name": "monday"}`, 409, "it is held"},
		{"snapshot/release", `{"Name": "monday"}`, 0, "{}"},
		{"snapshot/remove", `{"Name": "monday"}`, 0, "{}"},
		{"snapshot/schedule", `{"Hourly": 2}`, 400, "how many daily"},
		{"snapshot/schedule", `{"Hourly": 2, "Daily": 3}`, 0, "{}"},
		{"snapshots.json", "", 0, `"Schedule":{"Hourly":2,"Daily":3}`},

		{"disk/change", `{"Node": "n1", "Disk": "/x", "Change": "drain"}`, 400, "this node has only the disk"},
		{"node/drain", `{"Node": "n1", "Drain": true}`, 409, "no other node can take its data"},
		{"node/drain", `{"Node": "n1", "Drain": false}`, 0, "{}"},
	} {
		if a := ops(step.address, step.body); a.Code != cmp.Or(step.status, 200) || !strings.Contains(a.Body.String(), step.says) {
			t.Errorf("%s %s: %d %s", step.address, step.body, a.Code, a.Body)
		}
	}
	if s, err := w.node.currentStatus(t.Context()); err != nil || s.Nodes[0].Draining {
		t.Errorf("the only node is drained: %+v, %v", s, err)
	}
}

func TestConsole_IsManagedOnlyWithAnOperatorsCertificate(t *testing.T) {
	t.Parallel()
	w := newConsoleWorld(t)
	const all, part = "a-secret-for-all-the-files", "a-secret-for-one-directory"
	for _, a := range []fs.Account{{Name: "all", Secret: all, User: "root", Root: true},
		{Name: "part", Secret: part, Root: true, Directory: "/in"}} {
		if err := w.node.meta.PutAccount(t.Context(), a); err != nil {
			t.Fatal(err)
		}
	}
	ops := w.browser(pki.RoleAdmin, "ops")
	if a := ops("quota/set", `{"Directory": "/in", "Bytes": "101kB"}`); a.Code != http.StatusOK {
		t.Fatal(a.Body)
	}
	must.Eventually(t, time.Minute, func() error { // the quota scan
		if s := w.node.metricsState(); s == nil || s.FullQuotas != 1 {
			return errors.New("no quota is full")
		}
		return nil
	})
	for who, c := range map[string]struct {
		ask      browser
		headers  []string
		operator bool
	}{
		"an operator":                  {ops, []string{"Sec-Fetch-Site", "same-origin"}, true},
		"an operator with an account":  {ops, []string{"Authorization", "Bearer " + all}, true},
		"an operator in a directory":   {ops, []string{"Authorization", "Bearer " + part}, false},
		"an operator's proxy":          {ops, []string{"Authorization", "Bearer " + all, "Via", "1.1 proxy"}, false},
		"a page of another site":       {ops, []string{"Sec-Fetch-Site", "cross-site"}, false},
		"a page on another port":       {ops, []string{"Origin", "https://example.com:1"}, false},
		"an account with root's files": {w.browser("", ""), []string{"Authorization", "Bearer " + all}, false},
		"its certificate":              {w.browser(pki.RoleAccount, "all"), nil, false},
		"a mount":                      {w.browser(pki.RoleMount, "laptop"), nil, false},
		"a node":                       {w.browser(pki.RoleNode, "n2"), nil, false},
	} {
		for address, body := range map[string]string{"quota/set": `{"User": "7", "Bytes": "1g"}`, "accounts.json": ""} {
			if a := c.ask(address, body, c.headers...); a.Code != map[bool]int{true: 200, false: 403}[c.operator] {
				t.Errorf("%s gets %d for %s: %s", who, a.Code, address, a.Body)
			}
		}
		var account struct{ Operator bool }
		if a := c.ask("account.json", "", c.headers...); json.Unmarshal(a.Body.Bytes(), &account) != nil || account.Operator != c.operator {
			t.Errorf("%s is %s", who, a.Body)
		}
		if a := c.ask("overview.json", "", c.headers...); strings.Contains(a.Body.String(), "QUOTA NEARLY FULL: /in") != c.operator {
			t.Errorf("%s sees %s", who, a.Body)
		}
	}
}

func TestConsoleWithoutTLS_IsManagedOnlyByRootWithoutASecretOrAProxy(t *testing.T) {
	for _, c := range []struct {
		root   bool
		header string
		want   bool
	}{
		{true, "Accept", true}, {false, "Accept", false}, {true, "Authorization", false},
		{true, "Forwarded", false}, {true, "X-Forwarded-For", false}, {true, "X-Real-IP", false}, {true, "Via", false},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
		r.Header.Set(c.header, "something")
		if _, got := operatorOf(r, &access.Account{User: access.User{Root: c.root}}); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestCallForAnOperator_CountsOnlyFromANodeAndForTheConsolesMethods(t *testing.T) {
	t.Parallel()
	n, ca := tlsNode(t, true)
	ctx := cluster.ForOperator(t.Context(), "ops")
	drain := func(ctx context.Context, role pki.Role) error {
		_, err := metapb.NewClusterClient(client(t, n, ca, role)).DrainNode(ctx, &metapb.DrainNodeRequest{})
		return err
	}
	if err := drain(ctx, pki.RoleNode); refused(err) || !reached(err) {
		t.Errorf("a node for an operator: %v", err)
	}
	if err := drain(ctx, pki.RoleMount); !refused(err) {
		t.Errorf("a mount for an operator: %v", err)
	}
	_, err := metapb.NewClusterClient(client(t, n, ca, pki.RoleNode)).RemoveNode(ctx, &metapb.RemoveNodeRequest{})
	if !refused(err) {
		t.Errorf("a node removes another one for an operator: %v", err)
	}
}
