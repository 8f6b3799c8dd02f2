package rest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/test/dice"
	"dfs/test/must"
)

// aclEntry is one entry of an ACL, as in linux/posix_acl_xattr.h.
type aclEntry struct {
	tag, perm uint16
	id        uint32
}

const nobodys = ^uint32(0) // the id of entries that name nobody

func encodeACL(entries []aclEntry) []byte {
	b := binary.LittleEndian.AppendUint32(nil, 2)
	for _, e := range entries {
		b = binary.LittleEndian.AppendUint16(b, e.tag)
		b = binary.LittleEndian.AppendUint16(b, e.perm)
		b = binary.LittleEndian.AppendUint32(b, e.id)
	}
	return b
}

// node is a file or directory in a test case.
type node struct {
	mode, uid, gid uint32
	access         []byte // ACLs, nil for none
	inherited      []byte
}

func (n node) String() string {
	return fmt.Sprintf("%04o %d:%d access %x default %x", n.mode, n.uid, n.gid, n.access, n.inherited)
}

// The users and groups in the test cases.
const (
	alice, bob, carol  = 3001, 3002, 3003
	staff, wheel, none = 4001, 4002, 4003
)

// newUsersWorld returns a world in which all requests have the permissions of user. Its session
// time-out is long enough for a busy machine.
func newUsersWorld(t *testing.T, user *User, faults fs.Faults) *world {
	t.Helper()
	cfg := Config{Login: access.Login{Local: func(*http.Request) (User, error) { return *user, nil }}}
	return newWorldWith(t, memleader.Config{}, cfg, memstore.Config{Node: "n1"}, faults)
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// randomNode returns a node with a random mode and ACLs that often matter for one of the users.
func randomNode(r *rand.Rand, dir bool) node {
	perm := func() uint32 { return pick[uint32](r, 0, 1, 2, 3, 4, 5, 6, 7, 7, 7, 7) }
	n := node{mode: perm()<<6 | perm()<<3 | perm(), uid: pick[uint32](r, 0, alice, bob), gid: pick[uint32](r, 0, staff, wheel)}
	list := func() []byte {
		p := func() uint16 { return uint16(perm()) }
		return encodeACL([]aclEntry{{1, p(), nobodys}, {2, p(), pick[uint32](r, alice, carol)}, {4, p(), nobodys},
			{8, p(), pick[uint32](r, staff, wheel)}, {16, p(), nobodys}, {32, p(), nobodys}})
	}
	if r.IntN(3) == 0 {
		n.access = list()
	}
	if dir {
		n.mode |= pick[uint32](r, 0, 0, fs.ModeSticky, fs.ModeSetgid, fs.ModeSticky|fs.ModeSetgid)
		if r.IntN(3) == 0 {
			n.inherited = list()
		}
	}
	return n
}

// deed is an operation in directory d, once by HTTP and once by system calls. d contains the file
// f, the empty directory s and the file g. The directory e, next to d, gives all permissions to
// everybody.
type deed struct {
	method, query string
	syscall       func(root string) error
	makes         string // what its attributes are compared of
}

var deeds = map[string]deed{
	"read":  {"GET", "/d/f", func(d string) error { return openOnly(d+"/d/f", unix.O_RDONLY) }, ""},
	"head":  {"HEAD", "/d/f", func(d string) error { return openOnly(d+"/d/f", unix.O_RDONLY) }, ""},
	"write": {"PUT", "/d/f", func(d string) error { return openOnly(d+"/d/f", unix.O_WRONLY|unix.O_TRUNC) }, ""},
	"create": {"PUT", "/d/new", func(d string) error {
		return openOnly(d+"/d/new", unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL)
	}, "new"},
	"mkdir":  {"PUT", "/d/new?mkdir", func(d string) error { return unix.Mkdir(d+"/d/new", 0o777) }, "new"},
	"unlink": {"DELETE", "/d/f", func(d string) error { return unix.Unlink(d + "/d/f") }, ""},
	"rmdir":  {"DELETE", "/d/s", func(d string) error { return unix.Rmdir(d + "/d/s") }, ""},
	"list": {"GET", "/d?list", func(d string) error {
		return errors.Join(openOnly(d+"/d", unix.O_RDONLY|unix.O_DIRECTORY), unix.Lstat(d+"/d/f", &unix.Stat_t{}))
	}, ""},
	"rename":         {"POST", "/d/f?rename=/d/new", func(d string) error { return unix.Rename(d+"/d/f", d+"/d/new") }, ""},
	"replace":        {"POST", "/d/f?rename=/d/g", func(d string) error { return unix.Rename(d+"/d/f", d+"/d/g") }, ""},
	"move out":       {"POST", "/d/f?rename=/e/f", func(d string) error { return unix.Rename(d+"/d/f", d+"/e/f") }, ""},
	"move in":        {"POST", "/e/x?rename=/d/g", func(d string) error { return unix.Rename(d+"/e/x", d+"/d/g") }, ""},
	"move directory": {"POST", "/d/s?rename=/e/s", func(d string) error { return unix.Rename(d+"/d/s", d+"/e/s") }, ""},
}

func openOnly(name string, flags int) error {
	fd, err := unix.Open(name, flags, 0o666)
	if err != nil {
		return err
	}
	return unix.Close(fd)
}

// as runs fn in a thread with the file permissions of a user (setfsuid(2)). The thread ends
// afterwards.
func as(u User, fn func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		// The package's own calls change all threads of the process.
		if _, _, errno := unix.RawSyscall(unix.SYS_SETGROUPS, uintptr(len(u.Groups)),
			uintptr(unsafe.Pointer(&u.Groups[0])), 0); errno != 0 {
			done <- fmt.Errorf("setgroups: %w", errno)
			return
		}
		err := errors.Join(unix.Setfsgid(int(u.GID)), unix.Setfsuid(int(u.UID)))
		if err == nil {
			err = fn()
		}
		done <- err
	}()
	return <-done
}

