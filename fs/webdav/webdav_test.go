package webdav

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
)

func TestWebDAV_AndMountSeeEachOthersChangesAtOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	big := strings.Repeat("0123456789abcdef", 50_000) + "end"
	for path, content := range map[string]string{"/empty": "", "/small": "x", "/big": big} {
		put := w.put(path, content).is(t, 201)
		if got := w.content(path); got != content {
			t.Errorf("%s: %d bytes in the mount, want %d", path, len(got), len(content))
		}
		get := w.ask("root", "GET", path, nil).is(t, 200)
		a, err := w.find(path)
		if err != nil {
			t.Fatal(err)
		}
		if get.text != content || get.Header.Get("Etag") != access.ETag(&a) || put.Header.Get("Etag") != access.ETag(&a) {
			t.Errorf("%s: %d bytes, ETags %s and %s, want %s", path, len(get.text), put.Header.Get("Etag"),
				get.Header.Get("Etag"), access.ETag(&a))
		}
	}
	w.write("/big", "new") // the mount has not flushed it yet
	if got := w.ask("root", "GET", "/big", nil, "Range: bytes=1-4").is(t, 206); got.text != "ew34" {
		t.Errorf("got %q", got.text)
	}
}

func TestIncompleteUpload_LeavesTheOldContent(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.put("/f", "old").is(t, 201)
	for name, body := range map[string]string{
		"the client disconnects": "Content-Length: 10\r\n\r\n12345",
		"a chunk is malformed":   "Transfer-Encoding: chunked\r\n\r\n5\r\n12345\r\nzz\r\n", // the connection stays open
	} {
		for _, path := range []string{"/f", "/new"} {
			conn, err := net.Dial("tcp", strings.TrimPrefix(w.url, "http://"))
			if err != nil {
				t.Fatal(err)
			}
			_, err = fmt.Fprintf(conn, "PUT %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic cm9vdDpyb290LWhhcy1hLXNlY3JldA==\r\n%s", path, body)
			if err == nil && strings.HasPrefix(body, "Content-Length") {
				err = conn.(*net.TCPConn).CloseWrite()
			}
			if err != nil {
				t.Fatal(err)
			}
			// The reply comes when the file is closed.
			if line, err := bufio.NewReader(conn).ReadString('\n'); err != nil || strings.Contains(line, " 201 ") {
				t.Errorf("%s, %s: %q, %v", name, path, line, err)
			}
			if err := conn.Close(); err != nil {
				t.Error(err)
			}
		}
	}
	if got := w.content("/f"); got != "old" {
		t.Errorf("got %q", got)
	}
	w.ask("root", "GET", "/new", nil).is(t, 404)
}

func TestAccounts_StayInTheirDirectories(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.put("/secret", "secret").is(t, 201)
	w.put("/users/f", "shared").is(t, 201)
	dir, err := w.find("/users/alice")
	if err != nil {
		t.Fatal(err)
	}
	for name, target := range map[string]string{"up": "../../secret", "absolute": "/secret"} {
		if _, err := w.mount.Symlink(t.Context(), vfs.Caller{}, dir.Ino, name, target); err != nil {
			t.Fatal(err)
		}
	}
	w.ask("alice", "PUT", "/mine", strings.NewReader("mine")).is(t, 201)
	if got := w.content("/users/alice/mine"); got != "mine" {
		t.Errorf("got %q", got)
	}
	for _, path := range []string{"/secret", "/../secret", "/..%2fsecret", "/%2e%2e/%2e%2e/secret", "/up",
		"/absolute", "/users/f"} {
		if got := w.ask("alice", "GET", path, nil); got.StatusCode != 404 {
			t.Errorf("%s: %d %q", path, got.StatusCode, got.text)
		}
	}
	if got := w.ask("guest", "GET", "/alice/mine", nil).is(t, 200); got.text != "mine" {
		t.Errorf("got %q", got.text)
	}
	for _, r := range [][]string{{"PUT", "/f"}, {"PUT", "/new"}, {"DELETE", "/f"}, {"MKCOL", "/d"},
		{"MOVE", "/f", "Destination: /g"}, {"COPY", "/f", "Destination: /g"}} {
		w.ask("guest", r[0], r[1], nil, r[2:]...).is(t, 403)
	}
	for _, user := range []string{"", "stranger"} {
		if got := w.ask(user, "GET", "/f", nil).is(t, 401); got.Header.Get("Www-Authenticate") == "" {
			t.Error("there is no challenge")
		}
	}
	w.ask("lost", "GET", "/f", nil).is(t, 403)
	w.ask("nobody", "PUT", "/f", nil).is(t, 403) // only root may write to the root directory
}

