package vfs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

func guardOfName(name string, ino fs.Ino) Guard {
	return Guard{Name: fs.Name{Dir: fs.RootIno, Name: name}, Ino: ino}
}

// beforeNameChecks is a leader that refuses fs.CheckName with an error, unless that is nil.
type beforeNameChecks struct {
	fs.Meta
	err error
}

func (l beforeNameChecks) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	if l.err != nil && slices.ContainsFunc(tx.Ops, func(op fs.Op) bool { _, is := op.(*fs.CheckName); return is }) {
		return nil, l.err
	}
	return l.Meta.Commit(ctx, tx)
}

func TestGuardOfAName_RefusesAChangeOfAnotherInode(t *testing.T) {
	for _, c := range []struct {
		atLeader bool
		refusal  error
	}{{false, nil}, {true, nil}, {true, fs.ErrInvalid}, {true, fs.ErrNotSupported}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, ctx := newWorld(t, memleader.Config{Trash: true}), ctxT(t)
				other := w.leased(t, Config{})
				w.wrap = func(line fs.Meta) fs.Meta { return beforeNameChecks{line, c.refusal} }
				m := w.leased(t, Config{WriteThrough: c.atLeader})
				f, d := other.mustMake(fs.RootIno, "f", fs.TypeRegular), other.mkdir(fs.RootIno, "d")
				e, gone := other.mkdir(fs.RootIno, "e"), f+1000
				rename := func(from, to Guard) error {
					return m.RenameIf(ctx, Guards{from, to}, fs.RootIno, from.Name.Name, fs.RootIno, to.Name.Name, 0)
				}
				for i, err := range []error{
					m.UnlinkIf(ctx, Guards{guardOfName("f", gone)}, fs.RootIno, "f"),
					m.RmdirIf(ctx, Guards{guardOfName("d", e)}, fs.RootIno, "d"),
					m.RemoveTree(ctx, Guards{guardOfName("d", e)}, fs.RootIno, "d", fs.Remover{Root: true}),
					rename(guardOfName("d", gone), guardOfName("e", e)),
					rename(guardOfName("d", d), guardOfName("e", gone)),
					rename(guardOfName("d", d), guardOfName("e", 0)),
					rename(guardOfName("d", d), guardOfName("missing", e)),
				} {
					if fs.CodeOf(err) != fs.CodeStale {
						t.Errorf("call %d: %v, want %v", i, err, fs.ErrStale)
					}
				}
				must.Succeed(t, m.UnlinkIf(ctx, Guards{guardOfName("f", f)}, fs.RootIno, "f"),
					rename(guardOfName("d", d), guardOfName("e", e)), rename(guardOfName("e", d), guardOfName("new", 0)))
				other.mustFind(fs.RootIno, "new", d)
				must.Succeed(t, m.RemoveTree(ctx, Guards{guardOfName("new", d)}, fs.RootIno, "new", fs.Remover{Root: true}))
				if names := other.names(t); len(names) > 0 {
					t.Errorf("left: %q", names)
				}
			})
		})
	}
}

// overtaker is a leader before name checks. It calls a function once, before it gets a removal.
type overtaker struct {
	beforeNameChecks
	first *func()
}

func (l overtaker) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	_, isNameCheck := tx.Ops[0].(*fs.CheckName)
	if _, isUnlink := tx.Ops[len(tx.Ops)-1].(*fs.Unlink); isUnlink && !isNameCheck && *l.first != nil {
		first := *l.first
		*l.first = nil
		first()
	}
	return l.beforeNameChecks.Commit(ctx, tx)
}

func TestGuardOfAName_HoldsAtAnOldLevelIfTheNameChangesAfterTheMountsCheck(t *testing.T) {
	for name, want := range map[string]error{"f": fs.ErrStale, "unrelated": nil} {
		synctest.Test(t, func(t *testing.T) {
			w, ctx := newWorld(t, memleader.Config{}), ctxT(t)
			var first func()
			w.wrap = func(line fs.Meta) fs.Meta { return overtaker{beforeNameChecks{line, fs.ErrNotSupported}, &first} }
			m := w.leased(t, Config{WriteThrough: true})
			f, _ := m.mustMake(fs.RootIno, "f", fs.TypeRegular), m.mustMake(fs.RootIno, "g", fs.TypeRegular)
			first = func() { must.Succeed(t, m.Rename(ctx, fs.RootIno, "g", fs.RootIno, name, 0)) }
			if err := m.UnlinkIf(ctx, Guards{guardOfName("f", f)}, fs.RootIno, "f"); !errors.Is(err, want) || first != nil {
				t.Errorf("after a rename to %s: %v, want %v", name, err, want)
			}
		})
	}
}