// onDisk creates the tree of a test case in a directory of this machine.
func onDisk(t *testing.T, root string, d, f, s node) {
	t.Helper()
	must.Succeed(t, os.RemoveAll(root))
	must.Succeed(t, errors.Join(os.Mkdir(root, 0o755), os.Mkdir(root+"/d", 0o755), os.Mkdir(root+"/d/s", 0o755),
		os.Mkdir(root+"/e", 0o777), os.Chmod(root+"/e", 0o777)))
	for _, name := range []string{"/d/f", "/d/g", "/e/x"} {
		must.Succeed(t, os.WriteFile(root+name, []byte("x"), 0o644))
	}
	must.Succeed(t, os.Chown(root+"/e/x", alice, staff))
	for name, n := range map[string]node{"/d/f": f, "/d/s": s, "/d": d} {
		must.Succeed(t, unix.Chown(root+name, int(n.uid), int(n.gid)))
		must.Succeed(t, unix.Chmod(root+name, n.mode))
		if n.access != nil {
			must.Succeed(t, unix.Setxattr(root+name, fs.XattrACLAccess, n.access, 0))
		}
		if n.inherited != nil {
			must.Succeed(t, unix.Setxattr(root+name, fs.XattrACLDefault, n.inherited, 0))
		}
	}
}

