package vfs

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// guesser is a mount that counts what its calls guess, and the revocations that it gets.
type guesser struct {
	*mount
	line             fs.Meta
	guessed, revoked atomic.Int64
	older            bool   // its leader ignores guesses
	afterReaddir     func() // if not nil, it runs while the reply to a listing is on its way
}

type guessLine struct {
	fs.Meta
	g *guesser
}

func (l guessLine) count(ctx context.Context) {
	c := fs.LeasesOf(ctx)
	if c == nil {
		return
	}
	if l.g.guessed.Add(int64(len(c.Upgrade) + c.Walk.Entries)); l.g.older {
		c.Upgrade, c.Walk, c.Name = nil, fs.Walk{}, ""
	}
}

func (l guessLine) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	l.count(ctx)
	return l.Meta.Getattr(ctx, ino)
}

func (l guessLine) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	l.count(ctx)
	list, err := l.Meta.Readdir(ctx, dir, after, limit)
	if l.g.afterReaddir != nil {
		l.g.afterReaddir()
	}
	return list, err
}

func (l guessLine) Attach(ctx context.Context, s fs.Session, held fs.Held) (fs.Stream, error) {
	st, err := l.Meta.Attach(ctx, s, held)
	if err != nil {
		return nil, err
	}
	return guessStream{st, l.g}, nil
}

type guessStream struct {
	fs.Stream
	g *guesser
}

func (s guessStream) Recv() (fs.Event, error) {
	event, err := s.Stream.Recv()
	for _, r := range event.Revocations {
		if !r.Optional {
			s.g.revoked.Add(1)
		}
	}
	return event, err
}

// guessing runs a test in fake time. Each call of start returns another mount.
func guessing(t *testing.T, test func(t *testing.T, start func(Config) *guesser)) {
	synctest.Test(t, func(t *testing.T) {
		w, began := newWorld(t, memleader.Config{}), time.Now()
		test(t, func(cfg Config) *guesser {
			g := &guesser{}
			w.wrap = func(m fs.Meta) fs.Meta { g.line = m; return guessLine{m, g} }
			cfg.Boottime, cfg.NoAtime = func() time.Duration { return time.Hour + time.Since(began) }, true
			g.mount = w.mount(t, cfg)
			return g
		})
	})
}

func (g *guesser) mkdir(parent fs.Ino, name string) fs.Ino {
	a, err := g.Mkdir(g.t.Context(), Caller{}, parent, name, 0o755)
	must.Succeed(g.t, err)
	return a.Ino
}

// makeFiles creates the files f0, f1 … in a directory.
func (g *guesser) makeFiles(dir fs.Ino, count int) (inos []fs.Ino) {
	for n := range count {
		a, err := g.Mknod(g.t.Context(), Caller{}, dir, fmt.Sprint("f", n), fs.TypeRegular, 0o644, 0)
		must.Succeed(g.t, err)
		inos = append(inos, a.Ino)
	}
	must.Succeed(g.t, g.Sync(g.t.Context()))
	return inos
}

// makeTree gives a directory four files and four subdirectories, and so on down to some depth. It
// returns all directories.
func (g *guesser) makeTree(dir fs.Ino, depth int) []fs.Ino {
	dirs := []fs.Ino{dir}
	for n := 0; n < 4 && depth > 0; n++ {
		dirs = append(dirs, g.makeTree(g.mkdir(dir, fmt.Sprint("d", n)), depth-1)...)
	}
	g.makeFiles(dir, 4)
	return dirs
}

func (g *guesser) list(dir fs.Ino) (all []fs.Dirent) {
	d, err := g.OpenDir(g.t.Context(), dir)
	must.Succeed(g.t, err)
	defer d.Release()
	must.Succeed(g.t, d.Read(g.t.Context(), 0, func(e fs.Dirent) bool { all = append(all, e); return true }))
	return all
}

// walk visits everything below a directory as find -depth does, and returns the paths with their modes.
func (g *guesser) walk(dir fs.Ino, visit func(dir fs.Ino, e fs.Dirent)) (paths []string) {
	for _, e := range g.list(dir) {
		a, err := g.Lookup(g.t.Context(), dir, e.Name)
		must.Succeed(g.t, err)
		if paths = append(paths, fmt.Sprintf("%s %o", e.Name, a.Mode)); a.IsDir() {
			for _, below := range g.walk(a.Ino, visit) {
				paths = append(paths, e.Name+"/"+below)
			}
		}
		if visit != nil {
			visit(dir, e)
		}
	}
	return paths
}

