package access

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
)

// cloneWorld is a cluster in memory. A mount makes the sources and flushes only when it is asked to.
type cloneWorld struct {
	*testing.T
	meta   *memleader.Cluster
	store  *memstore.Store
	writer *vfs.FS
	// beforeCommit, if it is set, is called before each transaction in a stage, with their number.
	beforeCommit func(n int32)
	commits      atomic.Int32
	flushesEnd   time.Time // until then, transactions in stages wait for other mounts
}

func withCloneWorld(t *testing.T, test func(*cloneWorld)) {
	withWorldOf(t, memleader.Config{Trash: true, ReapDelay: time.Second}, test)
}

func withWorldOf(t *testing.T, cfg memleader.Config, test func(*cloneWorld)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		meta, err := memleader.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(meta.Close)
		w := &cloneWorld{T: t, meta: meta, store: memstore.New(memstore.Config{Node: "n1"})}
		w.writer = w.mount("")
		test(w)
		w.ok(meta.Check())
	})
}

// fault is an fs.Faults.
func (w *cloneWorld) fault(step string) error {
	if step == "stage.decide.before" && w.beforeCommit != nil {
		w.beforeCommit(w.commits.Add(1))
	}
	if step == "stage.decide.before" && time.Now().Before(w.flushesEnd) {
		return fs.ErrStillFlushing
	}
	return nil
}

func (w *cloneWorld) mount(subtree string) *vfs.FS {
	f, err := vfs.New(w.Context(), vfs.Config{FlushAge: time.Hour, Faults: w.fault, Mount: fs.Mount{Subtree: subtree}},
		w.meta.Mount(nil), w.store)
	w.ok(err)
	w.Cleanup(func() { _ = f.Close(context.Background()) }) // some tests end its session
	return f
}

func (w *cloneWorld) ok(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func pathOf(name string) Path { return Path{Names: strings.Split(name, "/")} }

func (w *cloneWorld) at(name string) Target {
	w.Helper()
	x, err := (&Tree{FS: w.writer, User: User{Root: true}}).Resolve(w.Context(), pathOf(name), false)
	w.ok(err)
	return x
}

func (w *cloneWorld) dir(name string, mode, uid, gid uint32) fs.Ino {
	w.Helper()
	x := w.at(name)
	a, err := w.writer.Mkdir(w.Context(), vfs.Caller{UID: uid, GID: gid}, x.Dir.Ino, x.Name, mode)
	w.ok(err)
	return a.Ino
}

func (w *cloneWorld) file(name string, mode, uid, gid uint32, content string) fs.Ino {
	w.Helper()
	x := w.at(name)
	a, h, err := w.writer.Create(w.Context(), vfs.Caller{UID: uid, GID: gid}, x.Dir.Ino, x.Name, mode, syscall.O_WRONLY)
	w.ok(err)
	defer h.Release()
	_, err = h.Write(w.Context(), []byte(content), 0)
	w.ok(err)
	return a.Ino
}

func (w *cloneWorld) many(dir string, n int) {
	w.dir(dir, 0o755, 0, 0)
	for i := range n {
		w.file(fmt.Sprintf("%s/%d", dir, i), 0o644, 0, 0, "x")
	}
}

func (w *cloneWorld) clone(who User, from, to string) error {
	return (&Tree{FS: w.mount(""), User: who, ShowsPast: true}).Clone(w.Context(), pathOf(from), pathOf(to), nil)
}

// describe returns all that a clone keeps, by path.
func (w *cloneWorld) describe(name string) map[string]string {
	w.Helper()
	ctx, all, first := w.Context(), map[string]string{}, map[fs.Ino]string{}
	var visit func(path string, a fs.Attr)
	visit = func(path string, a fs.Attr) {
		if first[a.Ino] == "" {
			first[a.Ino] = path
		}
		text := fmt.Sprintf("%s %v %o %d:%d size %d used %d rdev %d mtime %d", first[a.Ino], a.Type, a.Mode, a.UID, a.GID,
			a.Size, a.Used, a.Rdev, a.Mtime)
		names, err := w.writer.Listxattr(ctx, a.Ino)
		w.ok(err)
		for _, name := range names {
			value, err := w.writer.Getxattr(ctx, a.Ino, name)
			w.ok(err)
			text += fmt.Sprintf(" %s=%x", name, value)
		}
		switch a.Type {
		case fs.TypeSymlink:
			target, err := w.writer.Readlink(ctx, a.Ino)
			w.ok(err)
			text += " " + target
		case fs.TypeRegular:
			r, err := w.writer.OpenReader(ctx, a.Ino)
			w.ok(err)
			content := make([]byte, a.Size)
			_, err = r.Read(ctx, content, 0)
			r.Release()
			w.ok(err)
			text += " " + string(content)
		case fs.TypeDir:
			l, err := w.writer.List(ctx, a.Ino, 0, fs.ReaddirMax)
			w.ok(err)
			for _, e := range l.Entries {
				visit(path+"/"+e.Name, e.Attr)
			}
		}
		all[path] = text
	}
	visit(".", w.at(name).Attr)
	return all
}

func (w *cloneWorld) equal(got, want map[string]string) {
	w.Helper()
	for path := range want {
		if got[path] != want[path] {
			w.Errorf("%s is\n%.200q, want\n%.200q", path, got[path], want[path])
		}
	}
	if len(got) != len(want) {
		w.Errorf("%d names, want %d", len(got), len(want))
	}
}

// stats returns the counts of the cluster after all background work.
func (w *cloneWorld) stats() (s state.Stats) {
	w.Helper()
	w.ok(w.writer.Sync(w.Context()))
	time.Sleep(time.Minute) // fake time
	w.meta.View(func(v state.View) {
		var err error
		s, err = v.Stats()
		w.ok(err)
		status, err := v.SnapshotsStatus()
		w.ok(err)
		if _, err := v.Whole().Getattr(fs.RootIno.In(1)); err == nil && status.Manual == 0 {
			w.Error("the temporary snapshot is left")
		}
	})
	return s
}

// aclWith returns an ACL that gives one more user some permissions.
func aclWith(uid uint32, perm uint16) []byte {
	acl := binary.LittleEndian.AppendUint32(nil, 2)
	for _, e := range []struct {
		tag, perm uint16
		id        uint32
	}{{1, 7, 1<<32 - 1}, {2, perm, uid}, {4, 0, 1<<32 - 1}, {0x10, 7, 1<<32 - 1}, {0x20, 5, 1<<32 - 1}} {
		acl = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint16(
			binary.LittleEndian.AppendUint16(acl, e.tag), e.perm), e.id)
	}
	return acl
}

