package webdav

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/blob/memstore"
	"dfs/cluster"
	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
)

// world is a cluster of one node in memory, with a WebDAV server and a mount, each with a session of
// its own.
type world struct {
	t      *testing.T
	meta   *memleader.Cluster
	mount  *vfs.FS
	url    string
	client *http.Client
}

// accounts are those of the cluster. The secret of each is as in secretOf.
var accounts = []fs.Account{
	{Name: "root", User: "root", Root: true},
	{Name: "alice", Root: true, Directory: "/users/alice"},
	{Name: "guest", Root: true, Directory: "/users", ReadOnly: true},
	{Name: "nobody", UID: 65534, GID: 65534},
	{Name: "lost", Root: true, Directory: "/missing"},
}

func secretOf(account string) string { return account + "-has-a-secret" }

func newWorld(t *testing.T, faults fs.Faults) *world {
	t.Helper()
	return newWorldWith(t, memleader.Config{}, faults, func(line fs.Meta) fs.Meta { return line })
}

func newWorldWith(t *testing.T, cfg memleader.Config, faults fs.Faults, wrap func(fs.Meta) fs.Meta) *world {
	t.Helper()
	meta, err := memleader.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(meta.Close)
	w := &world{t: t, meta: meta}
	store := memstore.New(memstore.Config{Node: "n1"})
	engine := func(faults fs.Faults, through bool) *vfs.FS {
		f, err := vfs.New(t.Context(), vfs.Config{FlushAge: time.Hour, OpTimeout: 10 * time.Second,
			WriteThrough: through}, wrap(meta.Mount(faults)), store)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := f.Close(context.Background()); err != nil {
				t.Error(err)
			}
		})
		return f
	}
	login := access.Login{Required: true, Accounts: access.NewAccounts(func(context.Context) ([]fs.Account, error) {
		list := slices.Clone(accounts)
		for i := range list {
			list[i].Secret = fs.Secret(secretOf(list[i].Name))
		}
		return list, nil
	})}
	w.mount = engine(nil, false)
	srv := httptest.NewUnstartedServer(nil)
	srv.Config = cluster.HTTPServer(New(Config{FS: engine(faults, true), Login: login}), nil)
	srv.Start()
	t.Cleanup(srv.Close)
	w.url, w.client = srv.URL, srv.Client()
	for _, dir := range []string{"users", "users/alice"} {
		w.ask("root", "MKCOL", "/"+dir, nil).is(t, 201)
	}
	return w
}

type reply struct {
	*http.Response
	text string
}

// ask sends a request of a user whose secret is as in secretOf. Headers have the form "Name:
// value".
func (w *world) ask(user, method, path string, body io.Reader, headers ...string) *reply {
	w.t.Helper()
	req, err := http.NewRequestWithContext(w.t.Context(), method, w.url+path, body)
	if err != nil {
		w.t.Fatal(err)
	}
	if user != "" {
		req.SetBasicAuth(user, secretOf(user))
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	resp, err := w.client.Transport.RoundTrip(req)
	if err != nil {
		w.t.Fatalf("%s %s: %v", method, path, err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		w.t.Fatalf("%s %s: %v", method, path, err)
	}
	return &reply{resp, string(text)}
}

func (w *world) put(path, content string, headers ...string) *reply {
	w.t.Helper()
	return w.ask("root", "PUT", path, strings.NewReader(content), headers...)
}

// is fails the test unless the reply has this status.
func (a *reply) is(t *testing.T, status int) *reply {
	t.Helper()
	if a.StatusCode != status {
		t.Fatalf("%s %s: status %d, want %d: %s", a.Request.Method, a.Request.URL.Path, a.StatusCode, status, a.text)
	}
	return a
}

// find returns a file as the mount sees it.
func (w *world) find(path string) (a fs.Attr, err error) {
	a.Ino = fs.RootIno
	for name := range strings.SplitSeq(strings.Trim(path, "/"), "/") {
		if a, err = w.mount.Lookup(w.t.Context(), a.Ino, name); err != nil {
			return a, err
		}
	}
	return a, nil
}

// content reads a file through the mount.
func (w *world) content(path string) string {
	w.t.Helper()
	a, err := w.find(path)
	if err != nil {
		w.t.Fatal(err)
	}
	_, h, _, err := w.mount.Open(w.t.Context(), a.Ino, syscall.O_RDONLY)
	if err != nil {
		w.t.Fatal(err)
	}
	defer h.Release()
	p := make([]byte, a.Size)
	if n, err := h.Read(w.t.Context(), p, 0); err != nil || n != len(p) {
		w.t.Fatalf("read %d: %v", n, err)
	}
	return string(p)
}

// write overwrites the beginning of a file through the mount.
func (w *world) write(path, content string) {
	w.t.Helper()
	a, err := w.find(path)
	if err != nil {
		w.t.Fatal(err)
	}
	_, h, _, err := w.mount.Open(w.t.Context(), a.Ino, syscall.O_RDWR)
	if err != nil {
		w.t.Fatal(err)
	}
	defer h.Release()
	if _, err := h.Write(w.t.Context(), []byte(content), 0); err != nil {
		w.t.Fatal(err)
	}
}