// inCluster creates the same tree through a mount, and returns the inode of d.
func (w *world) inCluster(d, f, s node) fs.Ino {
	w.t.Helper()
	ctx := w.t.Context()
	mkdir := func(parent fs.Ino, name string, mode uint32) fs.Ino {
		a, err := w.mount.Mkdir(ctx, vfs.Caller{}, parent, name, mode)
		if err != nil {
			w.t.Fatal(err)
		}
		return a.Ino
	}
	file := func(parent fs.Ino, name string, who vfs.Caller) fs.Ino {
		a, err := w.mount.Mknod(ctx, who, parent, name, fs.TypeRegular, 0o644, 0)
		if err != nil {
			w.t.Fatal(err)
		}
		return a.Ino
	}
	dir, e := mkdir(fs.RootIno, "d", 0o755), mkdir(fs.RootIno, "e", 0o777)
	inos := map[fs.Ino]node{mkdir(dir, "s", 0o755): s, file(dir, "f", vfs.Caller{}): f, dir: d}
	file(dir, "g", vfs.Caller{})
	file(e, "x", vfs.Caller{UID: alice, GID: staff})
	for ino, n := range inos {
		_, err := w.mount.Setattr(ctx, ino, fs.Setattr{Set: fs.SetUID | fs.SetGID | fs.SetMode, UID: n.uid,
			GID: n.gid, Mode: n.mode})
		if err == nil && n.access != nil {
			err = w.mount.Setxattr(ctx, ino, fs.XattrACLAccess, n.access, 0)
		}
		if err == nil && n.inherited != nil {
			err = w.mount.Setxattr(ctx, ino, fs.XattrACLDefault, n.inherited, 0)
		}
		if err != nil {
			w.t.Fatal(err)
		}
	}
	return dir
}

// clear moves the tree away, for the next test case.
func (w *world) clear(to string) {
	w.t.Helper()
	for _, name := range []string{"d", "e"} {
		if err := w.mount.Rename(w.t.Context(), fs.RootIno, name, fs.RootIno, name+to, 0); err != nil {
			w.t.Fatalf("after %s: %v", to, err)
		}
	}
}

// Compares HTTP with a local disk, for random modes, owners and ACLs and all operations: HTTP
// allows a user exactly what this machine's kernel allows a process of that user. New files get the
// same owner, group and mode.
func TestPermissions_EqualTheKernels(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can become somebody else")
	}
	var user User
	w := newUsersWorld(t, &user, nil)
	shared, err := os.MkdirTemp("", "permissions")
	if err == nil {
		err = os.Chmod(shared, 0o755) // t.TempDir lets nobody else in
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(shared) })
	root := filepath.Join(shared, "case")
	defer unix.Umask(unix.Umask(access.Umask))
	seed := dice.Rand().Uint64()
	r := rand.New(rand.NewPCG(seed, 0))
	allowed, all := 0, 0
	const rounds = 20
	for round := range rounds {
		for name, op := range deeds {
			d, f, s := randomNode(r, true), randomNode(r, false), randomNode(r, true)
			user = pick(r, User{UID: alice, GID: staff, Groups: []uint32{staff}},
				User{UID: bob, GID: none, Groups: []uint32{none, wheel}}, User{UID: carol, GID: none, Groups: []uint32{none}})
			onDisk(t, root, d, f, s)
			dir := w.inCluster(d, f, s)
			want := as(user, func() error { return op.syscall(root) })
			answer := w.ask(op.method, Prefix+op.query, nil)
			if (answer.StatusCode == http.StatusForbidden) != (want != nil) || want == nil && answer.StatusCode >= 300 {
				t.Errorf("seed %d: %s by %+v: HTTP %d %s, the kernel: %v\nd %v\nf %v\ns %v", seed, name, user,
					answer.StatusCode, answer.body, want, d, f, s)
			}
			if all++; want == nil {
				allowed++
			}
			if want == nil && op.makes != "" {
				w.sameOwner(dir, op.makes, root+"/d/"+op.makes)
			}
			w.clear(fmt.Sprintf("%d-%s", round, name))
		}
	}
	if allowed < all/10 || allowed > all*9/10 {
		t.Errorf("seed %d: %d of %d cases were allowed: they say little", seed, allowed, all)
	}
}