var asRoot = User{Root: true}

func TestClone_KeepsEverythingAndSharesTheData(t *testing.T) {
	withCloneWorld(t, func(w *cloneWorld) {
		ctx := w.Context()
		src := w.dir("src", 0o750, 5, 6)
		sub := w.dir("src/sub", 0o555, 7, 8)
		big := w.file("src/sub/big", 0o6755, 9, 10, strings.Repeat("0123456789", 2000))
		w.file("src/empty", 0o400, 0, 0, "")
		sparse := w.file("src/sparse", 0o644, 0, 0, "start")
		w.file("src/pieces", 0o644, 0, 0, strings.Repeat("a", 9000))
		w.ok(w.writer.Sync(ctx))
		w.file("src/pieces", 0o644, 0, 0, "b") // its last extent is not its only one
		w.many("src/many", 1100)               // more than a page, and than a batch
		_, err1 := w.writer.Link(ctx, big, src, "link")
		_, err2 := w.writer.Link(ctx, sparse, fs.RootIno, "outside")
		_, err3 := w.writer.Symlink(ctx, vfs.Caller{UID: 3}, src, "symlink", "../nowhere")
		_, err4 := w.writer.Mknod(ctx, vfs.Caller{}, src, "device", fs.TypeChar, 0o600, 259)
		_, err5 := w.writer.Setattr(ctx, sparse, fs.Setattr{Set: fs.SetSize | fs.SetMtime, Size: 1 << 20, Mtime: 77})
		_, err6 := w.writer.Setattr(ctx, src, fs.Setattr{Set: fs.SetMode, Mode: 0o3750})
		into := w.dir("into", 0o2775, 0, 44) // neither its group nor its default ACL may be inherited
		w.ok(errors.Join(err1, err2, err3, err4, err5, err6,
			w.writer.Setxattr(ctx, into, fs.XattrACLDefault, aclWith(66, 7), 0),
			w.writer.Setxattr(ctx, sub, fs.XattrACLDefault, aclWith(11, 5), 0),
			w.writer.Setxattr(ctx, sparse, fs.XattrACLAccess, aclWith(12, 4), 0),
			w.writer.Setxattr(ctx, big, fs.CapabilityXattr, bytes.Repeat([]byte{1}, 20), 0),
			w.writer.Setxattr(ctx, src, "trusted.x", []byte("y"), 0)))

		progress := &Progress{}
		w.ok((&Tree{FS: w.mount(""), User: asRoot}).Clone(ctx, pathOf("src"), pathOf("into/copy"), progress))
		want := w.describe("src")
		w.equal(w.describe("into/copy"), want)
		if done := progress.Done.Load(); done != uint64(len(want)) {
			w.Errorf("%d names are counted, of %d", done, len(want))
		}
		before := w.stats()
		w.ok(w.clone(asRoot, "src/sub/big", "file"))
		if after := w.stats(); after.Blobs != before.Blobs || after.Inodes != before.Inodes+1 || after.Orphans > 0 {
			w.Errorf("the clone of a file has made %+v of %+v", after, before)
		}
	})
}

