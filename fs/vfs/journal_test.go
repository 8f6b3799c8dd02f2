package vfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"dfs/fs"
	"dfs/fs/lazycontext"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/journal"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

func TestJournal_ChangesOfNamesNeedNoCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		m.create("warm") // this brings the lease on the root
		_, err := m.Lookup(ctxT(t), fs.RootIno, "d")
		mustBeErr(t, err, fs.ErrNotExist)
		asked := m.asked(func() {
			d, err := m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "d", 0o755)
			if err != nil {
				t.Fatal(err)
			}
			for i := range 100 {
				name := fmt.Sprint("f", i)
				a, h, err := m.Create(ctxT(t), Caller{}, d.Ino, name, 0o644, rw)
				if err != nil {
					t.Fatal(err)
				}
				h.mustWrite(t, []byte("data"), 0)
				h.Release()
				if _, err := m.Setattr(ctxT(t), a.Ino, fs.Setattr{Set: fs.SetMode | fs.SetMtime, Mode: 0o600}); err != nil {
					t.Fatal(err)
				}
				if err := m.Rename(ctxT(t), d.Ino, name, d.Ino, "g"+name, 0); err != nil {
					t.Fatal(err)
				}
			}
		}, "commit", "getattr", "lookup", "pin")
		if asked > 0 {
			t.Errorf("%d calls", asked)
		}
	})
}

// tree maps each path that a mount shows to the content of the file, or to "dir" for a directory.
// In an expected tree, the content unsure matches any other.
type tree map[string]string

const unsure = "?"

func (m *mount) tree() tree {
	m.t.Helper()
	all := tree{}
	var walk func(fs.Ino, string)
	walk = func(dir fs.Ino, at string) {
		l, err := m.List(ctxT(m.t), dir, 0, 1000)
		if err != nil {
			m.t.Fatalf("list %q: %v", at, err)
		}
		for _, e := range l.Entries {
			path := at + e.Name
			if e.Attr.IsDir() {
				all[path] = "dir"
				walk(e.Attr.Ino, path+"/")
				continue
			}
			_, h, _, err := m.FS.Open(ctxT(m.t), e.Attr.Ino, rw)
			if err != nil {
				m.t.Fatalf("open %q: %v", path, err)
			}
			all[path] = string(h.content(m.t))
			h.Release()
		}
	}
	walk(fs.RootIno, "")
	return all
}

func (want tree) is(got tree) bool {
	return maps.EqualFunc(want, got, func(a, b string) bool { return a == b || a == unsure })
}

// A gardener changes the tree of one mount at random, and remembers the tree after each step.
type gardener struct {
	m       *mount
	rt      *rapid.T
	dirs    map[string]fs.Ino // by path with a slash at the end; the root is ""
	history []tree
}

func newGardener(rt *rapid.T, m *mount) *gardener {
	return &gardener{m: m, rt: rt, dirs: map[string]fs.Ino{"": fs.RootIno}, history: []tree{{}}}
}

func (g *gardener) step(change func(tree)) {
	next := maps.Clone(g.history[len(g.history)-1])
	change(next)
	g.history = append(g.history, next)
}

// place returns a random name in a random directory that exists.
func (g *gardener) place(names ...string) (dir fs.Ino, name, path string) {
	dirs := []string{""}
	for _, d := range []string{"d/", "e/"} {
		if g.dirs[d] != 0 {
			dirs = append(dirs, d)
		}
	}
	at := rapid.SampledFrom(dirs).Draw(g.rt, "dir")
	name = rapid.SampledFrom(names).Draw(g.rt, "name")
	return g.dirs[at], name, at + name
}