// A client that copies or deletes a tree entry by entry would follow such a link.
func TestListing_HasNoSymlinksToDirectories(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.put("/f", "content").is(t, 201)
	for name, target := range map[string]string{"up": "..", "gone": "nothing", "link": "/f"} {
		if _, err := w.mount.Symlink(t.Context(), vfs.Caller{}, fs.RootIno, name, target); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := w.mount.Mknod(t.Context(), vfs.Caller{}, fs.RootIno, "pipe", fs.TypeFIFO, 0o666, 0); err != nil {
		t.Fatal(err)
	}
	got := w.ask("root", "PROPFIND", "/", nil, "Depth: 1").is(t, 207).text
	for _, name := range []string{"/f", "/link", "/users/"} {
		if !strings.Contains(got, "<D:href>"+name+"</D:href>") {
			t.Errorf("%s is missing in %s", name, got)
		}
	}
	if n := strings.Count(got, "<D:href>"); n != 4 || strings.Count(got, "<D:getcontentlength>7<") != 2 {
		t.Errorf("%d entries: %s", n, got)
	}
	w.ask("root", "PROPFIND", "/", nil).is(t, 403) // the whole tree

	// Deleting a tree does not follow them either.
	w.ask("root", "MKCOL", "/d", nil).is(t, 201)
	w.put("/d/x", "").is(t, 201)
	d, err := w.find("/d")
	if err == nil {
		_, err = w.mount.Symlink(t.Context(), vfs.Caller{}, d.Ino, "users", "/users")
	}
	if err != nil {
		t.Fatal(err)
	}
	w.ask("root", "DELETE", "/d", nil).is(t, 204)
	if _, err := w.find("/users/alice"); err != nil {
		t.Error(err)
	}
	if _, err := w.find("/d"); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}

func TestConditionalChange_ComparesTheETag(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	tag := w.put("/f", "1", "If-None-Match: *").is(t, 201).Header.Get("Etag")
	w.put("/f", "2", "If-None-Match: *").is(t, 412)
	w.put("/f", "2", `If-Match: "other"`).is(t, 412)
	w.put("/g", "2", "If-Match: *").is(t, 412)
	w.put("/f", "2", "If-Match: "+tag).is(t, 201)
	w.put("/f", "3", "If-Match: "+tag).is(t, 412)
	w.ask("root", "DELETE", "/f", nil, "If-Match: "+tag).is(t, 412)
	if got := w.content("/f"); got != "2" {
		t.Errorf("got %q", got)
	}
}

// The library removes a file first that MOVE and COPY replace. There must be a file of that name all
// the time, even if the cluster accepts only the first change and then fails.
func TestReplacedFile_StaysUntilItIsReplaced(t *testing.T) {
	t.Parallel()
	var left atomic.Int32 // changes that the cluster accepts
	left.Store(1000)
	w := newWorld(t, func(step string) error {
		if step == "commit" && left.Add(-1) < 0 {
			return fs.ErrInvalid
		}
		return nil
	})
	w.put("/old", "old").is(t, 201)
	for _, method := range []string{"COPY", "MOVE"} {
		w.put("/new", "new").is(t, 201)
		left.Store(1)
		w.ask("root", method, "/new", nil, "Destination: /old")
		left.Store(1000)
		if got := w.content("/old"); got != "old" && got != "new" {
			t.Errorf("%s: %q", method, got)
		}
	}
	w.put("/new", "new").is(t, 201)
	w.ask("root", "MOVE", "/new", nil, "Destination: /old", "Overwrite: F").is(t, 412)
	w.ask("root", "COPY", "/new", nil, "Destination: /old").is(t, 204)
	w.ask("root", "MOVE", "/old", nil, "Destination: /new").is(t, 204)
	if got := w.content("/new"); got != "new" {
		t.Errorf("got %q", got)
	}
	w.ask("root", "MOVE", "/users", nil, "Destination: /new").is(t, 204) // a directory in place of a file
	if _, err := w.find("/new/alice"); err != nil {
		t.Error(err)
	}
}

func TestErrors_HaveAStatusThatClientsUnderstand(t *testing.T) {
	t.Parallel()
	var failure atomic.Pointer[fs.Error]
	w := newWorld(t, func(step string) error {
		if err := failure.Load(); err != nil && step == "commit" {
			return err
		}
		return nil
	})
	for err, status := range map[*fs.Error]int{fs.ErrNoSpace: 507, fs.ErrQuota: 507, fs.ErrReadOnly: 403} {
		failure.Store(err)
		w.put("/f", "x").is(t, status)
	}
	failure.Store(nil)
	w.put("/missing/f", "x").is(t, 409)
	w.put("/users", "x").is(t, 405)
	w.put("/"+strings.Repeat("x", 300), "x").is(t, 400)
	w.put("/f", "x").is(t, 201)
	w.put("/f/x", "x").is(t, 409)
	w.ask("root", "GET", "/f/x", nil).is(t, 404)
}

func TestModificationTime_IsThatOfTheOriginal(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	for range 2 { // a new file and an existing one
		got := w.put("/f", "x", "X-OC-Mtime: 1234567890").is(t, 201)
		a, err := w.find("/f")
		if err != nil || !a.Mtime.Std().Equal(time.Unix(1234567890, 0)) || got.Header.Get("X-Oc-Mtime") != "accepted" ||
			got.Header.Get("Etag") != access.ETag(&a) {
			t.Errorf("%v, %v, %v", a.Mtime.Std(), err, got.Header)
		}
	}
}

func TestLocks_HoldForAllAccountsAndEnd(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	const want = `<?xml version="1.0"?><lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>`
	got := w.ask("alice", "LOCK", "/f", strings.NewReader(want), "Timeout: Infinite").is(t, 201)
	token := got.Header.Get("Lock-Token")
	if !strings.Contains(got.text, "Second-3600") {
		t.Errorf("the lock never ends: %s", got.text)
	}
	w.put("/users/alice/f", "x").is(t, 423)
	w.ask("alice", "PUT", "/f", strings.NewReader("x"), "If: ("+token+")").is(t, 201)
	w.ask("alice", "UNLOCK", "/f", nil, "Lock-Token: "+token).is(t, 204)
	w.put("/users/alice/f", "x").is(t, 201)
}

// An account must not disturb others with locks outside its directory, without the permission to write,
// or with their tokens.
func TestLocks_CannotBeUsedAgainstOthers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	const want = `<?xml version="1.0"?><lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>`
	w.put("/f", "x").is(t, 201)
	w.put("/users/g", "x").is(t, 201)
	w.ask("guest", "LOCK", "/g", strings.NewReader(want)).is(t, 403)
	w.ask("guest", "LOCK", "/", strings.NewReader(want)).is(t, 403)
	w.ask("nobody", "LOCK", "/f", strings.NewReader(want)).is(t, 403)
	w.ask("alice", "LOCK", "/../../f", strings.NewReader(want)).is(t, 201) // her own file
	w.put("/f", "y").is(t, 201)

	token := strings.Trim(w.ask("root", "LOCK", "/f", strings.NewReader(want)).is(t, 200).Header.Get("Lock-Token"), "<>")
	w.ask("alice", "LOCK", "/f", nil, "If: (<"+token+">)").is(t, 412)
	w.ask("alice", "UNLOCK", "/f", nil, "Lock-Token: <"+token+">").is(t, 409)
	w.put("/f", "z").is(t, 423)
	w.ask("root", "LOCK", "/f", nil, "If: (<"+token+">)").is(t, 200)
	w.put("/f", "z", "If: (<"+token+">)").is(t, 201)
	w.ask("root", "UNLOCK", "/f", nil, "Lock-Token: <"+token+">").is(t, 204)
}