func TestClone_HasOneMomentAndIsHiddenUntilComplete(t *testing.T) {
	withCloneWorld(t, func(w *cloneWorld) {
		w.dir("src", 0o755, 0, 0)
		w.many("src/a", 1500)
		w.many("src/z", 1)
		want := w.describe("src")
		w.beforeCommit = func(n int32) {
			if n != 3 { // the first one after the snapshot
				return
			}
			w.file("src/z/0", 0, 0, 0, "later")
			w.file("src/z/new", 0o644, 0, 0, "later")
			w.ok(w.writer.Sync(w.Context()))
			list, err := Files{w.writer}.List(w.Context(), fs.RootIno.In(fs.SnapshotList), 0, 10)
			w.ok(err)
			if names := w.describe("src"); len(list.Entries) > 0 || len(names) != len(want)+1 {
				w.Errorf("the snapshots %v and %d names are visible", list.Entries, len(names))
			}
		}
		w.ok(w.clone(asRoot, "src", "src/inside"))
		got := w.describe("src/inside")
		w.equal(got, want)
		if w.commits.Load() < 5 {
			w.Errorf("only %d transactions", w.commits.Load())
		}
	})
}

func TestInterruptedClone_LeavesNothing(t *testing.T) {
	for _, how := range []string{"cancel", "session ends", "quota", "name is taken"} {
		t.Run(how, func(t *testing.T) {
			withCloneWorld(t, func(w *cloneWorld) {
				w.dir("src", 0o755, 0, 0)
				w.many("src/a", 800)
				w.dir("to", 0o755, 0, 0)
				before, want := w.stats(), error(nil)
				ctx, cancel := context.WithCancel(w.Context())
				defer cancel()
				interrupt := func() {}
				switch how {
				case "cancel":
					interrupt, want = cancel, context.Canceled
				case "session ends":
					interrupt, want = func() { w.ok(w.meta.ExpireAll()) }, fs.ErrFenced
				case "quota":
					w.ok(w.meta.SetQuota(fs.QuotaOf{Path: "/to"}, &fs.LimitChange{SetInodes: true, Limits: fs.Limits{Inodes: 500}}))
					want = fs.ErrQuota
				default:
					interrupt, want = func() { w.dir("to/copy", 0o700, 0, 0) }, fs.ErrExist
					before.Inodes++
				}
				w.beforeCommit = func(n int32) {
					if n == 4 {
						w.ok(w.meta.Check())
						interrupt()
					}
				}
				err := (&Tree{FS: w.mount(""), User: asRoot}).Clone(ctx, pathOf("src"), pathOf("to/copy"), nil)
				if !errors.Is(err, want) {
					w.Errorf("%v, want %v", err, want)
				}
				if after := w.stats(); after != before {
					w.Errorf("the cluster has %+v, and had %+v", after, before)
				}
				w.meta.View(func(v state.View) {
					if l, _ := v.Whole().Readdir(w.at("to").Attr.Ino.In(fs.Trash), 0, 10); len(l.Entries) > 0 {
						w.Errorf("the trash has %+v", l.Entries)
					}
				})
			})
		})
	}
}

