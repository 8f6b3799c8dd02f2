package trash

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// world is a state with a trash and one session, and the Keeper of its leader.
type world struct {
	Keeper
	t       *testing.T
	kv      *state.Memory
	index   uint64
	session fs.Session
	lastIno fs.Ino
	logged  bytes.Buffer
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, kv: state.NewMemory(), lastIno: fs.RootIno}
	w.do(&command.Init{Cluster: "c", Replicas: 1, MinReplicas: 1, SessionTimeout: 1, Founders: []fs.NodeInfo{{ID: "a"}}})
	w.do(&command.RaiseLevel{Level: state.LevelTrash})
	w.session = w.do(&command.OpenSession{}).Session
	w.do(&command.AllocInos{Session: w.session.ID, Epoch: w.session.Epoch, N: 10_000})
	w.elect()
	w.work()
	t.Cleanup(func() { must.Succeed(w.t, state.Check(w.kv)) })
	return w
}

// elect begins a leader term.
func (w *world) elect() {
	w.Keeper = Keeper{Start: true, NamesMax: NamesMax, Logger: slog.New(slog.NewTextHandler(&w.logged, nil)),
		Local:    func(fn func(state.View, uint64) error) error { return fn(state.NewView(w.kv), w.index) },
		Change:   func(_ context.Context, m command.Command) error { w.do(m); return nil },
		Shortage: func() (Shortage, error) { return Shortage{}, nil }}
}

func (w *world) do(cmd command.Command) state.Reply {
	w.t.Helper()
	w.index++
	reply, err := state.Apply(w.kv, w.index, cmd)
	if must.Succeed(w.t, errors.Join(err, fs.FromCode(reply.Err))); reply.Tx != nil {
		must.Succeed(w.t, fs.FromCode(reply.Tx.Err))
	}
	return reply
}

func (w *world) tx(ops ...fs.Op) *fs.Tx {
	return &fs.Tx{ID: fs.TxID{Session: w.session.ID, Seq: w.index}, Epoch: w.session.Epoch, Ops: ops, Replicas: 1}
}

func (w *world) commit(ops ...fs.Op) { w.t.Helper(); w.do(&command.Tx{Tx: *w.tx(ops...)}) }

func (w *world) make(dir fs.Ino, name string, typ fs.FileType, mode, uid uint32) fs.Ino {
	w.lastIno++
	w.commit(&fs.Create{Parent: dir, Name: name, Ino: w.lastIno, Type: typ, Mode: mode, UID: uid})
	return w.lastIno
}

// deleteFile makes a file of the size of one blob, and moves it to the trash.
func (w *world) deleteFile(dir fs.Ino, name string) fs.BlobID {
	ino := w.make(dir, name, fs.TypeRegular, 0o644, 0)
	id := fs.BlobID{Session: w.session.ID, Counter: uint64(ino)}
	tx := w.tx(&fs.Write{Ino: ino, Extents: []fs.Extent{{Len: fs.BlobMax, Blob: id}}}, &fs.Unlink{Parent: dir, Name: name})
	tx.Blobs = []fs.BlobInfo{{ID: id, Length: fs.BlobMax, Replicas: []fs.NodeID{"a"}}}
	w.do(&command.Tx{Tx: *tx})
	w.do(&command.Reap{Inos: []fs.Ino{ino}, Extents: 1})
	return id
}

func (w *world) work() {
	for did := true; did; {
		var err error
		did, err = w.Step(w.t.Context())
		must.Succeed(w.t, err)
	}
}

func (w *world) run(d time.Duration) {
	const step = 20 * time.Second
	for w.work(); d > 0; d -= step {
		time.Sleep(step)
		w.work()
	}
}

func (w *world) want(dir fs.Ino, names ...string) {
	w.t.Helper()
	list, err := state.NewView(w.kv).Whole().Readdir(dir.In(fs.Trash), 0, fs.ReaddirMax)
	must.Succeed(w.t, err)
	var got []string
	for _, e := range list.Entries {
		got = append(got, e.Name)
	}
	if !slices.Equal(got, names) {
		w.t.Fatalf("the trash of directory %d has %q, want %q", dir, got, names)
	}
}