// work changes something. It returns false if that failed, for example because a name is missing or
// exists already.
func (g *gardener) work() bool {
	ctx, files := ctxT(g.m.t), []string{"x", "y", "z"}
	switch rapid.SampledFrom([]string{"mkdir", "rmdir", "create", "replace", "unlink", "move", "cut"}).Draw(g.rt, "op") {
	case "mkdir":
		name := rapid.SampledFrom([]string{"d", "e"}).Draw(g.rt, "name")
		a, err := g.m.Mkdir(ctx, Caller{}, fs.RootIno, name, 0o755)
		if err != nil {
			return false
		}
		g.dirs[name+"/"] = a.Ino
		g.step(func(t tree) { t[name] = "dir" })
	case "rmdir":
		name := rapid.SampledFrom([]string{"d", "e"}).Draw(g.rt, "name")
		if g.m.Rmdir(ctx, fs.RootIno, name) != nil {
			return false
		}
		delete(g.dirs, name+"/")
		g.step(func(t tree) { delete(t, name) })
	case "create":
		dir, name, path := g.place(files...)
		if _, err := g.m.Mknod(ctx, Caller{}, dir, name, fs.TypeRegular, 0o644, 0); err != nil {
			return false
		}
		g.step(func(t tree) { t[path] = "" })
	case "replace":
		dir, name, path := g.place(files...)
		_, h, err := g.m.Create(ctx, Caller{}, fs.RootIno, "new", 0o644, rw)
		if err != nil {
			return false
		}
		defer h.Release()
		g.step(func(t tree) { t["new"] = unsure })
		data := pattern(len(g.history), rapid.IntRange(1, 2*fs.InlineMax).Draw(g.rt, "size"))
		if _, err := h.Write(ctx, data, 0); err != nil {
			return false
		}
		if g.m.Rename(ctx, fs.RootIno, "new", dir, name, 0) != nil {
			return false
		}
		g.step(func(t tree) { delete(t, "new"); t[path] = string(data) })
	case "unlink":
		dir, name, path := g.place(append(files, "new")...)
		if g.m.Unlink(ctx, dir, name) != nil {
			return false
		}
		g.step(func(t tree) { delete(t, path) })
	case "cut":
		dir, name, path := g.place(files...)
		old, ok := g.history[len(g.history)-1][path]
		if !ok || old == unsure {
			return false
		}
		size := rapid.IntRange(0, 2).Draw(g.rt, "halves") * len(old) / 2
		a, err := g.m.Lookup(ctx, dir, name)
		if err == nil {
			_, err = g.m.Setattr(ctx, a.Ino, fs.Setattr{Set: fs.SetSize, Size: uint64(size)})
		}
		if err != nil {
			return false
		}
		g.step(func(t tree) { t[path] = old[:size] })
	case "move":
		dir, name, path := g.place(files...)
		to, newName, newPath := g.place(files...)
		if path == newPath || g.m.Rename(ctx, dir, name, to, newName, 0) != nil {
			return false
		}
		g.step(func(t tree) { t[newPath] = t[path]; delete(t, path) })
	}
	return true
}

// startWithMemory starts a mount that may have too little memory for the metadata that it uses, and
// that may ask for all names of a directory early.
func (w *world) startWithMemory(t testing.TB, rt *rapid.T) *mount {
	cfg := Config{MetadataMax: rapid.SampledFrom([]int64{1, 3000, 1 << 20}).Draw(rt, "memory")}
	cfg.cacheTuning = cache.Tuning{LargeDir: 1, AbsentMin: 1,
		LookupsMissing: rapid.SampledFrom([]int{1, lookupsMissing}).Draw(rt, "misses")}
	return w.start(t, cfg)
}

// The mount dies at some step of the protocol. Other mounts then find the tree as it was at one
// moment, which is not before the last Sync. A file that was renamed to its name is complete.
func TestJournal_ACrashLeavesAnEarlierMoment(t *testing.T) {
	checkInFakeTime(t, func(t testing.TB, rt *rapid.T) {
		w := newWorld(t, memleader.Config{})
		m := w.start(t, Config{})
		g := newGardener(rt, m)
		crashed := m.crashOn(rapid.SampledFrom(crashSteps()).Draw(rt, "step"), rapid.IntRange(1, 12).Draw(rt, "nth"))
		synced := 0
		for n := 0; n < 60 && !crashed(); n++ {
			now := len(g.history) - 1
			switch rapid.IntRange(0, 9).Draw(rt, "then") {
			case 0:
				if m.syncUntil(crashed) {
					synced = now
				}
			case 1, 2:
				m.writer.StartCommit()
			default:
				g.work()
			}
		}
		m.abandon()
		if err := w.meta.ExpireAll(); err != nil {
			rt.Fatal(err)
		}
		w.dropUndecided(t)
		survivor := w.start(t, Config{})
		found := survivor.tree()
		for _, moment := range g.history[synced:] {
			if moment.is(found) {
				if err := survivor.Close(ctxT(t)); err != nil {
					rt.Fatal(err)
				}
				return
			}
		}
		rt.Fatalf("%d steps, of which %d were synced, left a tree that never was: %s", len(g.history)-1, synced, found)
	})
}

