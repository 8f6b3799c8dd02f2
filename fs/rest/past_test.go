package rest

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

func (w *world) snapshot(name string) {
	w.t.Helper()
	if err := w.meta.CreateSnapshot(w.t.Context(), name, 1); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) list(path string) (l Listing, names []string) {
	w.t.Helper()
	if err := json.Unmarshal(w.get(path+"?list").is(w.t, 200, "").body, &l); err != nil {
		w.t.Fatal(err)
	}
	for i := range l.Entries {
		names = append(names, l.Entries[i].Name)
	}
	return l, names
}

func TestSnapshots_AreReadAndNeverChanged(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	w.ask("PUT", Prefix+"/d?mkdir", nil).is(t, 201, "")
	w.put("/d/f", "old").is(t, 201, "")
	w.put("/d/g", "gone").is(t, 201, "")
	w.snapshot("monday")
	w.put("/d/f", "new").is(t, 204, "")
	w.ask("DELETE", Prefix+"/d/g", nil).is(t, 204, "")

	for path, want := range map[string]string{"/d/f": "new", "/.snapshots/monday/d/f": "old", "/d/.snapshots/monday/g": "gone"} {
		if a := w.get(path).is(t, 200, ""); string(a.body) != want {
			t.Errorf("%s: %q, want %q", path, a.body, want)
		}
	}
	if _, names := w.list("/d/.snapshots"); !slices.Equal(names, []string{"monday"}) {
		t.Errorf("snapshots: %q", names)
	}
	if l, names := w.list("/.snapshots/monday/d"); !slices.Equal(names, []string{"f", "g"}) || l.Writable {
		t.Errorf("%q, writable %v", names, l.Writable)
	}
	if l, names := w.list("/d"); !slices.Equal(names, []string{"f"}) || !l.Writable {
		t.Errorf("%q, writable %v", names, l.Writable)
	}
	for _, c := range []struct{ method, path string }{
		{"PUT", "/.snapshots/monday/d/f"}, {"PUT", "/.snapshots/monday/d/new"}, {"PUT", "/.snapshots/monday/d/new?mkdir"},
		{"PUT", "/d/.snapshots/new"},
		{"DELETE", "/.snapshots/monday/d/f"}, {"DELETE", "/.snapshots/monday"}, {"DELETE", "/.snapshots"},
		{"POST", "/.snapshots/monday/d/f?rename=/x"}, {"POST", "/d/f?rename=/.snapshots/monday/d/f"},
		{"POST", "/.snapshots?rename=/x"},
		{"POST", "/.snapshots/monday/d/f?restore=/.snapshots/monday/x"},
	} {
		w.ask(c.method, PastPrefix+c.path, nil).is(t, 403, "read_only")
	}
	w.get("/.snapshots/tuesday/d/f").is(t, 404, "not_found")
	w.ask("GET", Prefix+"/.snapshots/monday/d/f", nil).is(t, 200, "") // root's, in the root
	w.ask("GET", Prefix+"/d/.snapshots/monday/f", nil).is(t, 404, "not_found")
	w.ask("PUT", Prefix+"/d/.snapshots?mkdir", nil).is(t, 404, "not_found")
}

func TestRestore_BringsAFileBackAsItWas(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	content := noise(300 << 10)
	was := w.write("f", content)
	when := fs.TimeOf(time.Unix(1e9, 0))
	// The file ends with a hole.
	set := fs.Setattr{Set: fs.SetMode | fs.SetUID | fs.SetMtime | fs.SetSize, Mode: 0o604, UID: alice,
		Mtime: when, Size: 400 << 10}
	if _, err := w.mount.Setattr(t.Context(), was.Ino, set); err != nil {
		t.Fatal(err)
	}
	if err := w.mount.Setxattr(t.Context(), was.Ino, "user.colour", []byte("blue"), 0); err != nil {
		t.Fatal(err)
	}
	w.snapshot("s")
	w.ask("POST", Prefix+"/.snapshots/s/f?restore=/f", nil).is(t, 409, "already_exists")
	w.ask("DELETE", Prefix+"/f", nil).is(t, 204, "")
	w.ask("POST", Prefix+"/.snapshots/s/f?restore=/f", nil).is(t, 201, "")

	if got := w.content("f"); got != content+string(make([]byte, 100<<10)) {
		t.Errorf("%d bytes of another content", len(got))
	}
	a, err := w.mount.Lookup(t.Context(), fs.RootIno, "f")
	if err != nil || a.Ino == was.Ino || a.Mode != 0o604 || a.UID != alice || a.Mtime != when {
		t.Errorf("%+v, %v", a, err)
	}
	if v, err := w.mount.Getxattr(t.Context(), a.Ino, "user.colour"); err != nil || string(v) != "blue" {
		t.Errorf("%q, %v", v, err)
	}
	w.ask("POST", Prefix+"/f?restore=/g", nil).is(t, 400, "invalid")
}