func (g *guesser) chmod(ino fs.Ino, mode uint32) {
	_, err := g.Setattr(g.t.Context(), ino, fs.Setattr{Set: fs.SetMode, Mode: mode})
	must.Succeed(g.t, err)
}

func (g *guesser) remove(dir fs.Ino, e fs.Dirent) {
	if e.Attr.IsDir() {
		must.Succeed(g.t, g.Rmdir(g.t.Context(), dir, e.Name))
	} else {
		must.Succeed(g.t, g.Unlink(g.t.Context(), dir, e.Name))
	}
}

func (g *guesser) exclusiveAmong(inos []fs.Ino) (count int) {
	for _, ino := range inos {
		if g.cache.Holds(ino, fs.LeaseExclusive) {
			count++
		}
	}
	return count
}

func TestAnotherMountsTree_IsHandedOverInBulk(t *testing.T) {
	for name, visit := range map[string]func(*guesser, fs.Ino, fs.Dirent){
		"list":   func(*guesser, fs.Ino, fs.Dirent) {},
		"remove": (*guesser).remove,
		"chmod":  func(g *guesser, _ fs.Ino, e fs.Dirent) { g.chmod(e.Attr.Ino, 0o700) },
		"rename": func(g *guesser, dir fs.Ino, e fs.Dirent) {
			must.Succeed(g.t, g.Rename(g.t.Context(), dir, e.Name, dir, e.Name+"~", 0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			guessing(t, func(t *testing.T, start func(Config) *guesser) {
				maker, looker, worker := start(Config{}), start(Config{}), start(Config{})
				maker.makeTree(fs.RootIno, 3) // 85 directories, 340 files
				want := maker.walk(fs.RootIno, nil)
				if name != "list" {
					looker.walk(fs.RootIno, nil)
				}
				var got []string
				before := maker.revoked.Load()
				calls := worker.asked(func() {
					got = worker.walk(fs.RootIno, func(dir fs.Ino, e fs.Dirent) { visit(worker, dir, e) })
				}, reads...)
				revoked := maker.revoked.Load() - before
				if t.Logf("%d calls and %d revocations", calls, revoked); calls > 40 || revoked > 60 {
					t.Error("these are too many")
				}
				if !slices.Equal(got, want) {
					t.Errorf("the walk has found %v, want %v", got, want)
				}
				want = worker.walk(fs.RootIno, nil)
				for _, other := range []*guesser{maker, looker} {
					if got := other.walk(fs.RootIno, nil); !slices.Equal(got, want) {
						t.Errorf("another mount finds %v, want %v", got, want)
					}
				}
			})
		})
	}
}

func TestChangesInAnyOrder_GetTheirLeasesInBulk(t *testing.T) {
	guessing(t, func(t *testing.T, start func(Config) *guesser) {
		a, b := start(Config{}), start(Config{})
		files := a.makeFiles(fs.RootIno, 500)
		b.list(fs.RootIno)
		calls := b.asked(func() {
			for _, n := range rand.New(rand.NewPCG(1, 2)).Perm(len(files)) {
				b.chmod(files[n], 0o600)
			}
		}, reads...)
		if calls > 40 {
			t.Errorf("%d calls for %d files", calls, len(files))
		}
	})
}

// A training job opens the files of a data set in random order, and lists no directory.
func TestLookupsOfAnotherMountsFiles_EndInListings(t *testing.T) {
	for files, want := range map[int]int{160: 160/entriesPerLookup + 1, 1300: 200} {
		guessing(t, func(t *testing.T, start func(Config) *guesser) {
			a, b := start(Config{}), start(Config{})
			a.makeFiles(fs.RootIno, files)
			calls := b.asked(func() {
				for _, n := range rand.New(rand.NewPCG(1, 2)).Perm(files) {
					_, err := b.Lookup(t.Context(), fs.RootIno, fmt.Sprint("f", n))
					must.Succeed(b.t, err)
				}
			}, reads...)
			if calls > want {
				t.Errorf("%d calls for %d files, want at most %d", calls, files, want)
			}
		})
	}
}

func TestOneChange_GuessesNothing(t *testing.T) {
	guessing(t, func(t *testing.T, start func(Config) *guesser) {
		a, b := start(Config{}), start(Config{})
		dir := a.mkdir(fs.RootIno, "d")
		a.makeFiles(dir, 30)
		b.list(dir)
		must.Succeed(b.t, b.Unlink(t.Context(), dir, "f3"))
		time.Sleep(time.Minute)
		must.Succeed(b.t, b.Unlink(t.Context(), dir, "f4"))
		if n := b.guessed.Load(); n > 0 {
			t.Errorf("%d inodes were guessed", n)
		}
	})
}

// A leader of an older version grants no guess, so none is used.
func TestUnusedGuesses_Stop(t *testing.T) {
	guessing(t, func(t *testing.T, start func(Config) *guesser) {
		a, b := start(Config{}), start(Config{})
		a.makeTree(fs.RootIno, 3)
		b.older = true
		b.walk(fs.RootIno, b.remove)
		if n := b.guessed.Load(); n == 0 || n > 2*512 {
			t.Errorf("%d inodes were guessed", n)
		}
		if left := a.list(fs.RootIno); len(left) > 0 {
			t.Errorf("%v are left", left)
		}
	})
}

func TestGuesses_LeaveTheFilesOfABusyMount(t *testing.T) {
	guessing(t, func(t *testing.T, start func(Config) *guesser) {
		busy, b := start(Config{}), start(Config{})
		files := busy.makeFiles(fs.RootIno, 12)
		b.list(fs.RootIno)
		open, polled := busy.open("f10", 0).Ino(), files[11]
		lost := 0
		for range 10 {
			lost += busy.asked(func() { busy.attr(polled) }, reads...)
			for _, ino := range files[:8] {
				b.chmod(ino, 0o600)
			}
			if !busy.cache.Holds(open, fs.LeaseShared) {
				t.Fatal("the lease on an open file is gone")
			}
			for _, ino := range files[:8] {
				busy.attr(ino)
			}
		}
		if lost != 1 {
			t.Errorf("the mount has lost the lease on a file that it polls %d times, want once", lost)
		}
	})
}

func TestWalk_MakesNoMountFlushWhatItHasNotReached(t *testing.T) {
	guessing(t, func(t *testing.T, start func(Config) *guesser) {
		a, b := start(Config{}), start(Config{})
		dirs := a.makeTree(fs.RootIno, 2)
		last := dirs[len(dirs)-1]
		a.mkdir(last, "new")
		commits := a.asked(func() { b.list(fs.RootIno); b.list(dirs[1]) }, "commit")
		if _, _, ahead := b.cache.List(dirs[len(dirs)-2]); commits > 0 || !ahead {
			t.Errorf("%d transactions; the directory before it was listed ahead: %v", commits, ahead)
		}
		if n := len(b.list(last)); n != 5 {
			t.Errorf("the changed directory has %d entries, want 5", n)
		}
	})
}

func TestGuesses_DoNotWaitForASlowMount(t *testing.T) {
	guessing(t, func(t *testing.T, start func(Config) *guesser) {
		a, slow, b := start(Config{}), start(Config{}), start(Config{})
		dirs := a.makeTree(fs.RootIno, 2)
		k := &kernel{hold: make(chan struct{}), reached: make(chan struct{}, 99)}
		defer close(k.hold)
		slow.SetKernel(k)
		for _, e := range slow.list(dirs[len(dirs)-1]) {
			slow.chmod(e.Attr.Ino, 0o600)
			slow.attr(e.Attr.Ino)
		}
		must.Succeed(slow.t, slow.Sync(t.Context()))
		began := time.Now()
		b.list(fs.RootIno)
		b.walk(dirs[1], b.remove)
		if took := time.Since(began); took > 50*time.Millisecond || len(k.reached) > 0 || b.guessed.Load() == 0 {
			t.Errorf("it took %v, and the slow mount was asked for %d leases", took, len(k.reached))
		}
	})
}

// Directories change while the reply that lists them ahead is on its way, or afterwards.
func TestWalk_NeverServesAnOldListing(t *testing.T) {
	for _, when := range []string{"in flight", "in flight, here", "afterwards"} {
		t.Run(when, func(t *testing.T) {
			guessing(t, func(t *testing.T, start func(Config) *guesser) {
				a, b := start(Config{}), start(Config{})
				dirs, changer := a.makeTree(fs.RootIno, 2), a
				if when == "in flight, here" {
					changer = b
				}
				change := func() {
					for n, dir := range dirs[2:] {
						must.Succeed(changer.t, changer.Rename(t.Context(), dir, "f0", dir, "renamed", 0))
						if n == len(dirs)/2 { // the rest stays in the journal
							must.Succeed(changer.t, changer.Sync(t.Context()))
						}
					}
				}
				b.list(fs.RootIno)
				if when == "afterwards" {
					b.list(dirs[1])
					change()
				} else {
					b.afterReaddir = func() { b.afterReaddir = nil; change() }
					b.list(dirs[1])
				}
				for _, dir := range dirs[2:] {
					if !slices.ContainsFunc(b.list(dir), func(e fs.Dirent) bool { return e.Name == "renamed" }) {
						t.Fatalf("directory %d lacks the new name", dir)
					}
					_, err := b.Lookup(t.Context(), dir, "f0")
					mustBeErr(t, err, fs.ErrNotExist)
				}
			})
		})
	}
}

// A directory gets a name after the leader has planned the walk, and before it grants the lease.
func TestWalk_SeesWhatTheRevocationsHaveFlushed(t *testing.T) {
	guessing(t, func(t *testing.T, start func(Config) *guesser) {
		a, b := start(Config{}), start(Config{})
		dirs := a.makeTree(fs.RootIno, 2)
		b.list(fs.RootIno)
		a.mkdir(dirs[2], "new")
		must.Succeed(a.t, a.Rename(t.Context(), dirs[3], "f0", dirs[3], "renamed", 0))
		b.list(dirs[1])
		for _, dir := range dirs[2:4] {
			if got, want := b.walk(dir, nil), a.walk(dir, nil); !slices.Equal(got, want) {
				t.Errorf("found %v, want %v", got, want)
			}
		}
	})
}

func TestGuesses_StayWithinWhatASessionMayDo(t *testing.T) {
	guessing(t, func(t *testing.T, start func(Config) *guesser) {
		a := start(Config{})
		inside, outside := a.mkdir(fs.RootIno, "inside"), a.mkdir(fs.RootIno, "outside")
		own, foreign := a.makeFiles(inside, 2), a.makeFiles(outside, 2)
		ask := func(g *guesser, call fs.LeaseCall, send func(context.Context, fs.Meta) error) fs.LeaseCall {
			s := g.client.Session()
			call.Session, call.Epoch = s.ID, s.Epoch
			ctx := fs.WithCaller(fs.WithLeases(t.Context(), &call), fs.Caller{Session: s.ID, Epoch: s.Epoch})
			must.Succeed(g.t, send(ctx, g.line))
			return call
		}
		getattr := func(ctx context.Context, m fs.Meta) error { _, err := m.Getattr(ctx, own[0]); return err }
		readdir := func(ctx context.Context, m fs.Meta) error { _, err := m.Readdir(ctx, inside, 0, 10); return err }

		bound := start(Config{Mount: fs.Mount{Subtree: "/inside"}})
		got := ask(bound, fs.LeaseCall{Want: fs.LeaseExclusive, Upgrade: foreign}, getattr).Got
		walked := ask(bound, fs.LeaseCall{Want: fs.LeaseShared, Walk: fs.Walk{Entries: 9, Dirs: []fs.Ino{outside}}}, readdir)
		synctest.Wait()
		if kept := a.exclusiveAmong(foreign); len(got) != 1 || len(walked.Listings) > 0 || kept != len(foreign) {
			t.Errorf("a bound session got %v and %v, and has left %d leases to their holder", got, walked.Listings, kept)
		}

		reader := start(Config{Mount: fs.Mount{ReadOnly: true}})
		reader.list(outside)
		a.chmod(own[0], 0o600)
		got = ask(reader, fs.LeaseCall{Want: fs.LeaseExclusive, Upgrade: foreign}, getattr).Got
		if synctest.Wait(); len(got) != 1 || got[0].Mode != fs.LeaseShared || !a.cache.Holds(foreign[0], fs.LeaseShared) {
			t.Errorf("a read-only session got %v", got)
		}
	})
}
