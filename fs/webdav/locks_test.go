package webdav

import (
	"encoding/xml"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

const sharedLock = `<lockinfo xmlns="DAV:"><lockscope><shared/></lockscope><locktype><write/></locktype></lockinfo>`

func (w *world) tryLock(user, path, info, depth string) *reply {
	w.t.Helper()
	return w.ask(user, "LOCK", path, strings.NewReader(info), "Depth: "+depth)
}

// lock locks an existing file as root, and returns the header If with its token.
func (w *world) lock(path, info, depth string) string {
	w.t.Helper()
	return "If: <" + path + "> (" + w.tryLock("root", path, info, depth).is(w.t, 200).Header.Get("Lock-Token") + ")"
}

func tokenIn(header string) string {
	return "Lock-Token: " + strings.TrimSuffix(header[strings.Index(header, "(")+1:], ")")
}

func TestLock_EndsWithItsName(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.build("root", "/a", "/b", "/c", "/d/", "/d/f", "/e/", "/e/f")
	w.ask("root", "DELETE", "/a", nil, w.lock("/a", exclusiveLock, "0")).is(t, 204)
	w.ask("root", "MOVE", "/b", nil, w.lock("/b", exclusiveLock, "0"), "Destination: /b2").is(t, 201)
	w.ask("root", "COPY", "/d", nil, w.lock("/e/f", exclusiveLock, "0"), "Destination: /e").is(t, 204)
	w.ask("root", "MOVE", "/d", nil, w.lock("/d/f", exclusiveLock, "0"), "Destination: /d2").is(t, 201)
	w.build("root", "/a", "/b", "/b2", "/e/f", "/d/", "/d/f", "/d2/f")

	// An editor saves under another name, and renames that over the locked file.
	held := w.lock("/c", exclusiveLock, "0")
	w.ask("root", "MOVE", "/a", nil, held, "Destination: /c").is(t, 204)
	w.refuses(423, "root", "PUT", "/c")
	w.refuses(412, "root", "DELETE", "/c", held, `If-Match: "other"`)
	w.ask("root", "UNLOCK", "/c", nil, tokenIn(held)).is(t, 204)
}

func TestLock_CoversOtherPathsToItsFile(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.build("root", "/d/", "/d/f")
	w.symlink(fs.RootIno, "alias", "d")
	w.symlink(fs.RootIno, "link", "d/f")
	check := func(paths ...string) {
		for _, locked := range paths {
			held := w.lock(locked, exclusiveLock, "0")
			for _, other := range paths {
				w.ask("root", "PUT", other, nil).is(t, 423)
				w.tryLock("root", other, sharedLock, "0").is(t, 423)
				w.ask("root", "PUT", other, nil, held).is(t, 201)
			}
			w.ask("root", "UNLOCK", locked, nil, tokenIn(held)).is(t, 204)
		}
	}
	check("/d/f", "/alias/f", "/link")
	must.Get(w.mount.Link(t.Context(), w.attr("/d/f").Ino, fs.RootIno, "hard"))
	check("/link", "/hard")
	w.lock("/alias", exclusiveLock, "infinity")
	w.ask("root", "PUT", "/d/new", nil).is(t, 423)
}

func TestLockedFile_ProtectsTheFoldersAboveIt(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.build("root", "/d/", "/d/e/", "/d/e/a&b", "/d/e2", "/other/")
	held := w.lock("/d/e/a&b", exclusiveLock, "0")
	w.refuses(423, "root", "MOVE", "/d", "Destination: /new")
	w.refuses(423, "root", "COPY", "/other", "Destination: /d")
	if got := w.ask("root", "DELETE", "/d", nil).is(t, 423).text; !strings.Contains(got, "submitted><D:href>/d/e/a&amp;b<") {
		t.Errorf("the reply does not name the lock: %s", got)
	}
	if got := w.tryLock("root", "/d", sharedLock, "infinity").is(t, 207); got.Header.Get("Lock-Token") != "" ||
		!strings.Contains(got.text, "423 Locked") {
		t.Errorf("a lock above it: %s", got.text)
	}
	w.ask("root", "PROPPATCH", "/d", setProperty("p")).is(t, 207)
	w.ask("root", "COPY", "/d", nil, "Destination: /copy").is(t, 201)
	w.ask("root", "DELETE", "/d/e2", nil).is(t, 204)
	w.ask("root", "DELETE", "/d", nil, held).is(t, 204)
}

func TestLockedFolder_ProtectsItsNames_AndWithDepthItsFiles(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.build("root", "/d/", "/d/f", "/g")
	for depth, overwrite := range map[string]int{"0": 201, "infinity": 423} {
		held := w.lock("/d/", exclusiveLock, depth)
		for _, method := range []string{"PUT", "MKCOL"} {
			w.refuses(423, "root", method, "/d/new")
		}
		w.tryLock("root", "/d/new", exclusiveLock, "0").is(t, 423)
		w.refuses(423, "root", "DELETE", "/d/f")
		w.refuses(423, "root", "MOVE", "/d/f", "Destination: /out")
		w.refuses(423, "root", "COPY", "/g", "Destination: /d/new")
		w.put("/d/f", "x").is(t, overwrite)
		w.put("/d/new", "x", held).is(t, 201)
		w.ask("root", "DELETE", "/d/new", nil, held).is(t, 204)
		w.ask("root", "UNLOCK", "/g", nil, tokenIn(held)).is(t, 409)
		w.ask("root", "UNLOCK", "/d", nil, tokenIn(held)).is(t, 204)
	}
}

func TestSharedLocks_LetEachHolderWrite(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.build("root", "/f", "/d/", "/d/f")
	first, second := w.lock("/f", sharedLock, "0"), w.lock("/f", sharedLock, "infinity")
	w.tryLock("root", "/f", exclusiveLock, "0").is(t, 423)
	w.refuses(423, "root", "PUT", "/f")
	w.put("/f", "1", first).is(t, 201)
	w.ask("root", "UNLOCK", "/f", nil, tokenIn(first)).is(t, 204)
	w.refuses(412, "root", "PUT", "/f", first)
	w.refuses(423, "root", "PUT", "/f")
	w.put("/f", "2", second).is(t, 201)

	deep, flat := w.lock("/d", sharedLock, "infinity"), w.lock("/d", sharedLock, "0")
	w.refuses(423, "root", "DELETE", "/d", flat) // only the other lock covers /d/f
	w.ask("root", "DELETE", "/d", nil, deep).is(t, 204)
}

func TestToken_IsOfNoUseToAnotherAccount(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.build("root", "/f")
	w.chmod("/f", 0o666)
	held := w.lock("/f", exclusiveLock, "0")
	w.refuses(423, "nobody", "PUT", "/f", held)
	w.refuses(412, "nobody", "LOCK", "/f", held)
	w.refuses(403, "nobody", "UNLOCK", "/f", tokenIn(held))
}

func TestPropfind_ShowsTheLocks(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.build("root", "/users/alice/f")
	w.lock("/users", `<a:lockinfo xmlns:a="DAV:" xmlns:b="test:"><a:lockscope><a:shared/></a:lockscope>`+
		`<a:locktype><a:write/></a:locktype><a:owner><b:who>R &lt; S</b:who></a:owner></a:lockinfo>`, "infinity")
	for _, body := range []string{"", `<propfind xmlns="DAV:"><prop><lockdiscovery/><supportedlock/></prop></propfind>`} {
		for _, c := range []struct{ user, path, root string }{{"root", "/users/alice", "/users"}, {"alice", "/", "/"}} {
			var got struct {
				Files []struct {
					Shared []struct{} `xml:"supportedlock>lockentry>lockscope>shared"`
					Locks  []struct {
						Who   string `xml:"owner>who"`
						Token string `xml:"locktoken>href"`
						Root  string `xml:"lockroot>href"`
					} `xml:"lockdiscovery>activelock"`
				} `xml:"response>propstat>prop"`
			}
			text := w.ask(c.user, "PROPFIND", c.path, strings.NewReader(body), "Depth: 1").is(t, 207).text
			if err := xml.Unmarshal([]byte(text), &got); err != nil || len(got.Files) != 2 ||
				!strings.Contains(text, `<who xmlns="test:">`) {
				t.Fatalf("%v: %s", err, text)
			}
			for _, f := range got.Files {
				if len(f.Shared) != 1 || len(f.Locks) != 1 || f.Locks[0].Who != "R < S" || f.Locks[0].Root != c.root ||
					(f.Locks[0].Token != "") != (c.user == "root") {
					t.Errorf("%s sees %+v: %s", c.user, f, text)
				}
			}
		}
	}
}

func TestLock_IsNotGrantedDuringAWriteOfAnother(t *testing.T) {
	t.Parallel()
	var w *world
	var race atomic.Bool
	var during, beside atomic.Int32
	w = newWorld(t, func(step string) error {
		if step == "commit" && race.Swap(false) {
			during.Store(int32(w.tryLock("root", "/d", exclusiveLock, "infinity").StatusCode))
			beside.Store(int32(w.tryLock("root", "/users", exclusiveLock, "infinity").StatusCode))
		}
		return nil
	})
	w.build("root", "/d/", "/d/f")
	race.Store(true)
	w.put("/d/f", "x").is(t, 201)
	if during.Load() != 423 || beside.Load() != 200 {
		t.Errorf("LOCK above the file: %d, beside it: %d", during.Load(), beside.Load())
	}
	w.lock("/d", exclusiveLock, "infinity")
}

func TestLock_EndsUnlessItIsRefreshed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, change := newLockTable(), &write{paths: []string{"/f"}}
		l, err := table.add(lock{root: "/f", expires: time.Now().Add(time.Minute)}, &write{})
		if _, found := table.refresh("/f", principal{}, []string{l.token}, time.Now().Add(time.Hour)); err != nil || !found {
			t.Fatal(found, err)
		}
		time.Sleep(time.Hour - time.Nanosecond)
		if _, err := table.begin(change); err == nil {
			t.Error("the lock has ended early")
		}
		time.Sleep(time.Nanosecond)
		if _, found := table.refresh("/f", principal{}, []string{l.token}, time.Now().Add(time.Hour)); found {
			t.Error("the lock came back")
		}
		if _, err := table.begin(change); err != nil {
			t.Error(err)
		}
	})
}