// sameOwner compares owner, group and mode of a new file in the cluster with those of its
// counterpart on disk.
func (w *world) sameOwner(dir fs.Ino, name, path string) {
	w.t.Helper()
	a, err := w.mount.Lookup(w.t.Context(), dir, name)
	if err != nil {
		w.t.Fatal(err)
	}
	var st unix.Stat_t
	if err := unix.Lstat(path, &st); err != nil {
		w.t.Fatal(err)
	}
	if a.UID != st.Uid || a.GID != st.Gid || a.Mode != st.Mode&fs.ModeMask {
		w.t.Errorf("made as %d:%d %o, on disk %d:%d %o", a.UID, a.GID, a.Mode, st.Uid, st.Gid, st.Mode&fs.ModeMask)
	}
}

// The user needs search permission for every directory of a path, including those in symlinks.
func TestPermissions_ApplyToAllDirectoriesOfAPath(t *testing.T) {
	t.Parallel()
	user := User{UID: alice, GID: staff, Groups: []uint32{staff}}
	w := newUsersWorld(t, &user, nil)
	secret, err := w.mount.Mkdir(t.Context(), vfs.Caller{}, fs.RootIno, "secret", 0o700)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.mount.Mkdir(t.Context(), vfs.Caller{}, secret.Ino, "open", 0o777); err != nil {
		t.Fatal(err)
	}
	for name, target := range map[string]string{"link": "secret/open", "dots": "secret/.."} {
		if _, err := w.mount.Symlink(t.Context(), vfs.Caller{}, fs.RootIno, name, target); err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range []string{"/secret/open", "/link", "/dots", "/secret/missing"} {
		w.get(path+"?list").is(t, 403, "forbidden")
	}
	w.put("/secret/open/f", "x").is(t, 403, "forbidden")
	user.Root = true
	w.put("/secret/open/f", "x").is(t, 201, "")
	w.get("/dots?list").is(t, 200, "")
}

// Otherwise a user could make root write to any file, with a symlink in a directory like /tmp.
// Alice is the user of --rest-uid here: she owns the files that root creates, but is not root.
func TestSymlinkOfAnotherUser_InStickyPublicDirectoryIsNotFollowed(t *testing.T) {
	t.Parallel()
	w := newUsersWorld(t, &User{UID: alice, Root: true}, nil)
	w.write("passwd", "old")
	tmp, err := w.mount.Mkdir(t.Context(), vfs.Caller{UID: bob}, fs.RootIno, "tmp", 0o777|fs.ModeSticky)
	if err != nil {
		t.Fatal(err)
	}
	for name, who := range map[string]uint32{"trap": alice, "own": 0} {
		if _, err := w.mount.Symlink(t.Context(), vfs.Caller{UID: who}, tmp.Ino, name, "/passwd"); err != nil {
			t.Fatal(err)
		}
	}
	w.put("/tmp/trap", "new").is(t, 403, "forbidden")
	w.get("/tmp/trap").is(t, 403, "forbidden")
	if got := w.content("passwd"); got != "old" {
		t.Errorf("passwd is %q", got)
	}
	w.put("/tmp/own", "new").is(t, 204, "")
}

// intruder changes the tree once in the middle of a request: after the server has checked the
// permissions, and before it gets the leases for its change.
type intruder struct {
	change atomic.Pointer[func() error]
	looked atomic.Bool
	err    error // of the change, once the request has finished
}

// await runs change in the middle of the next request.
func (i *intruder) await(change func() error) {
	i.err = errors.New("the intruder never came")
	i.looked.Store(false)
	i.change.Store(&change)
}

// at is the fs.Faults of the server.
func (i *intruder) at(step string) error {
	if step == "lookup" {
		i.looked.Store(true)
	}
	if step == "getattr" && i.looked.Load() {
		if change := i.change.Swap(nil); change != nil {
			i.err = (*change)()
		}
	}
	return nil
}

// In a sticky directory, the permission to remove a name depends on its file. Another mount may
// replace the file after the permission was checked.
func TestRemovalInAStickyDirectory_SparesAReplacedFile(t *testing.T) {
	t.Parallel()
	var other intruder
	w := newUsersWorld(t, &User{UID: alice, GID: staff, Groups: []uint32{staff}}, other.at)
	tmp, err := w.mount.Mkdir(t.Context(), vfs.Caller{}, fs.RootIno, "tmp", 0o777|fs.ModeSticky)
	if err != nil {
		t.Fatal(err)
	}
	mknod := func(name string, who uint32) error {
		_, err := w.mount.Mknod(t.Context(), vfs.Caller{UID: who}, tmp.Ino, name, fs.TypeRegular, 0o644, 0)
		return err
	}
	for _, c := range []struct{ method, path, taken string }{
		{"DELETE", "/tmp/f", "f"}, {"POST", "/tmp/mine?rename=/tmp/f", "f"},
		{"POST", "/tmp/mine?rename=/tmp/free", "free"}, // nothing is there when it is looked up
	} {
		if err := errors.Join(mknod("f", alice), mknod("mine", alice)); err != nil {
			t.Fatal(err)
		}
		other.await(func() error {
			return errors.Join(mknod("roots", 0), w.mount.Rename(t.Context(), tmp.Ino, "roots", tmp.Ino, c.taken, 0))
		})
		w.ask(c.method, Prefix+c.path, nil).is(t, 403, "forbidden")
		if a, err := w.mount.Lookup(t.Context(), tmp.Ino, c.taken); err != nil || a.UID != 0 || other.err != nil {
			t.Errorf("%s %s: root's file is gone, or never came: %+v, %v, %v", c.method, c.path, a, err, other.err)
		}
		for _, name := range []string{"f", "mine", "free"} {
			if err := w.mount.Unlink(t.Context(), tmp.Ino, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
				t.Fatal(err)
			}
		}
	}
}

// A user may move a directory to another one only with write permission for it. Another mount may
// replace it after the permission was checked.
func TestRenameToAnotherDirectory_SparesAReplacedDirectory(t *testing.T) {
	t.Parallel()
	var other intruder
	w := newUsersWorld(t, &User{UID: alice, GID: staff, Groups: []uint32{staff}}, other.at)
	mkdir := func(parent fs.Ino, name string, who, mode uint32) fs.Ino {
		a, err := w.mount.Mkdir(t.Context(), vfs.Caller{UID: who}, parent, name, mode)
		if err != nil {
			t.Fatal(err)
		}
		return a.Ino
	}
	from := mkdir(fs.RootIno, "from", 0, 0o777)
	mkdir(fs.RootIno, "to", 0, 0o777)
	mkdir(from, "d", alice, 0o755)
	roots := mkdir(from, "roots", 0, 0o755)
	other.await(func() error { return w.mount.Rename(t.Context(), from, "roots", from, "d", 0) })
	w.ask("POST", Prefix+"/from/d?rename=/to/d", nil).is(t, 403, "forbidden")
	if a, err := w.mount.Lookup(t.Context(), from, "d"); err != nil || a.Ino != roots || other.err != nil {
		t.Errorf("root's directory has moved, or never came: %+v, %v, %v", a, err, other.err)
	}
}

// mkdir of an existing name fails before permissions are checked. If another mount removes the name
// in between, mkdir must not create it without permission.
func TestMkdirOfExistingName_CreatesNothing(t *testing.T) {
	t.Parallel()
	var other intruder
	w := newUsersWorld(t, &User{UID: alice, GID: staff, Groups: []uint32{staff}}, other.at)
	w.write("f", "")
	other.await(func() error { return w.mount.Unlink(t.Context(), fs.RootIno, "f") })
	w.ask("PUT", Prefix+"/f?mkdir", nil).is(t, 409, "already_exists")
}

func TestWrongToken_IsRefusedEvenIfTheUserHasPermission(t *testing.T) {
	t.Parallel()
	w := newUsersWorld(t, &User{Root: true}, nil)
	w.get("/?list").is(t, 200, "")
	w.get("/?list", "Authorization: Bearer 0123456789abcdef").is(t, 401, "unauthorized")
}