func TestClone_GoesOnUnderANewLeader(t *testing.T) {
	withCloneWorld(t, func(w *cloneWorld) {
		w.many("src", 800)
		w.beforeCommit = func(n int32) {
			if n == 4 {
				w.ok(w.meta.Failover())
				time.Sleep(5 * time.Second) // fake time, for the reaper
			}
		}
		w.ok(w.clone(asRoot, "src", "copy"))
		w.equal(w.describe("copy"), w.describe("src"))
	})
}

func TestClone_HasTheUsersPermissions(t *testing.T) {
	withCloneWorld(t, func(w *cloneWorld) {
		ctx, user := w.Context(), User{UID: 100, GID: 100, Groups: []uint32{100, 200}}
		w.dir("home", 0o700, 100, 100)
		w.dir("src", 0o755, 0, 0)
		w.file("src/own", 0o6755, 100, 200, "")
		foreign := w.file("src/foreign", 0o6755, 0, 200, "")
		w.ok(errors.Join(w.writer.Setxattr(ctx, foreign, "user.a", []byte("1"), 0),
			w.writer.Setxattr(ctx, foreign, fs.CapabilityXattr, make([]byte, 20), 0),
			w.writer.Setxattr(ctx, foreign, "trusted.a", []byte("1"), 0)))
		w.ok(w.clone(user, "src", "home/copy"))
		got := w.describe("home/copy")
		for path, want := range map[string]string{".": " 755 100:100 ", "./own": " 6755 100:200 ", "./foreign": " 755 100:200 "} {
			if !strings.Contains(got[path], want) {
				w.Errorf("%s is %q, want %q", path, got[path], want)
			}
		}
		if f := got["./foreign"]; !strings.Contains(f, "user.a") || strings.Contains(f, "trusted") || strings.Contains(f, "security") {
			w.Errorf("the attributes: %q", f)
		}

		w.dir("team", 0o2770, 0, 200)
		w.ok(w.clone(user, "src", "team/copy"))
		if top := w.describe("team/copy")["."]; !strings.Contains(top, " 2755 100:200 ") {
			w.Errorf("a copy in a set-gid directory is %q", top)
		}

		for _, name := range []string{"file", "acl", "unlisted", "unsearched", "device"} {
			w.dir(name, 0o755, 0, 0)
		}
		w.file("file/x", 0o640, 0, 0, "secret")
		w.ok(w.writer.Setxattr(ctx, w.file("acl/x", 0o644, 0, 0, "secret"), fs.XattrACLAccess, aclWith(100, 0), 0))
		w.dir("unlisted/x", 0o711, 0, 0)
		w.dir("unsearched/x", 0o744, 0, 0)
		_, err := w.writer.Mknod(ctx, vfs.Caller{}, w.at("device").Attr.Ino, "x", fs.TypeBlock, 0o666, 1)
		w.ok(errors.Join(err, w.meta.CreateSnapshot(ctx, "old", 1)))
		_, err = w.writer.Setattr(ctx, foreign, fs.Setattr{Set: fs.SetMode, Mode: 0o600})
		w.ok(err)
		for _, c := range []struct {
			from, to string
			want     error
		}{
			{"file", "home/x", fs.ErrAccess}, {"acl", "home/x", fs.ErrAccess}, {"unlisted", "home/x", fs.ErrAccess},
			{"unsearched", "home/x", fs.ErrAccess}, {"device", "home/x", fs.ErrPermission}, {"home", "src/x", fs.ErrAccess},
			{"src/.snapshots/old", "home/x", fs.ErrAccess}, {"src/.snapshots", "home/x", fs.ErrInvalid},
			{"home", "home/.snapshots/old/x", fs.ErrReadOnly}, {"home", "home/copy", fs.ErrExist},
			{"none", "home/x", fs.ErrNotExist}, {"home", "home/none/x", fs.ErrNotExist},
			{"home/.snapshots/old", "home/old", nil},
		} {
			if err := w.clone(user, c.from, c.to); !errors.Is(err, c.want) {
				w.Errorf("clone %s to %s: %v, want %v", c.from, c.to, err, c.want)
			}
		}
		if x := w.at("home/x"); x.Exists() {
			w.Error("a refused clone exists")
		}
		w.equal(w.describe("home/old/copy"), got)
	})
}