// There is no data to flush, so fsync is only about the journal.
func TestFsync_OfAnEmptyFile_KeepsItAndItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.start(t, Config{})
		m.create("empty").mustFlush(t)
		m.create("forgotten")
		m.abandon()
		if err := w.meta.ExpireAll(); err != nil {
			t.Fatal(err)
		}
		if got := w.start(t, Config{}).names(t); !slices.Contains(got, "empty") || slices.Contains(got, "forgotten") {
			t.Errorf("after the crash of the mount there are %q, want the synced file only", got)
		}
	})
}

func (t tree) String() string {
	var text strings.Builder
	for path, content := range t {
		fmt.Fprintf(&text, "%s: %d bytes; ", path, len(content))
	}
	return text.String()
}

// Another mount lists everything without a sync, and changes it. Both always see the same.
func TestJournal_OthersSeeWhatIsNotCommitted(t *testing.T) {
	checkInFakeTime(t, func(t testing.TB, rt *rapid.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.startWithMemory(t, rt), w.startWithMemory(t, rt)
		g := newGardener(rt, a)
		for range 5 {
			for range rapid.IntRange(1, 8).Draw(rt, "steps") {
				g.work()
			}
			if rapid.Bool().Draw(rt, "fails over") {
				if err := w.meta.Failover(); err != nil {
					rt.Fatal(err)
				}
			}
			want := g.history[len(g.history)-1]
			if got := b.tree(); !want.is(got) {
				rt.Fatalf("the other mount sees %s, want %s", got, want)
			}
			g.m, a, b = b, b, a
		}
		for _, m := range []*mount{a, b} {
			if err := m.Close(ctxT(t)); err != nil {
				rt.Fatal(err)
			}
		}
	})
}

// refusing is a leader that refuses one operation of the next journal.
type refusing struct {
	fs.Meta
	once   sync.Once
	refuse func(fs.Op) bool
}

func (r *refusing) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	for i, op := range tx.Ops {
		if !r.refuse(op) {
			continue
		}
		var reply *fs.TxResult
		r.once.Do(func() { reply = &fs.TxResult{Err: fs.CodeQuota, Failed: i} })
		if reply != nil {
			return reply, nil
		}
	}
	return r.Meta.Commit(ctx, tx)
}

func TestJournal_OfARefusedOperationOnlyDependentsAreLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		line := &refusing{refuse: func(op fs.Op) bool { c, is := op.(*fs.Create); return is && c.Name == "bad" }}
		w.wrap = func(m fs.Meta) fs.Meta { line.Meta = m; return line }
		m := w.mount(t, Config{})
		w.wrap = nil
		for _, dir := range []string{"good", "bad", "better"} {
			a, err := m.Mkdir(ctxT(t), Caller{}, fs.RootIno, dir, 0o755)
			if err == nil {
				_, err = m.Mkdir(ctxT(t), Caller{}, a.Ino, "sub", 0o755)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		mustBeErr(t, m.Sync(ctxT(t)), fs.ErrQuota)
		if err := m.Sync(ctxT(t)); err != nil {
			t.Errorf("the loss is reported again: %v", err)
		}
		want := tree{"good": "dir", "good/sub": "dir", "better": "dir", "better/sub": "dir"}
		for _, m := range []*mount{m, w.mount(t, Config{})} {
			if got := m.tree(); !want.is(got) {
				t.Errorf("got %s", got)
			}
		}
	})
}

func TestJournal_AFileWhoseDataIsLostReplacesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		old := m.create("f")
		old.mustWrite(t, pattern(1, 100_000), 0)
		if err := m.Sync(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		h := m.create("new")
		h.mustWrite(t, pattern(2, 100_000), 0)
		m.sw.set("stage", errFinal)
		if err := m.Rename(ctxT(t), fs.RootIno, "new", fs.RootIno, "f", 0); err != nil {
			t.Fatal(err)
		}
		mustBeErr(t, m.Sync(ctxT(t)), errFinal)
		m.sw.set("stage", nil)
		if got, want := w.mount(t, Config{}).tree(), (tree{"f": string(pattern(1, 100_000)), "new": unsure}); !want.is(got) {
			t.Errorf("got %s", got)
		}
	})
}