func TestGuardOfAName_CostsNoCallUnderTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{})
		d := m.mkdir(fs.RootIno, "d")
		rmdir := func() { must.Succeed(t, m.RmdirIf(ctxT(t), Guards{guardOfName("d", d)}, fs.RootIno, "d")) }
		if n := m.asked(rmdir, "commit", "lookup", "getattr"); n != 0 {
			t.Errorf("%d calls", n)
		}
	})
}

// inBackground starts a call, and returns when it has ended or waits.
func inBackground(call func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- call() }()
	synctest.Wait()
	return done
}

func TestKeepNames_HoldsBackOtherMountsButNotThisOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, ctx := newWorld(t, memleader.Config{}), ctxT(t)
		m, other := w.leased(t, Config{}), w.leased(t, Config{})
		d := other.mkdir(fs.RootIno, "d")
		release := must.Get(m.KeepNames(ctx, fs.RootIno, fs.RootIno))
		removed := inBackground(func() error { return other.Rmdir(ctx, fs.RootIno, "d") })
		time.Sleep(time.Second)
		must.Succeed(t, m.RenameIf(ctx, Guards{guardOfName("d", d)}, fs.RootIno, "d", fs.RootIno, "e", 0))
		released := time.Now()
		release()
		mustBeErr(t, <-removed, fs.ErrNotExist)
		if waited := time.Since(released); waited > 100*time.Millisecond {
			t.Errorf("the other mount has waited for %v after the release", waited)
		}
		w.audit(t)
	})
}

func TestKeepNames_EndsLongBeforeTheSessionHoweverOftenItIsCalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, ctx := newWorld(t, memleader.Config{Expires: true}), ctxT(t)
		m, other := w.leased(t, Config{}), w.leased(t, Config{})
		defer must.Get(m.KeepNames(ctx, fs.RootIno))()
		began := time.Now()
		made := inBackground(func() error { return errOf(other.Mkdir(ctx, Caller{}, fs.RootIno, "d", 0o755)) })
		for range 2 {
			time.Sleep(time.Second)
			defer must.Get(m.KeepNames(ctx, fs.RootIno))()
		}
		must.Succeed(t, <-made)
		if waited := time.Since(began); waited < 2*time.Second || waited > 3*time.Second {
			t.Errorf("the other mount has waited for %v, want about a quarter of the time-out of 10 s", waited)
		}
	})
}

func TestAwaitHolders_LetsKeptNamesOutlastADeadMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, ctx := newWorld(t, memleader.Config{Expires: true}), ctxT(t)
		m, other, dead := w.leased(t, Config{OpTimeout: time.Minute}), w.leased(t, Config{}), w.leased(t, Config{})
		f := m.mustMake(fs.RootIno, "f", fs.TypeRegular)
		must.Succeed(t, m.Sync(ctx))
		must.Get(dead.Getattr(ctx, f))
		dead.sw.set("*", fs.ErrUnavailable)
		m.AwaitHolders(ctx, fs.Name{Dir: fs.RootIno, Name: "f"}, fs.Name{Dir: fs.RootIno, Name: "g"})
		release := must.Get(m.KeepNames(ctx, fs.RootIno))
		made := inBackground(func() error { return errOf(other.Mkdir(ctx, Caller{}, fs.RootIno, "g", 0o755)) })
		began := time.Now()
		must.Succeed(t, m.RenameIf(ctx, Guards{guardOfName("f", f), guardOfName("g", 0)}, fs.RootIno, "f", fs.RootIno, "g", 0))
		if took := time.Since(began); took > time.Second {
			t.Errorf("the directory was kept for %v", took)
		}
		release()
		mustBeErr(t, <-made, fs.ErrExist)
	})
}

// A request for the lease on f would wait for the link, which waits for the directory.
func TestKeepNames_DoesNotWaitForATransactionThatWaitsForIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, ctx := newWorld(t, memleader.Config{}), ctxT(t)
		m, other := w.leased(t, Config{}), w.leased(t, Config{})
		f := other.mustMake(fs.RootIno, "f", fs.TypeRegular)
		release := must.Get(m.KeepNames(ctx, fs.RootIno))
		m.mustFind(fs.RootIno, "f", f)
		began := time.Now()
		linked := inBackground(func() error {
			return errOf(other.client.Transact(other.client.Begin(ctx), []fs.Op{&fs.Link{Ino: f, Parent: fs.RootIno, Name: "g"}}))
		})
		must.Succeed(t, m.RenameIf(ctx, Guards{guardOfName("f", f), guardOfName("g", 0)}, fs.RootIno, "f", fs.RootIno, "g", 0))
		release()
		mustBeErr(t, <-linked, fs.ErrExist)
		if took := time.Since(began); took > time.Second {
			t.Errorf("took %v", took)
		}
	})
}