func TestLocks_AreLimitedForEachPrincipal(t *testing.T) {
	t.Parallel()
	table, expires := newLockTable(), time.Now().Add(time.Hour)
	for i := range locksMax {
		root := fmt.Sprint("/", i)
		table.byRoot[root] = []*lock{{root: root, expires: expires}}
	}
	if _, err := table.add(lock{root: "/f", expires: expires}, &write{}); statusOf(err) != 507 {
		t.Error(err)
	}
	if _, err := table.add(lock{root: "/f", expires: expires, holder: principal{account: "other"}}, &write{}); err != nil {
		t.Error(err)
	}
}

func TestWrongOrUnknownRequests_LeaveNoLock(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	for _, method := range []string{"REPORT", "PATCH", "SEARCH", "ACL"} {
		w.refuses(501, "root", method, "/users")
	}
	w.tryLock("root", "/f", strings.Replace(sharedLock, "write", "read", 1), "0").is(t, 501)
	w.tryLock("root", "/f", strings.Replace(sharedLock, "shared", "other", 1), "0").is(t, 400)
	w.tryLock("root", "/f", "<lockinfo", "0").is(t, 400)
	w.tryLock("root", "/f", sharedLock, "1").is(t, 400)
	w.tryLock("root", "/f", strings.Repeat(" ", xmlMax+1), "0").is(t, 413)
	w.tryLock("root", "/f/missing", sharedLock, "0").is(t, 409)
	w.refuses(400, "root", "LOCK", "/f")
	w.refuses(400, "root", "UNLOCK", "/f")
	w.ask("root", "PROPFIND", "/", strings.NewReader(`<propfind xmlns="DAV:"><prop><a:p xmlns:a=""/></prop></propfind>`),
		"Depth: 0").is(t, 400)
	w.build("root", "/f/", "/f/missing")
}