// Shells and editors truncate a file before they write it again.
func TestJournal_EmptyingAFileNeedsNoCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{FlushAge: time.Hour})
		for _, size := range []int{100, 100_000} {
			h := m.create(fmt.Sprint(size))
			h.mustWrite(t, pattern(1, size), 0)
			h.mustFlush(t)
			commits := m.asked(func() {
				for i := range 3 {
					a, again, _, err := m.FS.Open(ctxT(t), h.Ino(), rw|syscall.O_TRUNC)
					if err != nil || a.Size != 0 {
						t.Fatalf("size %d, %v", a.Size, err)
					}
					again.mustWrite(t, pattern(i, size/2), 0)
					again.Release()
				}
			}, "commit")
			if commits > 0 {
				t.Errorf("%d commits for a file of %d bytes", commits, size)
			}
			h.mustBe(t, pattern(2, size/2))
			h.mustFlush(t)
			w.mount(t, Config{}).open(fmt.Sprint(size), rw).mustBe(t, pattern(2, size/2))
		}
	})
}

// chmod, truncate and fallocate have leases already when their operation enters the journal. It may
// be the last one that a transaction has room for.
func TestJournal_WhenFullIsCommittedWhateverFillsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		link, err := m.Symlink(ctxT(t), Caller{}, fs.RootIno, "l", "target")
		if err != nil {
			t.Fatal(err)
		}
		for range journal.OpsMax - 1 {
			setattr(t, m, link.Ino, fs.Setattr{Set: fs.SetUID, UID: 7})
		}
		must.Happen(t, waitMax, "the journal is committed", func() bool { return m.cache.Pending(link.Ino) == nil })
	})
}

// Programs that write many files and rename each to its place go on while the data is being stored.
func TestJournal_RenamesDoNotWaitForDataOnItsWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		const files = 5 * fs.JournalMax
		want := tree{}
		for i := range files {
			h := m.create(fmt.Sprint(i))
			h.mustWrite(t, pattern(i, 10_000), 0)
			want[fmt.Sprint("done", i)] = string(pattern(i, 10_000))
		}
		done := m.storing()
		m.createKnown("other")
		commits, renamed := m.sw.count("commit"), make(chan error)
		go func() {
			var err error
			for i := range files {
				err = cmp.Or(err, m.Rename(ctxT(t), fs.RootIno, fmt.Sprint(i), fs.RootIno, fmt.Sprint("done", i), 0))
			}
			renamed <- err
		}()
		select {
		case err := <-renamed:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(5 * time.Second):
			t.Error("the renames wait for the storage nodes")
		}
		done(nil)
		if err := m.Sync(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		if n := m.sw.count("commit") - commits; n > 4 {
			t.Errorf("%d transactions for the data and the renames", n)
		}
		want["other"] = ""
		if got := w.mount(t, Config{}).tree(); !want.is(got) {
			t.Errorf("got %s", got)
		}
	})
}

// storing begins to store all unflushed data. That ends when the test calls done with the result.
func (m *mount) storing() (done func(error)) {
	result := make(chan error, 1)
	m.sw.hook("stage", func() error {
		err := <-result
		result <- err
		return err
	})
	m.writer.StartFlush()
	return func(err error) { result <- err }
}

// createStoring creates a file, and begins to store its data; see storing.
func (m *mount) createStoring(name string) (done func(error)) {
	m.t.Helper()
	m.createKnown(name).mustWrite(m.t, pattern(1, 100_000), 0)
	return m.storing()
}