func TestKeeper_KeepsFilesForTheTimeOfTheirDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		short := w.make(fs.RootIno, "short", fs.TypeDir, 0o755, 0)
		below := w.make(short, "below", fs.TypeDir, 0o755, 0)
		off := w.make(short, "off", fs.TypeDir, 0o755, 0)
		w.commit(&fs.Setxattr{Ino: short, Name: fs.XattrTrash, Value: []byte("1h")},
			&fs.Setxattr{Ino: below, Name: fs.XattrTrash, Value: []byte("nonsense")},
			&fs.Setxattr{Ino: off, Name: fs.XattrTrash, Value: []byte(fs.TrashOff)})
		for _, dir := range []fs.Ino{fs.RootIno, below, off} {
			w.deleteFile(dir, "f")
		}
		w.want(off)
		w.run(time.Hour)
		w.want(below, "f")
		w.elect()
		w.run(3 * time.Minute)
		w.want(below)
		time.Sleep(1000 * time.Hour) // the leader does not run, or its clock jumps
		w.run(22 * time.Hour)
		w.want(fs.RootIno, "f")
		w.run(time.Hour)
		w.want(fs.RootIno)
		if !strings.Contains(w.logged.String(), `files=1 reason="their time is over"`) {
			t.Errorf("the log is %s", &w.logged)
		}
		idle := w.index
		if w.run(time.Hour); w.index != idle {
			t.Error("an empty trash makes the log grow")
		}
	})
}

func TestKeeper_BoundsTheNumberOfNames(t *testing.T) {
	w := newWorld(t)
	w.NamesMax = 2
	for _, name := range []string{"a", "b", "c", "b"} {
		w.deleteFile(fs.RootIno, name)
	}
	w.want(fs.RootIno, "a", "b.~4~", "c", "b")
	w.work()
	w.want(fs.RootIno, "c", "b")
}

// SQLite deletes its journal after each transaction.
func TestKeeper_KeepsOnlyTheLastFilesOfOneName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.deleteFile(fs.RootIno, "thesis")
		want := []string{"thesis"}
		const surplus = 20
		for n := range fs.TrashVersionsMax + surplus {
			if w.deleteFile(fs.RootIno, "journal"); n >= surplus {
				want = append(want, fmt.Sprintf("journal.~%d~", int(fs.FirstCookie)+1+n))
			}
		}
		want[len(want)-1] = "journal"
		w.run(2 * time.Minute)
		w.want(fs.RootIno, want...)
	})
}

func TestKeeper_EmptiesOnlyWhatWasDeletedBelowADirectoryBefore(t *testing.T) {
	w := newWorld(t)
	dir := w.make(fs.RootIno, "dir", fs.TypeDir, 0o755, 0)
	below := w.make(dir, "below", fs.TypeDir, 0o755, 0)
	w.deleteFile(below, "f")
	w.deleteFile(fs.RootIno, "outside")
	w.commit(&fs.Rmdir{Parent: dir, Name: "below"}, &fs.Setxattr{Ino: dir, Name: fs.XattrEmptyTrash})
	w.deleteFile(dir, "later")
	w.work()
	w.want(below)
	w.want(dir, "later")
	w.want(fs.RootIno, "outside")
	if e, err := state.NewView(w.kv).NextEmptying(); err != nil || e.Dir != 0 {
		t.Errorf("the request is still there: %+v, %v", e, err)
	}
}

func TestKeeper_EmptiesADirectoryThatHasMovedInSinceAnEqualRequest(t *testing.T) {
	for name, c := range map[string]struct {
		isNewestLevel bool
		first         func(*world)
	}{
		"after the first request":  {false, (*world).work},
		"during the first request": {true, func(w *world) { must.Get(w.Step(w.t.Context())) }},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			if c.isNewestLevel {
				w.do(&command.RaiseLevel{Level: state.NewestLevel})
			}
			top := w.make(fs.RootIno, "top", fs.TypeDir, 0o755, 0)
			moved := w.make(fs.RootIno, "moved", fs.TypeDir, 0o755, 0)
			w.deleteFile(moved, "f")
			w.commit(&fs.Setxattr{Ino: top, Name: fs.XattrEmptyTrash})
			c.first(w)
			w.want(moved, "f")

			w.commit(&fs.Rename{Parent: fs.RootIno, Name: "moved", NewParent: top, NewName: "moved"},
				&fs.Setxattr{Ino: top, Name: fs.XattrEmptyTrash})
			w.work()
			w.want(moved)
		})
	}
}

