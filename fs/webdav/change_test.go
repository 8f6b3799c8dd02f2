package webdav

import (
	"crypto/sha1"
	"fmt"
	"maps"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
	"dfs/test/tier"
)

// build creates directories (paths that end in a slash) and files, whose content is their path.
func (w *world) build(user string, paths ...string) {
	w.t.Helper()
	for _, p := range paths {
		if strings.HasSuffix(p, "/") {
			w.ask(user, "MKCOL", p, nil).is(w.t, 201)
		} else {
			w.ask(user, "PUT", p, strings.NewReader(p)).is(w.t, 201)
		}
	}
}

// tree returns all paths that the mount sees, with the contents of files.
func (w *world) tree() map[string]string {
	w.t.Helper()
	all := map[string]string{}
	var visit func(dir fs.Ino, path string)
	visit = func(dir fs.Ino, path string) {
		l, err := w.mount.List(w.t.Context(), dir, 0, fs.ReaddirMax)
		if err != nil {
			w.t.Fatal(err)
		}
		for _, e := range l.Entries {
			switch p := path + "/" + e.Name; e.Attr.Type {
			case fs.TypeDir:
				all[p] = "directory"
				visit(e.Attr.Ino, p)
			case fs.TypeRegular:
				all[p] = w.content(p)
			default:
				all[p] = "other"
			}
		}
	}
	visit(fs.RootIno, "")
	return all
}

// refuses fails the test unless a request gets a status, and changes nothing.
func (w *world) refuses(status int, user, method, path string, headers ...string) {
	w.t.Helper()
	before := w.tree()
	got := w.ask(user, method, path, nil, headers...)
	if after := w.tree(); got.StatusCode != status || !maps.Equal(before, after) {
		w.t.Fatalf("%s %s %q: status %d, want %d: %s\nbefore: %q\nafter:  %q", method, path, headers, got.StatusCode,
			status, got.text, before, after)
	}
}

func (w *world) attr(path string) fs.Attr {
	w.t.Helper()
	a, err := w.find(path)
	if err != nil {
		w.t.Fatal(err)
	}
	return a
}

func (w *world) chmod(path string, mode uint32) {
	w.t.Helper()
	if _, err := w.mount.Setattr(w.t.Context(), w.attr(path).Ino, fs.Setattr{Set: fs.SetMode, Mode: mode}); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) symlink(dir fs.Ino, name, target string) {
	w.t.Helper()
	if _, err := w.mount.Symlink(w.t.Context(), vfs.Caller{}, dir, name, target); err != nil {
		w.t.Fatal(err)
	}
}

func TestRepeatedMove_LeavesTheDestination(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.build("root", "/draft/", "/draft/thesis")
	w.ask("root", "MOVE", "/draft", nil, "Destination: /final").is(t, 201)
	w.refuses(404, "root", "MOVE", "/draft", "Destination: /final")
	w.refuses(404, "root", "COPY", "/draft", "Destination: /final")
}

func TestOverlappingSourceAndDestination_AreRefused(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.build("root", "/a/", "/a/sub/", "/a/sub/f")
	w.symlink(fs.RootIno, "alias", "a")
	w.symlink(fs.RootIno, "link", "a/sub/f")
	for _, method := range []string{"COPY", "MOVE"} {
		for _, pair := range [][2]string{
			{"/a", "/a/"}, {"/a/sub", "/a"}, {"/a/sub/f", "/a"}, {"/a", "/a/sub"}, {"/a", "/a/sub/new"}, {"/a/sub", "/alias/sub"},
			{"/alias/sub", "/a"}, {"/alias", "/a"}, {"/link", "/a/sub/f"}, {"/link", "/a"}, {"/a", "/"},
		} {
			w.refuses(403, "root", method, pair[0], "Destination: "+pair[1])
		}
	}
}

