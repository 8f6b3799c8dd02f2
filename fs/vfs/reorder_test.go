package vfs

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/dice"
	"dfs/test/tier"
)

// reordering is a connection to the leader that delays a third of the replies at random, so that
// they arrive out of order. The sleeps in this file vary that order; none waits for an event.
type reordering struct{ fs.Meta }

func sometimesLate[T any](v T, err error) (T, error) {
	if dice.N(3) == 0 {
		time.Sleep(dice.N(3 * time.Millisecond))
	}
	return v, err
}

func (r reordering) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	return sometimesLate(r.Meta.Commit(ctx, tx))
}

func (r reordering) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	return sometimesLate(r.Meta.Getattr(ctx, ino))
}

func (r reordering) Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, error) {
	return sometimesLate(r.Meta.Lookup(ctx, dir, name))
}

func (r reordering) Layout(ctx context.Context, ino fs.Ino, off, length uint64) (*fs.Layout, error) {
	return sometimesLate(r.Meta.Layout(ctx, ino, off, length))
}

func (r reordering) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	return sometimesLate(r.Meta.Readdir(ctx, dir, after, limit))
}

// aspect changes one property of a file or directory, such as its mode. It returns a function that
// checks whether a mount shows the new value. Only one goroutine changes each property, so that check
// must pass on every mount until the aspect is called again.
type aspect func(round int) (check func(*mount) error, err error)

func TestReorderedReplies_LeaveEachChangeVisible(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	for _, through := range []bool{false, true} {
		for _, watched := range []bool{false, true} {
			t.Run(fmt.Sprintf("write-through %v, watched %v", through, watched), func(t *testing.T) {
				t.Parallel()
				w := newWorld(t, memleader.Config{})
				w.wrap = func(m fs.Meta) fs.Meta { return reordering{m} }
				m := w.leased(t, Config{WriteThrough: through, FlushAge: time.Millisecond, InlineMax: 300})
				other, ino := w.leased(t, Config{}), m.stored("f", nil).Ino()
				disturbances := []func(){
					func() { _, _, _ = m.client.FetchAttr(ctxT(t), ino) },
					func() { _, _, _ = m.client.FetchAttr(ctxT(t), fs.RootIno) },
					func() {
						m.cache.ForgetLayout(ino)
						_, _ = m.client.FetchLayoutAround(ctxT(t), ino, fs.Range{To: fs.SizeMax})
					},
				}
				if watched {
					disturbances = append(disturbances, func() { _, _ = other.Getattr(ctxT(t), ino) },
						func() { _, _ = other.Getattr(ctxT(t), fs.RootIno) })
				}
				changeAll(t, m, other, disturbances, m.contentAspect(), m.linksAspect(ino), m.modeAspect(ino),
					m.xattrAspect(ino, "user.a"), m.xattrAspect(ino, "user.b"),
					m.subdirAspect(), m.modeAspect(fs.RootIno), m.xattrAspect(fs.RootIno, "user.a"))
				w.audit(t)
			})
		}
	}
}

func TestReorderedReplies_LeaveEachNameRight(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	for _, through := range []bool{false, true} {
		for _, watched := range []bool{false, true} {
			t.Run(fmt.Sprintf("write-through %v, watched %v", through, watched), func(t *testing.T) {
				t.Parallel()
				w := newWorld(t, memleader.Config{})
				w.wrap = func(m fs.Meta) fs.Meta { return reordering{m} }
				m, other := w.leased(t, Config{WriteThrough: through, FlushAge: time.Millisecond}), w.leased(t, Config{})
				dirs := []fs.Ino{m.mustMake(fs.RootIno, "a", fs.TypeDir), m.mustMake(fs.RootIno, "b", fs.TypeDir)}
				anyDir := func() fs.Ino { return dirs[dice.N(len(dirs))] }
				disturbances := []func(){
					func() { _, _, _ = m.client.FetchAttr(ctxT(t), anyDir()) },
					func() { _, _ = m.List(ctxT(t), anyDir(), 0, 100) },
				}
				if watched {
					disturbances = append(disturbances, func() { _, _ = other.List(ctxT(t), anyDir(), 0, 100) })
				}
				changeAll(t, m, other, disturbances, m.namesAspect(dirs, "f", fs.TypeRegular),
					m.namesAspect(dirs, "g", fs.TypeRegular), m.namesAspect(dirs, "d", fs.TypeDir))
				w.audit(t)
			})
		}
	}
}