func TestKeeper_EmptiesATreeThatIsStillBeingRemoved(t *testing.T) {
	w := newWorld(t)
	top := w.make(fs.RootIno, "top", fs.TypeDir, 0o755, 0)
	for dir, n := top, 0; n < 2*batch; n++ {
		if w.make(dir, fmt.Sprint(n), fs.TypeRegular, 0o644, 0); n%500 == 250 {
			dir = w.make(dir, "below", fs.TypeDir, 0o755, 0)
		}
	}
	w.commit(&fs.RemoveTree{Parent: fs.RootIno, Name: "top"}, &fs.Setxattr{Ino: fs.RootIno, Name: fs.XattrEmptyTrash})
	w.deleteFile(fs.RootIno, "later")
	p := &Pruner{Local: w.Local, Prune: func(_ context.Context, m *command.PruneTree) error { w.do(m); return nil }}
	for did := true; did; w.work() {
		var err error
		did, err = p.Step(t.Context())
		must.Succeed(w.t, err)
	}
	w.want(fs.RootIno, "later")
	if left, err := state.NewView(w.kv).Trash(); err != nil || left.Names != 1 {
		t.Errorf("the trash is %+v: %v", left, err)
	}
}

func TestPruner_ContinuesInAnotherTermInBoundedSteps(t *testing.T) {
	w := newWorld(t)
	top := w.make(fs.RootIno, "top", fs.TypeDir, 0o755, 0)
	for dir, n := top, 0; n < 3*batch; n++ {
		if w.make(dir, fmt.Sprint(n), fs.TypeRegular, 0o644, 0); n%500 == 250 {
			w.make(dir, "empty", fs.TypeDir, 0o755, 0)
			dir = w.make(dir, "below", fs.TypeDir, 0o755, 0)
		}
	}
	w.commit(&fs.RemoveTree{Parent: fs.RootIno, Name: "top"})
	var p *Pruner
	steps := 0
	for did := true; did; steps++ {
		if steps%2 == 0 {
			p = &Pruner{Local: w.Local, Prune: func(_ context.Context, m *command.PruneTree) error { w.do(m); return nil }}
		}
		var err error
		did, err = p.Step(t.Context())
		must.Succeed(w.t, err)
	}
	if stats, err := state.NewView(w.kv).Stats(); err != nil || stats.Orphans != stats.Inodes-1 || steps != 5 {
		t.Errorf("after %d steps: %+v, %v", steps, stats, err)
	}
}

func TestGate_RefusesWhatRmCouldNotRemove(t *testing.T) {
	const user, other = 7, 8
	chmod := func(ino fs.Ino, mode uint32) fs.Op { return &fs.Setattr{Ino: ino, Set: fs.SetMode, Mode: mode} }
	chown := func(ino fs.Ino) fs.Op { return &fs.Setattr{Ino: ino, Set: fs.SetUID, UID: other} }
	chattr := func(ino fs.Ino) fs.Op {
		return &fs.Setxattr{Ino: ino, Name: fs.XattrInodeFlags, Value: fs.Immutable.Encode(), Flags: fs.XattrSetFlags}
	}
	const top, mid, leaf, file, empty, outside = 2, 3, 4, 5, 6, 7
	for name, c := range map[string]struct {
		ops        []fs.Op
		user, root error
	}{
		"own tree":                   {},
		"unwritable leaf":            {[]fs.Op{chmod(leaf, 0o555)}, fs.ErrAccess, nil},
		"unreadable directory":       {[]fs.Op{chmod(mid, 0o300)}, fs.ErrAccess, nil},
		"empty directory of another": {[]fs.Op{chmod(empty, 0), chown(empty), chown(file)}, nil, nil},
		"own file in sticky":         {[]fs.Op{chmod(leaf, 0o1777), chown(leaf)}, nil, nil},
		"file of another in sticky":  {[]fs.Op{chmod(leaf, 0o1777), chown(leaf), chown(file)}, fs.ErrPermission, nil},
		"immutable file":             {[]fs.Op{chattr(file)}, fs.ErrPermission, fs.ErrPermission},
		"immutable file outside":     {[]fs.Op{chattr(outside)}, nil, nil},
	} {
		for _, root := range []bool{false, true} {
			for _, during := range []bool{false, true} { // the change comes while the tree is being checked
				w, g := newWorld(t), &Gate{}
				w.commit(chmod(fs.RootIno, 0o777))
				w.make(fs.RootIno, "top", fs.TypeDir, 0o755, user)
				w.make(top, "mid", fs.TypeDir, 0o755, user)
				w.make(mid, "leaf", fs.TypeDir, 0o755, user)
				w.make(leaf, "file", fs.TypeRegular, 0, user)
				w.make(top, "empty", fs.TypeDir, 0o755, user)
				w.make(fs.RootIno, "outside", fs.TypeRegular, 0, user)
				ops, proposed := c.ops, false
				change := func() { g.Pass(w.tx(ops...), func() { w.commit(ops...) }); ops = nil }
				if !during {
					change()
				}
				err := g.Remove(t.Context(), &Removal{
					Op: &fs.RemoveTree{Parent: fs.RootIno, Name: "top", By: fs.Remover{Root: root, UID: user}},
					Local: func(fn func(state.View, uint64) error) error {
						err := w.Local(fn)
						if ops != nil {
							change()
						}
						return err
					},
					Settle: func(context.Context, []fs.Ino) error { return nil }, Propose: func() { proposed = true }})
				want := map[bool]error{false: c.user, true: c.root}[root]
				if !errors.Is(err, want) || proposed != (want == nil) {
					t.Errorf("%s, root %v, during the check %v: %v, proposed %v; want %v", name, root, during, err, proposed, want)
				}
			}
		}
	}
}