func TestChangeThatIsAllowedOnlyInPart_ChangesNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.chmod("/users", 0o777)
	w.build("nobody", "/users/mixed/", "/users/mixed/a", "/users/mine/", "/users/mine/f")
	w.build("root", "/users/mixed/roots/", "/users/mixed/roots/f", "/roots/", "/roots/f")
	w.chmod("/users/mixed/roots/f", 0o600)
	w.refuses(403, "nobody", "DELETE", "/users/mixed")
	w.refuses(403, "nobody", "MOVE", "/users/mine", "Destination: /users/mixed")
	w.refuses(403, "nobody", "COPY", "/users/mine", "Destination: /users/mixed")
	w.refuses(403, "nobody", "COPY", "/users/mixed", "Destination: /users/mine") // one file cannot be read
	w.refuses(403, "nobody", "COPY", "/users/mixed", "Destination: /users/new")
	w.refuses(403, "nobody", "MOVE", "/roots", "Destination: /users/mine")
	w.refuses(403, "nobody", "MOVE", "/roots", "Destination: /users/mine/f")
	w.refuses(409, "nobody", "MOVE", "/users/mine", "Destination: /users/missing/mine")

	if err := w.mount.SetFlags(t.Context(), w.attr("/users/mixed/roots/f").Ino, fs.Immutable); err != nil {
		t.Fatal(err)
	}
	w.refuses(403, "root", "DELETE", "/users/mixed")
	w.refuses(403, "root", "MOVE", "/users/mine", "Destination: /users/mixed")
}

func TestMoveOutOfAQuota_LeavesTheDestination(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.build("root", "/team/", "/old/", "/old/f")
	if err := w.meta.SetQuota(fs.QuotaOf{Path: "/team"}, &fs.LimitChange{SetInodes: true,
		Limits: fs.Limits{Inodes: 4}}); err != nil {
		t.Fatal(err)
	}
	w.build("root", "/team/d/", "/team/d/f")
	w.refuses(502, "root", "MOVE", "/team/d", "Destination: /old")
	w.refuses(507, "root", "COPY", "/old", "Destination: /team/d")
}

// The cluster refuses one transaction of a request: the first, the second, and so on.
func TestFailureAtAnyStep_ChangesAllOrNothing(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	for _, c := range []struct{ method, path, header, has string }{
		{"MOVE", "/src", "Destination: /dst", "/dst/d/f"}, {"COPY", "/src", "Destination: /dst", "/dst/d/f"},
		{"MOVE", "/src", "Destination: /file", "/file/d/f"}, {"COPY", "/src", "Destination: /file", "/file/d/f"},
		{"MOVE", "/file", "Destination: /dst", "/dst"}, {"COPY", "/file", "Destination: /dst", "/dst"},
		{"DELETE", "/dst", "Depth: infinity", "/file"}, {"PUT", "/file", "X-OC-Mtime: 1234567890", "/file"},
	} {
		for step, reached := int32(1), true; reached; step++ {
			t.Run(fmt.Sprint(c.method, c.path, c.header, step), func(t *testing.T) {
				var left atomic.Int32
				w := newWorld(t, func(at string) error {
					if at == "commit" && left.Add(-1) == 0 {
						return fs.ErrInvalid
					}
					return nil
				})
				w.build("root", "/src/", "/src/d/", "/src/d/f", "/dst/", "/dst/old", "/dst/older", "/file")
				before := w.tree()
				left.Store(step)
				status := w.ask("root", c.method, c.path, nil, c.header).StatusCode
				reached = left.Swap(0) <= 0
				after := w.tree()
				if status >= 300 {
					if !reached || !maps.Equal(before, after) {
						t.Errorf("status %d, and there are %q", status, after)
					}
					return
				}
				_, old := after["/dst/old"]
				if _, has := after[c.has]; !has || old && strings.Contains(c.path+c.header, "/dst") || !reached &&
					strings.Contains(fmt.Sprint(after), ".dfs-") {
					t.Errorf("status %d, and there are %q", status, after)
				}
			})
		}
	}
}

func TestDeleteOfAFolder_WorksInAFullCluster(t *testing.T) {
	t.Parallel()
	var left atomic.Int32
	w := newWorld(t, func(step string) error {
		if step != "commit" {
			return nil
		}
		return map[int32]error{1: fs.ErrNotSupported, 0: fs.ErrNoSpace}[left.Add(-1)]
	})
	before := w.tree()
	w.build("root", "/d/", "/d/f")
	left.Store(3) // the rename, which comes after an rmdir, and after a RemoveTree that an old cluster refuses
	w.ask("root", "DELETE", "/d", nil).is(t, 204)
	if after := w.tree(); left.Load() > 0 || !maps.Equal(before, after) {
		t.Errorf("there are %q", after)
	}
}