// changeAll changes all aspects at the same time, and repeats each disturbance meanwhile.
func changeAll(t *testing.T, m, other *mount, disturbances []func(), aspects ...aspect) {
	var changing, disturbing sync.WaitGroup
	var over atomic.Bool
	for _, disturb := range disturbances {
		disturbing.Go(func() {
			for ; !over.Load(); time.Sleep(dice.N(4 * time.Millisecond)) {
				disturb()
			}
		})
	}
	last := make([]func(*mount) error, len(aspects))
	for i, change := range aspects {
		changing.Go(func() {
			for round := 0; round < 60 && !t.Failed(); round++ {
				check, err := change(round)
				for again := 0; again < 2 && err == nil; again++ {
					err = check(m)
					time.Sleep(dice.N(time.Millisecond))
				}
				if last[i] = check; err != nil {
					t.Errorf("round %d: %v", round, err)
				}
			}
		})
	}
	changing.Wait()
	over.Store(true)
	disturbing.Wait()
	for _, check := range last {
		for _, at := range []*mount{m, other} {
			if t.Failed() {
				return
			}
			if err := check(at); err != nil {
				t.Errorf("at the end: %v", err)
			}
		}
	}
}

func (m *mount) xattrAspect(ino fs.Ino, name string) aspect {
	return func(round int) (func(*mount) error, error) {
		want := fmt.Append(nil, round)
		return func(m *mount) error {
			if got, err := m.Getxattr(ctxT(m.t), ino, name); err != nil || !bytes.Equal(got, want) {
				return fmt.Errorf("%s of inode %d is %q, %v", name, ino, got, err)
			}
			return nil
		}, m.Setxattr(ctxT(m.t), ino, name, want, 0)
	}
}

func (m *mount) modeAspect(ino fs.Ino) aspect {
	return func(round int) (func(*mount) error, error) {
		_, err := m.Setattr(ctxT(m.t), ino, fs.Setattr{Set: fs.SetMode, Mode: uint32(round)})
		return func(m *mount) error {
			if a, err := m.Getattr(ctxT(m.t), ino); err != nil || a.Mode != uint32(round) {
				return fmt.Errorf("the mode of inode %d is %d, %v", ino, a.Mode, err)
			}
			return nil
		}, err
	}
}

func (m *mount) linksAspect(ino fs.Ino) aspect {
	return func(round int) (_ func(*mount) error, err error) {
		want := uint32(2 - round%2)
		if want == 2 {
			_, err = m.Link(ctxT(m.t), ino, fs.RootIno, "link")
		} else {
			err = m.Unlink(ctxT(m.t), fs.RootIno, "link")
		}
		return func(m *mount) error {
			a, err := m.Lookup(ctxT(m.t), fs.RootIno, "f")
			_, missing := m.Lookup(ctxT(m.t), fs.RootIno, "link")
			if err != nil || a.Nlink != want || (missing == nil) != (want == 2) {
				return fmt.Errorf("%d links, want %d: %v, %v", a.Nlink, want, err, missing)
			}
			return nil
		}, err
	}
}