func TestKeeper_PurgesFromTheOwnerWhoHasTheMost(t *testing.T) {
	w := newWorld(t)
	w.NamesMax = 3
	ino := w.make(fs.RootIno, "oldest", fs.TypeRegular, 0o644, 7)
	w.commit(&fs.Unlink{Parent: fs.RootIno, Name: "oldest"})
	w.do(&command.Reap{Inos: []fs.Ino{ino}})
	for _, name := range []string{"a", "b", "c", "d", "e", "f"} {
		w.deleteFile(fs.RootIno, name)
		w.work()
	}
	w.want(fs.RootIno, "oldest", "e", "f")
}

func TestOlderName_StaysValidUTF8(t *testing.T) {
	w, long := newWorld(t), strings.Repeat("é", 127)
	w.deleteFile(fs.RootIno, long)
	w.deleteFile(fs.RootIno, long)
	w.want(fs.RootIno, long[:250]+".~3~", long)
}

func TestTrash_CountsAsReclaimableUnlessAManualSnapshotMayHaveIt(t *testing.T) {
	w := newWorld(t)
	want := func(bytes uint64) {
		must.Succeed(w.t, w.Local(func(v state.View, _ uint64) error {
			unused, err := v.Unused(func(fs.Ino) bool { return false })
			if got := unused.Sum(); got != bytes {
				t.Errorf("%d bytes are reclaimable, want %d", got, bytes)
			}
			return err
		}))
	}
	w.deleteFile(fs.RootIno, "a")
	want(fs.BlobMax)
	w.do(&command.MakeSnapshot{Name: "s", Origin: fs.OriginManual})
	want(0)
}

func TestGate_SeesAnotherMountsChownInAStickyDirectory(t *testing.T) {
	for _, c := range []struct {
		from, to uint32
		want     error
	}{{8, 7, nil}, {7, 8, fs.ErrPermission}} {
		w, g, proposed := newWorld(t), &Gate{}, false
		w.commit(&fs.Setattr{Ino: fs.RootIno, Set: fs.SetMode, Mode: 0o777})
		file := w.make(w.make(fs.RootIno, "top", fs.TypeDir, fs.ModeSticky|0o777, 8), "file", fs.TypeRegular, 0o644, c.from)
		journal := []fs.Op{&fs.Setattr{Ino: file, Set: fs.SetUID, UID: c.to}}
		err := g.Remove(t.Context(), &Removal{
			Op:    &fs.RemoveTree{Parent: fs.RootIno, Name: "top", By: fs.Remover{UID: 7}},
			Local: w.Local,
			Settle: func(_ context.Context, inos []fs.Ino) error {
				if journal != nil && slices.Contains(inos, file) {
					g.Pass(w.tx(journal...), func() { w.commit(journal...) })
					journal = nil
				}
				return nil
			},
			Propose: func() { proposed = true }})
		if !errors.Is(err, c.want) || proposed != (c.want == nil) {
			t.Errorf("from user %d to %d: %v, proposed %v", c.from, c.to, err, proposed)
		}
	}
}