func TestRestore_KeepsDirectoriesAndSymlinks(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	// The new parent has a default ACL, which must not apply to what is restored.
	open := encodeACL([]aclEntry{{1, 7, nobodys}, {2, 7, alice}, {4, 7, nobodys}, {16, 7, nobodys}, {32, 7, nobodys}})
	parent, err := w.mount.Mkdir(t.Context(), vfs.Caller{}, fs.RootIno, "p", 0o755)
	if err == nil {
		err = w.mount.Setxattr(t.Context(), parent.Ino, fs.XattrACLDefault, open, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	d, err := w.mount.Mkdir(t.Context(), vfs.Caller{}, fs.RootIno, "d", 0o750)
	if err == nil {
		_, err = w.mount.Symlink(t.Context(), vfs.Caller{}, d.Ino, "link", "../f")
	}
	if err != nil {
		t.Fatal(err)
	}
	w.snapshot("s")
	w.ask("POST", Prefix+"/.snapshots/s/d?restore=/p/e", nil).is(t, 201, "")
	w.ask("POST", Prefix+"/.snapshots/s/d/link?restore=/p/e/link", nil).is(t, 201, "")
	e, err := w.mount.Lookup(t.Context(), parent.Ino, "e")
	if err != nil || e.Mode != 0o750 {
		t.Fatalf("%+v, %v", e, err)
	}
	for _, name := range []string{fs.XattrACLAccess, fs.XattrACLDefault} {
		if acl, err := w.mount.Getxattr(t.Context(), e.Ino, name); !errors.Is(err, fs.ErrNoXattr) {
			t.Errorf("%s is %x, %v", name, acl, err)
		}
	}
	link, err := w.mount.Lookup(t.Context(), e.Ino, "link")
	if err != nil {
		t.Fatal(err)
	}
	if to, err := w.mount.Readlink(t.Context(), link.Ino); err != nil || to != "../f" {
		t.Errorf("%q, %v", to, err)
	}
}

func TestRestore_OfATreeMakesTheMissingDirectories(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	for _, dir := range []string{"/a", "/a/b"} {
		w.ask("PUT", Prefix+dir+"?mkdir", nil).is(t, 201, "")
	}
	w.put("/a/b/f", "old").is(t, 201, "")
	w.put("/a/other", "x").is(t, 201, "")
	w.snapshot("s")
	w.ask("POST", PastPrefix+"/.snapshots/s/a/b?restore=/x/y", nil).is(t, 404, "not_found")
	w.ask("POST", PastPrefix+"/.snapshots/s/a/b?restore=/x/y&tree", nil).is(t, 201, "")
	if _, names := w.list("/x"); !slices.Equal(names, []string{"y"}) || string(w.get("/x/y/f").is(t, 200, "").body) != "old" {
		t.Errorf("the new directory has %q", names)
	}
}

// A user gets no access through a snapshot that the user did not have then, and owns what is restored.
func TestRestore_NeedsPermissionForTheOldFile(t *testing.T) {
	t.Parallel()
	user := &User{Root: true}
	w := newUsersWorld(t, user, nil)
	f, g := w.write("f", "secret"), w.write("g", "public")
	for ino, mode := range map[fs.Ino]uint32{fs.RootIno: 0o777, f.Ino: 0o600, g.Ino: 0o4757} {
		if _, err := w.mount.Setattr(t.Context(), ino, fs.Setattr{Set: fs.SetMode, Mode: mode}); err != nil {
			t.Fatal(err)
		}
	}
	w.snapshot("s")
	*user = User{UID: bob, GID: staff, Groups: []uint32{staff}}
	w.get("/.snapshots/s/f").is(t, 403, "forbidden")
	w.get("/f?replicas").is(t, 403, "forbidden")
	w.ask("POST", PastPrefix+"/.snapshots/s/f?restore=/x", nil).is(t, 403, "forbidden")
	w.ask("POST", PastPrefix+"/.snapshots/s/g?restore=/x", nil).is(t, 201, "")
	if a, err := w.mount.Lookup(t.Context(), fs.RootIno, "x"); err != nil || a.UID != bob || a.GID != staff || a.Mode != 0o755 {
		t.Errorf("%+v, %v", a, err)
	}
}

func TestReplicas_NameTheNodesWithTheBytes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	w.put("/big", noise(5<<20)).is(t, 201, "")
	w.put("/small", "x").is(t, 201, "")
	w.put("/empty", "").is(t, 201, "")
	for path, want := range map[string]string{
		"/big":   `{"nodes":[{"id":"n1","bytes":5242880}],"inline":0}`,
		"/small": `{"nodes":[],"inline":1}`,
		"/empty": `{"nodes":[],"inline":0}`,
	} {
		if a := w.get(path+"?replicas").is(t, 200, ""); string(a.body) != want+"\n" {
			t.Errorf("%s: %s, want %s", path, a.body, want)
		}
	}
}

func TestProtectedPaths_NeedWhatFilesNeed(t *testing.T) {
	t.Parallel()
	s := New(Config{Login: access.Login{Local: func(*http.Request) (User, error) { return User{}, nil }}})
	protected := s.Protect(func(w http.ResponseWriter, _ *http.Request, _ *access.Account) error {
		w.WriteHeader(http.StatusTeapot)
		return nil
	})
	for header, want := range map[string]int{"": http.StatusTeapot, "Sec-Fetch-Site: same-origin": http.StatusTeapot,
		"Sec-Fetch-Site: cross-site": http.StatusForbidden, "Authorization: Bearer 0123456789abcdef": http.StatusUnauthorized} {
		r := httptest.NewRequestWithContext(t.Context(), "GET", "/x", nil)
		if name, value, ok := strings.Cut(header, ": "); ok {
			r.Header.Set(name, value)
		}
		a := httptest.NewRecorder()
		protected.ServeHTTP(a, r)
		if a.Code != want {
			t.Errorf("%q: %d, want %d: %s", header, a.Code, want, a.Body)
		}
	}
}

func TestEmptyTrash_PurgesOnlyTheFilesOfTheUser(t *testing.T) {
	t.Parallel()
	user := User{Root: true}
	cfg := Config{Login: access.Login{Local: func(*http.Request) (User, error) { return user, nil }}}
	w := newWorldWith(t, memleader.Config{Trash: true}, cfg, memstore.Config{Node: "n1"}, nil)
	must.Get(w.front.Setattr(t.Context(), fs.RootIno, fs.Setattr{Set: fs.SetMode, Mode: 0o777}))
	inTrash := func(name string) int { return w.ask("GET", PastPrefix+"/.snapshots/.trash/"+name, nil).StatusCode }
	for name, uid := range map[string]uint32{"a": alice, "b": bob} {
		user = User{UID: uid, GID: staff, Groups: []uint32{staff}}
		w.put("/"+name, "secret").is(t, 201, "")
		w.ask("DELETE", Prefix+"/"+name, nil).is(t, 204, "")
	}
	user = User{UID: alice, GID: staff, Groups: []uint32{staff}}
	w.ask("POST", PastPrefix+"/.snapshots/.trash?empty_trash", nil).is(t, 403, "read_only")
	w.ask("POST", Prefix+"/?empty_trash", nil).is(t, 202, "")
	user = User{Root: true}
	must.Happen(t, time.Minute, "the user's file is purged", func() bool { return inTrash("a") == 404 })
	if status := inTrash("b"); status != 200 {
		t.Errorf("the file of another user has status %d", status)
	}
}