func (m *mount) subdirAspect() aspect {
	return func(round int) (_ func(*mount) error, err error) {
		want := uint32(3 - round%2)
		if want == 3 {
			_, err = m.Mkdir(ctxT(m.t), Caller{}, fs.RootIno, "d", 0o755)
		} else {
			err = m.Rmdir(ctxT(m.t), fs.RootIno, "d")
		}
		return func(m *mount) error {
			a, err := m.Getattr(ctxT(m.t), fs.RootIno)
			_, missing := m.Lookup(ctxT(m.t), fs.RootIno, "d")
			if err != nil || a.Nlink != want || (missing == nil) != (want == 3) {
				return fmt.Errorf("the directory has %d links, want %d: %v, %v", a.Nlink, want, err, missing)
			}
			return nil
		}, err
	}
}

// namesAspect creates, moves and removes inodes of a type, with two names in each directory.
func (m *mount) namesAspect(dirs []fs.Ino, prefix string, typ fs.FileType) aspect {
	want := map[fs.Name]fs.Ino{}
	pick := func() fs.Name { return fs.Name{Dir: dirs[dice.N(len(dirs))], Name: fmt.Sprint(prefix, dice.N(2))} }
	return func(int) (_ func(*mount) error, err error) {
		switch ctx, n, to := ctxT(m.t), pick(), pick(); {
		case want[n] == 0:
			var a fs.Attr
			a, err = m.FS.create(ctx, Caller{}, fs.Create{Parent: n.Dir, Name: n.Name, Type: typ})
			want[n] = a.Ino
		case n != to:
			err = m.Rename(ctx, n.Dir, n.Name, to.Dir, to.Name, 0)
			want[to], want[n] = want[n], 0
		case typ == fs.TypeDir:
			want[n], err = 0, m.Rmdir(ctx, n.Dir, n.Name)
		default:
			want[n], err = 0, m.Unlink(ctx, n.Dir, n.Name)
		}
		return func(m *mount) error {
			for n, ino := range want {
				a, err := m.Lookup(ctxT(m.t), n.Dir, n.Name)
				if a.Ino != ino || ino != 0 && a.IsDir() && a.Parent != n.Dir {
					return fmt.Errorf("%v is inode %d in %d, want %d: %v", n, a.Ino, a.Parent, ino, err)
				}
				list, err := m.List(ctxT(m.t), n.Dir, 0, 100)
				i := slices.IndexFunc(list.Entries, func(e fs.Dirent) bool { return e.Name == n.Name })
				if err != nil || (i >= 0) != (ino != 0) || i >= 0 && list.Entries[i].Attr.Ino != ino {
					return fmt.Errorf("%v is not listed as inode %d: %v", n, ino, err)
				}
			}
			return nil
		}, err
	}
}

func (m *mount) contentAspect() aspect {
	cloned := pattern(100, cloneMin)
	source, h, log := m.stored("source", cloned), m.open("f", rw), m.open("f", rw|syscall.O_APPEND)
	var want []byte
	return func(round int) (_ func(*mount) error, err error) {
		switch ctx := ctxT(m.t); dice.N(6) {
		case 0:
			want = want[:dice.N(len(want)+1)]
			_, err = m.Setattr(ctx, h.Ino(), fs.Setattr{Set: fs.SetSize, Size: uint64(len(want))})
		case 1:
			_, err = source.CopyTo(ctx, h, fs.Clone{DstOff: uint64(len(want)), Len: cloneMin})
			want = append(want, cloned...)
		default:
			more := pattern(round, 1+dice.N(1000))
			_, err = log.Write(ctx, more, 0)
			want = append(want, more...)
		}
		return func(m *mount) error {
			_, h, _, err := m.Open(ctxT(m.t), h.Ino(), syscall.O_RDONLY)
			if err != nil {
				return err
			}
			defer h.Release()
			got := make([]byte, len(want)+1)
			if n, err := h.Read(ctxT(m.t), got, 0); err != nil || !bytes.Equal(got[:n], want) {
				return fmt.Errorf("the content: %s, %v", diff(got[:n], want), err)
			}
			return nil
		}, err
	}
}