func TestWebPages_CannotUseTheServer(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.put("/f", "x").is(t, 201)
	w.ask("root", "GET", "/f", io.Reader(nil), "Sec-Fetch-Site: cross-site").is(t, 403)
	if got := w.ask("root", "GET", "/f", nil).is(t, 200).Header.Get("Content-Security-Policy"); got != "sandbox" {
		t.Errorf("got %q", got)
	}
}

func TestSnapshots_CanBeReadAndCopiedBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	big := strings.Repeat("0123456789abcdef", 20_000) // its extents are shared
	w.put("/users/f", "old").is(t, 201)
	w.put("/users/big", big).is(t, 201)
	if err := w.meta.CreateSnapshot(t.Context(), "monday", 1); err != nil {
		t.Fatal(err)
	}
	w.put("/users/f", "new").is(t, 201)
	w.ask("root", "DELETE", "/users/big", nil).is(t, 204)
	if got := w.ask("root", "GET", "/.snapshots/monday/users/f", nil).is(t, 200); got.text != "old" {
		t.Errorf("got %q", got.text)
	}
	if got := w.ask("root", "PROPFIND", "/.snapshots/monday/users", nil, "Depth: 1").is(t,
		207); strings.Count(got.text, "<D:href>") != 4 {
		t.Errorf("the listing has not 3 files: %s", got.text)
	}
	w.ask("guest", "GET", "/.snapshots/monday/f", nil).is(t, 404)
	w.ask("root", "COPY", "/.snapshots/monday/users/big", nil, "Destination: /users/big").is(t, 201)
	if w.content("/users/big") != big {
		t.Error("the copy is different")
	}
	w.put("/.snapshots/monday/users/f", "x").is(t, 403)
	w.ask("root", "DELETE", "/.snapshots/monday/users/f", nil).is(t, 403)
}