func TestClone_WorksInASubtree(t *testing.T) {
	withCloneWorld(t, func(w *cloneWorld) {
		w.dir("team", 0o755, 0, 0)
		w.many("team/src", 3)
		secret := w.file("secret", 0o644, 0, 0, "x")
		w.ok(w.writer.Sync(w.Context()))
		tree := &Tree{FS: w.mount("/team"), User: asRoot}
		w.ok(tree.Clone(w.Context(), pathOf("src"), pathOf("copy"), nil))
		w.equal(w.describe("team/copy"), w.describe("team/src"))
		if err := tree.CloneInode(w.Context(), secret, fs.Name{Dir: tree.root(), Name: "x"}, nil); !errors.Is(err, fs.ErrAccess) {
			w.Errorf("a file outside: %v", err)
		}
	})
}

func TestClone_SplitsAFileThatIsTooMuchForATransaction(t *testing.T) {
	withCloneWorld(t, func(w *cloneWorld) {
		w.dir("src", 0o755, 0, 0)
		ino := w.file("src/f", 0o644, 0, 0, "")
		w.ok(w.writer.Sync(w.Context()))
		// Inline data is copied, and counts towards the size of a transaction.
		w.ok(w.mount("").WithStage(w.Context(), vfs.Caller{}, fs.RootIno, func(ctx context.Context, s *vfs.Stage) (err error) {
			for n := uint64(0); n < 80 && err == nil; n++ {
				err = s.Commit(ctx, []fs.Op{&fs.Write{Ino: ino, Time: 1,
					Extents: []fs.Extent{{Off: n << 17, Len: 1 << 16, Data: bytes.Repeat([]byte{byte(n)}, 1<<16)}}}})
			}
			return err
		}))
		w.ok(w.clone(asRoot, "src", "copy"))
		w.equal(w.describe("copy"), w.describe("src"))
	})
}

func TestClone_WorksWithASquash(t *testing.T) {
	withCloneWorld(t, func(w *cloneWorld) {
		w.dir("home", 0o700, 100, 100)
		w.dir("home/src", 0o755, 100, 100)
		w.dir("home/src/sealed", 0o555, 100, 100)
		w.file("home/src/sealed/f", 0o444, 100, 100, "content")
		w.ok(w.writer.Setxattr(w.Context(), w.at("home/src/sealed/f").Attr.Ino, "user.a", []byte("1"), 0))
		w.dir("home/shared", 0o2777, 0, 44)
		w.file("home/public", 0o644, 0, 0, "content")
		w.ok(w.writer.Sync(w.Context()))
		owner := fs.Owner{Name: "m", Role: "mount", Scope: fs.Scope{Squash: fs.Squash{All: true, UID: 100, GID: 100}}}
		f, err := vfs.New(fs.WithCaller(w.Context(), fs.Caller{Owner: owner}), vfs.Config{}, w.meta.Mount(nil), w.store)
		w.ok(err)
		defer func() { w.ok(f.Close(w.Context())) }()
		if !f.Squash().On() {
			w.Fatal("the session is not squashed")
		}
		tree := &Tree{FS: f, User: User{UID: 100, GID: 100, Groups: []uint32{100}}}
		w.ok(tree.Clone(w.Context(), pathOf("home/src"), pathOf("home/copy"), nil))
		w.equal(w.describe("home/copy"), w.describe("home/src"))
		for _, c := range [][2]string{
			{"home/src/sealed", "home/sealed"},    // rename(2) would need to write to it
			{"home/public", "home/shared/public"}, // the session may not name the group of that directory
		} {
			if err := tree.Clone(w.Context(), pathOf(c[0]), pathOf(c[1]), nil); err != nil {
				w.Errorf("clone %s to %s: %v", c[0], c[1], err)
			}
		}
	})
}

func TestClone_OutlastsItsTimeoutWhileOtherMountsFlush(t *testing.T) {
	withCloneWorld(t, func(w *cloneWorld) {
		w.many("from", 1)
		w.flushesEnd = time.Now().Add(100 * time.Second)
		w.ok(w.clone(User{Root: true}, "from", "to"))
	})
}