func TestMovesWithoutOverwrite_HaveOneWinner(t *testing.T) {
	t.Parallel()
	var w *world
	var race atomic.Bool
	w = newWorld(t, func(step string) error {
		if step == "commit" && race.Swap(false) { // after all checks, through the server's own session
			w.build("root", "/alias/taken")
		}
		return nil
	})
	w.build("root", "/d/", "/f")
	w.symlink(fs.RootIno, "alias", "d")
	race.Store(true)
	w.ask("root", "MOVE", "/f", nil, "Destination: /d/taken", "Overwrite: F").is(t, 412)
	if got := w.content("/d/taken"); got != "/alias/taken" {
		t.Errorf("the file has %q", got)
	}
}

func TestHeadersOfAChange_AreHonouredOrRefused(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.build("root", "/f", "/g", "/d/", "/d/f")
	const past = "Mon, 02 Jan 2006 15:04:05 GMT"
	for _, header := range []string{"Content-Range: bytes 6-9/10", "X-Update-Range: append", "Content-Encoding: gzip",
		"OC-Checksum: SHA1:" + strings.Repeat("0", 40)} {
		w.refuses(400, "root", "PUT", "/f", header)
	}
	for _, header := range []string{`If-Match: "other"`, "If-Match: W/" + w.put("/f", "x").Header.Get("Etag"),
		"If-None-Match: *", "If-Unmodified-Since: " + past, `If: (["other"])`} {
		for _, method := range []string{"PUT", "DELETE", "COPY", "MOVE", "PROPPATCH", "LOCK"} {
			w.refuses(412, "root", method, "/f", header, "Destination: /g")
		}
	}
	w.refuses(412, "root", "MKCOL", "/new", "If-Match: *")
	w.refuses(412, "root", "COPY", "/f", "Destination: /g", "Overwrite: f")
	w.refuses(412, "root", "MOVE", "/f", "Destination: /g", `If: </g> (["other"])`)
	w.refuses(400, "root", "COPY", "/f", "Destination: /g", "Overwrite: no")
	w.refuses(400, "root", "MOVE", "/f", "Destination: /g#1")
	w.refuses(400, "root", "DELETE", "/d", "Depth: 0")
	w.refuses(400, "root", "DELETE", "/f", "If: (")
	w.ask("root", "PROPFIND", "/f", nil, "Depth: 0", "If-None-Match: without-quotes").is(t, 207)
	w.ask("root", "POST", "/f", strings.NewReader("x")).is(t, 405)
	w.put("/f", "new", fmt.Sprintf("OC-Checksum: SHA1:%x", sha1.Sum([]byte("new")))).is(t, 201)
}

const exclusiveLock = `<?xml version="1.0"?><lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>`

func TestIfHeader_IsEvaluatedWhole(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.build("root", "/f", "/g")
	token := w.ask("root", "LOCK", "/f", strings.NewReader(exclusiveLock)).is(t, 200).Header.Get("Lock-Token")
	other := w.ask("root", "LOCK", "/g", strings.NewReader(exclusiveLock)).is(t, 200).Header.Get("Lock-Token")
	for header, status := range map[string]int{
		`(TOKEN [ETAG])`: 201, `(TOKEN ["old"])`: 412, `(TOKEN Not [ETAG])`: 412, `(Not TOKEN)`: 412,
		`(TOKEN ["old"]) (Not <DAV:no-lock> [ETAG])`: 201,
		`([ETAG])`: 423, `</g> (OTHER)`: 423, `</f> (OTHER) (TOKEN)`: 201, `<http://elsewhere/f> (TOKEN)`: 412,
		`(TOKEN) </f>`: 400, `()`: 400,
	} {
		a := w.attr("/f")
		w.put("/f", "x", "If: "+strings.NewReplacer("TOKEN", token, "OTHER", other, "ETAG",
			access.ETag(&a)).Replace(header)).is(t, status)
	}
	w.refuses(423, "root", "MOVE", "/f", "Destination: /g", "If: ("+token+")")
	w.ask("root", "MOVE", "/f", nil, "Destination: /g", "If: </f> ("+token+") </g> ("+other+")").is(t, 204)
}