func TestGate_RefusesOnlyAfterOtherMountsHaveCommitted(t *testing.T) {
	w, g, proposed := newWorld(t), &Gate{}, false
	w.commit(&fs.Setattr{Ino: fs.RootIno, Set: fs.SetMode, Mode: 0o777})
	closed := w.make(w.make(fs.RootIno, "top", fs.TypeDir, 0o755, 7), "closed", fs.TypeDir, 0o755, 8)
	w.make(closed, "file", fs.TypeRegular, 0o644, 8)
	journal := []fs.Op{&fs.Unlink{Parent: closed, Name: "file"}}
	err := g.Remove(t.Context(), &Removal{
		Op:    &fs.RemoveTree{Parent: fs.RootIno, Name: "top", By: fs.Remover{UID: 7}},
		Local: w.Local,
		Settle: func(_ context.Context, dirs []fs.Ino) error {
			if journal != nil && slices.Contains(dirs, closed) {
				g.Pass(w.tx(journal...), func() { w.commit(journal...) })
				journal = nil
			}
			return nil
		},
		Propose: func() { proposed = true }})
	if err != nil || !proposed {
		t.Errorf("%v, proposed %v", err, proposed)
	}
}

func TestGate_RemovesNoTreeWhoseCheckDoesNotEnd(t *testing.T) {
	for _, cause := range []string{"changes", "time"} {
		w, g := newWorld(t), &Gate{}
		w.commit(&fs.Setattr{Ino: fs.RootIno, Set: fs.SetMode, Mode: 0o777})
		top := w.make(fs.RootIno, "top", fs.TypeDir, 0o755, 7)
		w.make(top, "file", fs.TypeRegular, 0o644, 7)
		ctx, cancel := context.WithCancel(t.Context())
		err := g.Remove(ctx, &Removal{
			Op:    &fs.RemoveTree{Parent: fs.RootIno, Name: "top", By: fs.Remover{UID: 7}},
			Local: w.Local,
			Settle: func(context.Context, []fs.Ino) error {
				if cause == "time" {
					cancel()
					return nil
				}
				chmod := &fs.Setattr{Ino: top, Set: fs.SetMode, Mode: 0o755}
				g.Pass(w.tx(chmod), func() { w.commit(chmod) })
				return nil
			},
			Propose: func() { t.Errorf("%s: the removal is proposed", cause) }})
		if cancel(); !errors.Is(err, fs.ErrBusy) {
			t.Errorf("%s: %v", cause, err)
		}
	}
}

func TestGate_ChecksAgainAfterAChangeThatMayForbidTheRemoval(t *testing.T) {
	const top = 2
	for name, op := range map[string]fs.Op{
		"create": &fs.Create{Parent: top, Name: "new", Ino: 9},
		"chown":  &fs.Setattr{Ino: top, Set: fs.SetUID},
		"chgrp":  &fs.Setattr{Ino: top, Set: fs.SetGID},
		"ACL":    &fs.Setxattr{Ino: top, Name: fs.XattrACLAccess},
		"no ACL": &fs.Removexattr{Ino: top, Name: fs.XattrACLAccess},
		"rename": &fs.Rename{Parent: fs.RootIno, Name: "outside", NewParent: top, NewName: "inside"},
	} {
		w, g, checks := newWorld(t), &Gate{}, 0
		w.commit(&fs.Setattr{Ino: fs.RootIno, Set: fs.SetMode, Mode: 0o777})
		w.make(w.make(fs.RootIno, "top", fs.TypeDir, 0o755, 7), "file", fs.TypeRegular, 0o644, 7)
		var elsewhere []fs.Op
		for _, other := range []string{"a", "b", "c"} {
			elsewhere = append(elsewhere, &fs.Setattr{Ino: w.make(fs.RootIno, other, fs.TypeDir, 0o755, 7), Set: fs.SetMode})
		}
		err := g.Remove(t.Context(), &Removal{
			Op:    &fs.RemoveTree{Parent: fs.RootIno, Name: "top", By: fs.Remover{UID: 7}},
			Local: w.Local,
			Settle: func(context.Context, []fs.Ino) error {
				if checks++; checks > 1 {
					return fs.ErrUnavailable
				}
				g.Pass(w.tx(append(elsewhere, op)...), func() {})
				return nil
			},
			Propose: func() { t.Errorf("%s: the removal is proposed", name) }})
		if !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("%s: got %v, want the error of the second check", name, err)
		}
	}
}

func TestKeeper_KeepsAsManyNamesAsTheClusterHasInodes(t *testing.T) {
	w := newWorld(t)
	w.NamesMax = 1
	for _, name := range []string{"a", "b", "c"} {
		w.make(fs.RootIno, "live-"+name, fs.TypeRegular, 0o644, 0)
		w.deleteFile(fs.RootIno, name)
	}
	w.work()
	w.want(fs.RootIno, "a", "b", "c")
}