// A rename first looks for the data of the file, and then enters the journal. Other operations may
// enter it in between.
func TestJournal_ARenameNeedsItsOwnData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		old := m.createKnown("old")
		old.mustWrite(t, []byte("old content"), 0)
		old.mustFlush(t)
		done := m.createStoring("new")
		a, err := m.Lookup(ctxT(t), fs.RootIno, "new")
		if err != nil {
			t.Fatal(err)
		}
		needs, err := m.writer.PrepareName(ctxT(t), a.Ino)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "dir", 0o755); err != nil {
			t.Fatal(err)
		}
		m.writer.StartCommit()
		must.Happen(t, waitMax, "the first job is committed", func() bool { return m.cache.Pending(fs.RootIno) == nil })
		if _, err := m.writer.DoAfter(ctxT(t), needs, &fs.Rename{Parent: fs.RootIno, Name: "new", NewParent: fs.RootIno,
			NewName: "old", Time: m.FS.now()}); err != nil {
			t.Fatal(err)
		}
		done(errFinal)
		mustBeErr(t, m.Sync(ctxT(t)), errFinal)
		if got := w.mount(t, Config{}).tree(); got["old"] != "old content" {
			t.Errorf("a file was replaced by one of %d bytes, whose data is lost", len(got["old"]))
		}
	})
}

// An exchange gives both files a name.
func TestExchange_AfterACrashShowsWholeFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, names := range [][2]string{{"old", "new"}, {"new", "old"}} {
			w := newWorld(t, memleader.Config{})
			m := w.start(t, Config{})
			old := m.createKnown("old")
			old.mustWrite(t, []byte("old content"), 0)
			old.mustFlush(t)
			m.createKnown("new").mustWrite(t, pattern(1, 100_000), 0)
			if err := m.Rename(ctxT(t), fs.RootIno, names[0], fs.RootIno, names[1], fs.RenameExchange); err != nil {
				t.Fatal(err)
			}
			if err := m.writer.CommitJournal(ctxT(t), fs.RootIno); err != nil {
				t.Fatal(err)
			}
			m.abandon()
			if err := w.meta.ExpireAll(); err != nil {
				t.Fatal(err)
			}
			w.dropUndecided(t)
			if got, want := w.mount(t, Config{}).tree(),
				(tree{"old": string(pattern(1, 100_000)), "new": "old content"}); !want.is(got) {
				t.Errorf("exchange of %v: got %s", names, got)
			}
		}
	})
}

// The leader decides a rename if it has a precondition.
func TestRename_AtTheLeaderWaitsForTheData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, outcome := range []error{nil, errFinal} {
			w := newWorld(t, memleader.Config{})
			m := w.leased(t, Config{})
			done := m.createStoring("a")
			root, err := m.Getattr(ctxT(t), fs.RootIno)
			if err != nil {
				t.Fatal(err)
			}
			renamed := make(chan error, 1)
			go func() {
				renamed <- m.RenameIf(ctxT(t), Guards{{Ino: fs.RootIno, Version: root.Version}}, fs.RootIno, "a", fs.RootIno, "b", 0)
			}()
			select {
			case err := <-renamed:
				t.Errorf("renamed before the data was stored: %v", err)
			case <-time.After(50 * time.Millisecond):
			}
			done(outcome)
			mustBeErr(t, <-renamed, outcome)
			if _, err := m.Lookup(ctxT(t), fs.RootIno, "b"); (err == nil) != (outcome == nil) {
				t.Errorf("the data: %v, the new name: %v", outcome, err)
			}
			_ = m.Sync(ctxT(t)) // reports the loss
		}
	})
}

// When a session ends, changes that were not committed are lost. The mount shows the tree without
// them, and reports the loss once.
func TestJournal_EndsWithItsSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		kept := m.createKnown("kept")
		h := m.create("lost")
		if _, err := m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "lost too", 0o755); err != nil {
			t.Fatal(err)
		}
		expire(t, w, m)
		must.Happen(t, waitMax, "a new session is open", func() bool { r := m.client.Session(); return r != nil && r.ID > 1 })
		mustBeErr(t, m.Sync(ctxT(t)), fs.ErrFenced)
		if got := m.tree(); !(tree{"kept": ""}).is(got) {
			t.Errorf("got %s", got)
		}
		if _, err := h.Write(ctxT(t), []byte("x"), 0); err == nil {
			err = h.Fsync(ctxT(t), false)
			if err == nil {
				t.Error("a file that never was in the cluster can be written")
			}
		}
		kept.mustWrite(t, []byte("x"), 0)
		kept.mustFlush(t)
	})
}

