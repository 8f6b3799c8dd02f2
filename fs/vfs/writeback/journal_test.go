package writeback

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/session"
	"dfs/test/must"
)

func TestJournal_KeepsNoFinishedFlushes(t *testing.T) {
	r := newRig(t)
	for i := range 10 { // in each round, an operation needs data of the flush before
		name := fmt.Sprint(i)
		n := r.create(name)
		r.write(n, make([]byte, 10_000), 0)
		r.rename(n, name, name+"x")
		fl := r.journal.current()
		r.journal.close()
		r.rename(n, name+"x", name+"y")
		r.startClosed()
		<-fl.done
	}
	kept := map[*flush]bool{}
	var follow func(*flush)
	follow = func(fl *flush) {
		if !kept[fl] {
			kept[fl] = true
			for _, p := range fl.needs {
				if p.flush != fl {
					<-p.flush.done // until then, its goroutine owns its needs
				}
				follow(p.flush)
			}
		}
	}
	if follow(r.journal.current()); len(kept) > 3 {
		t.Errorf("the open flush keeps %d flushes in memory", len(kept))
	}
}

// Otherwise operations of the next session would go into the same flush, and be lost with it.
func TestJournal_OfASessionThatHasEndedIsFinished(t *testing.T) {
	r := newRig(t)
	r.create("f")
	if len(r.journal.all()) == 0 {
		t.Fatal("the journal is empty")
	}
	r.client.Fenced(r.client.Session())
	must.Happen(r.t, waitMax, "the journal is empty", func() bool { return len(r.journal.all()) == 0 })
}

// The first fsync finds that its flush cannot be started any more. Later operations must not go
// into that flush.
func TestJournal_WhileTheMountClosesReportsEachLoss(t *testing.T) {
	r := newRig(t)
	first, second := r.create("first"), r.create("second")
	must.Succeed(r.t, r.Sync(t.Context()))
	r.tasks.Stop()
	for _, n := range []*Inode{first, second} {
		if _, done, err := r.Apply(t.Context(), &fs.Setattr{Ino: n.ino, Set: fs.SetMode, Time: 2}); !done || err != nil {
			t.Fatal("the operation is not in the journal, the test is void:", err)
		}
		if err := n.Flush(t.Context()); !errors.Is(err, fs.ErrClosed) {
			t.Errorf("inode %d: %v", n.ino, err)
		}
	}
}

func TestJournal_WithCloseSyncTakesNoLinksAndRenames(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.cfg.CloseSync = true
		for _, op := range []fs.Op{renameOp("f", "g"), &fs.Link{Ino: 7, Parent: fs.RootIno, Name: "g"}} {
			if r.mayJournal(op) {
				t.Errorf("a crash could take the name that a %T has given to a closed file", op)
			}
		}
	})
}

func TestOlderLeader_GetsNeitherAJournalNorDataToMove(t *testing.T) {
	if s := (shared{client: new(client.Client)}); s.mayJournal() || s.inlineSyncMax() > 0 {
		t.Errorf("the journal is used: %t; %d bytes may be inline", s.mayJournal(), s.inlineSyncMax())
	}
}

func TestJournalFlush_NamesItsUsersAndTheOpenFilesThatItRemoves(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		replaced, _ := r.createSynced("b"), r.createSynced("a")
		first, second := fs.Actor{Known: true, UID: 7}, fs.Actor{Known: true, UID: 8}
		must.Get(r.Do(session.WithActor(t.Context(), first), renameOp("a", "c")))
		must.Get(r.Do(session.WithActor(t.Context(), second), renameOp("c", "b")))
		fl := r.journal.current()
		a := r.build(fl)
		if !slices.Equal(a.actors, fs.Actors{{Actor: first}, {From: 1, Actor: second}, {From: 2}}) {
			t.Errorf("the actors are %+v", a.actors)
		}
		if call := r.leasesFor(fl, a); !call.Acknowledged || !slices.Equal(call.Open, []fs.Ino{replaced.ino}) {
			t.Errorf("it is sent with %+v", call)
		}
	})
}

func TestJournal_WithCloseSyncTakesNoChangesOfOtherFileTypes(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.cfg.CloseSync = true
		for _, op := range []fs.Op{&fs.Create{Type: fs.TypeSymlink}, &fs.Removexattr{Ino: fs.RootIno}} {
			if r.mayJournal(op) {
				t.Errorf("no close would commit a %T", op)
			}
		}
	})
}

func TestJournal_TakesNothingThatNeedsSpaceWhileThatIsTight(t *testing.T) {
	s := shared{client: new(client.Client)}
	s.client.Nodes.Restore(&ledger.Handover{Limits: true, Journal: true})
	for op, want := range map[fs.Op]bool{&fs.Create{Ino: 7}: false, &fs.Setattr{Ino: 7, Set: fs.SetUID}: false,
		&fs.Unlink{Parent: fs.RootIno, Name: "f"}: true} {
		if s.mayJournal(op) != want {
			t.Errorf("it takes a %T: %t", op, !want)
		}
	}
}

// The reply of the leader would overwrite the operation's records.
func TestJournal_TakesNoOperationOnAFileWhoseChangeTheLeaderDecides(t *testing.T) {
	for name, change := range map[string]func(context.Context, *rig, *Inode){
		"a transaction": func(ctx context.Context, r *rig, n *Inode) {
			must.Get(r.transact(ctx, []fs.Op{&fs.Setattr{Ino: n.ino, Set: fs.SetAtime}}))
		},
		"a direct write": func(ctx context.Context, _ *rig, n *Inode) {
			must.Get((&write{n: n}).writeDirect(ctx, []byte("x"), 0))
		},
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			n := r.createSynced("f")
			r.on("op.decide.before", func() error {
				chmod := []fs.Op{&fs.Setattr{Ino: n.ino, Set: fs.SetMode}}
				if _, obstacle, _ := r.tryApply(t.Context(), chmod, nil); obstacle == nil {
					t.Error("the journal has taken a chmod")
				}
				return nil
			})
			change(t.Context(), r, n)
		})
	}
}