// The file may appear after LOCK has found it missing.
func TestLock_NeverEmptiesAFile(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.build("root", "/f")
	q := &request{tree: &access.Tree{FS: w.mount, User: access.User{Root: true}}, path: access.Path{Names: []string{"f"}},
		response: &response{}, r: httptest.NewRequest("LOCK", "/f", nil)}
	err := q.createEmpty()
	if got := w.content("/f"); err != nil || got != "/f" {
		t.Errorf("the file has %q: %v", got, err)
	}
}

func setProperty(name string) *strings.Reader {
	return strings.NewReader(`<propertyupdate xmlns="DAV:"><set><prop><` + name + ` xmlns="test:">1</` + name + `></prop></set></propertyupdate>`)
}

func TestConcurrentChangesOfProperties_AreAllKept(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.build("root", "/f")
	var writers sync.WaitGroup
	var accepted atomic.Int32
	for i := range 8 {
		name := fmt.Sprint("link", i) // as with several servers, no lock orders the requests
		w.symlink(fs.RootIno, name, "f")
		writers.Go(func() {
			for n := range 10 {
				if w.ask("root", "PROPPATCH", "/"+name, setProperty(fmt.Sprint("from-", name, "-", n))).StatusCode == 207 {
					accepted.Add(1)
				}
			}
		})
	}
	writers.Wait()
	got := w.ask("root", "PROPFIND", "/f", nil, "Depth: 0").is(t, 207).text
	if n := strings.Count(got, "<from-link"); n == 0 || n != int(accepted.Load()) {
		t.Errorf("the file has %d of %d properties", n, accepted.Load())
	}
}

func TestProperties_ThatChangeDuringUploadsAreAllKept(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.put("/f", "first").is(t, 201)
	var uploads sync.WaitGroup
	const rounds = 100
	for n := range rounds {
		uploads.Go(func() { w.put("/f", fmt.Sprint("content ", n)) })
		w.ask("root", "PROPPATCH", "/f", setProperty(fmt.Sprint("round-", n))).is(t, 207)
		uploads.Wait()
	}
	got := w.ask("root", "PROPFIND", "/f", nil, "Depth: 0").is(t, 207).text
	if n := strings.Count(got, "<round-"); n != rounds {
		t.Errorf("the file has %d of %d properties", n, rounds)
	}
}

func TestCopy_KeepsPermissionsAndProperties(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.build("root", "/d/", "/d/private", "/d/plain", "/old")
	w.chmod("/d", 0o750)
	w.chmod("/d/private", 0o600)
	for _, path := range []string{"/d", "/d/private", "/old"} {
		w.ask("root", "PROPPATCH", path, setProperty("colour")).is(t, 207)
	}
	w.ask("root", "COPY", "/d", nil, "Destination: /copy").is(t, 201)
	w.ask("root", "COPY", "/d/plain", nil, "Destination: /old").is(t, 204)
	if d, f := w.attr("/copy").Mode, w.attr("/copy/private").Mode; d != 0o750 || f != 0o600 {
		t.Errorf("the modes are %o and %o", d, f)
	}
	for path, want := range map[string]bool{"/copy": true, "/copy/private": true, "/copy/plain": false, "/old": false} {
		if got := w.ask("root", "PROPFIND", path, nil, "Depth: 0").is(t, 207).text; strings.Contains(got, "colour") != want {
			t.Errorf("%s: %s", path, got)
		}
	}
	w.ask("root", "COPY", "/d", nil, "Destination: /shallow", "Depth: 0").is(t, 201)
	w.ask("root", "GET", "/shallow/plain", nil).is(t, 404)
}

func TestFolder_CanBeCopiedBackFromItsOwnSnapshot(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.build("root", "/d/", "/d/f")
	before := w.tree()
	if err := w.meta.CreateSnapshot(t.Context(), "monday", 1); err != nil {
		t.Fatal(err)
	}
	w.build("root", "/d/later")
	w.ask("root", "COPY", "/.snapshots/monday/d", nil, "Destination: /d").is(t, 204)
	if after := w.tree(); !maps.Equal(before, after) {
		t.Errorf("there are %q", after)
	}
}