// watchedContext counts how often a call makes use of its context.
type watchedContext struct{ made int }

func (c *watchedContext) MakeContext() (context.Context, context.CancelFunc) {
	c.made++
	return context.WithCancel(context.Background())
}

// The FUSE front end takes any use of the context for a sign that the call may wait, and has another
// thread serve the next request. That takes longer than these calls.
func TestCallsThatAreAnsweredHere_DoNotUseTheirContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		dir := m.mkdir(fs.RootIno, "d")
		var a fs.Attr
		var h *Handle
		for _, c := range []struct {
			name string
			call func(context.Context) error
		}{
			{"create", func(ctx context.Context) (err error) {
				a, h, err = m.Create(ctx, Caller{}, dir, "f", 0o644, rw)
				return
			}},
			{"chmod", func(ctx context.Context) error {
				_, err := m.Setattr(ctx, a.Ino, fs.Setattr{Set: fs.SetMode, Mode: 0o600})
				return err
			}},
			{"truncate", func(ctx context.Context) error {
				_, err := m.Setattr(ctx, a.Ino, fs.Setattr{Set: fs.SetSize})
				return err
			}},
			{"write", func(ctx context.Context) error { _, err := h.Write(ctx, []byte("x"), 0); return err }},
			{"close", func(ctx context.Context) error { defer h.Release(); return h.Flush(ctx) }},
			{"lookup", func(ctx context.Context) error { _, err := m.Lookup(ctx, dir, "f"); return err }},
			{"rename", func(ctx context.Context) error { return m.Rename(ctx, dir, "f", dir, "g", 0) }},
			{"unlink", func(ctx context.Context) error { return m.Unlink(ctx, dir, "g") }},
		} {
			watched := &watchedContext{}
			ctx := &lazycontext.Context{Make: watched}
			if err := c.call(ctx); err != nil {
				t.Fatalf("%s: %v", c.name, err)
			}
			if ctx.End(); watched.made > 0 {
				t.Errorf("%s has used its context", c.name)
			}
		}
	})
}

func TestFlush_KeepsTheCtimeOfAnOperationInALaterTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{})
		m.tree() // now the mount knows all names
		h := m.createKnown("f")
		h.mustWrite(t, []byte("data"), 0)
		m.mustRename("f", "g")
		m.sw.hook("flush.decide.before", func() error { time.Sleep(time.Second); return nil })
		m.writer.StartCommit()
		time.Sleep(time.Second / 2)
		want, err := m.Link(ctxT(t), h.Ino(), fs.RootIno, "h")
		must.Get(want, err)
		time.Sleep(time.Second)
		if got, _ := m.cache.Cached(h.Ino()); got.Ctime != want.Ctime {
			t.Errorf("the ctime has changed from %d to %d", want.Ctime, got.Ctime)
		}
	})
}

// A lookup goes to the leader if the leases were unusable a moment before, even if they are usable again.
func TestLookupAtTheLeader_SeesTheJournal(t *testing.T) {
	for name, want := range map[string]error{"old": fs.ErrNotExist, "new": nil} {
		runInFakeTime(t, name, func(t *testing.T) {
			m := newWorld(t, memleader.Config{}).leased(t, Config{})
			m.tree() // now the mount knows all names
			m.createKnown("old")
			m.mustRename("old", "new")
			if _, _, err := m.client.FetchName(ctxT(t), fs.RootIno, name); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		})
	}
}

// An operation has one actor, so only the changes of one user may wait together.
func TestChmodOfADirtyFile_WaitsOnlyForTheRightsOfAnotherUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{FlushAge: time.Hour})
		h := m.createKnown("f")
		h.mustWrite(t, pattern(1, 100_000), 0)
		must.Succeed(t, m.Rename(ctxT(t), fs.RootIno, "f", fs.RootIno, "g", 0))
		for _, uid := range []uint32{7, 7, 8} {
			ctx := WithActor(ctxT(t), fs.Actor{Known: true, UID: uid})
			must.Get(m.Setattr(ctx, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: uid}))
			if flushed := !h.n.IsUnflushed(); flushed != (uid == 8) {
				t.Errorf("after a chmod by user %d, the file is flushed: %v", uid, flushed)
			}
		}
	})
}
