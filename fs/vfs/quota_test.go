package vfs

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/tier"
)

// setQuota limits a directory, or a user if path is empty.
func (w *world) setQuota(t testing.TB, path string, uid uint32, limits fs.Limits) {
	t.Helper()
	of := fs.QuotaOf{Path: path, User: path == "", UID: uid}
	if err := w.meta.SetQuota(of, &fs.LimitChange{SetBytes: true, SetInodes: true, Limits: limits}); err != nil {
		t.Fatal(err)
	}
}

// usage returns the usage of all quotas, the trees in order of their directories, and checks that
// none is above its limit.
func (w *world) usage(t testing.TB) (list []fs.Usage) {
	t.Helper()
	w.meta.View(func(v state.View) {
		quotas, err := v.Quotas(fs.QuotaID{}, fs.QuotasMax, false)
		if err != nil {
			t.Fatal(err)
		}
		for _, q := range quotas {
			if q.Limits.Exceeds(fs.Usage{}, q.Used) {
				t.Errorf("quota %+v is exceeded", q)
			}
			list = append(list, q.Used)
		}
	})
	if err := w.meta.Check(); err != nil {
		t.Fatal(err)
	}
	return list
}

func (m *mount) mkdir(dir fs.Ino, name string) fs.Ino {
	m.t.Helper()
	a, err := m.Mkdir(ctxT(m.t), Caller{}, dir, name, 0o755)
	if err != nil {
		m.t.Fatal(err)
	}
	return a.Ino
}

func TestQuota_FilesOfATreeAreMadeHere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}})
		m := w.mount(t, Config{})
		top := m.mkdir(fs.RootIno, "d")
		if err := m.Sync(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		w.setQuota(t, "/d", 0, fs.Limits{Bytes: 1 << 30, Inodes: 100_000})
		w.setQuota(t, "", 7, fs.Limits{Bytes: 1 << 30, Inodes: 100_000})
		m.knows()
		decided := m.decisions()
		for i := range 10 {
			dir := m.mkdir(top, fmt.Sprint("d", i))
			for k := range 30 {
				name := fmt.Sprint("f", k)
				a, h, err := m.Create(ctxT(t), Caller{}, dir, name+".tmp", 0o644, rw)
				if err != nil {
					t.Fatal(err)
				}
				h.mustWrite(t, []byte("some data"), 0)
				_, err = m.Setattr(ctxT(t), a.Ino, fs.Setattr{Set: fs.SetUID | fs.SetMode, UID: 7, Mode: 0o600})
				h.Release()
				err = errors.Join(err, m.Rename(ctxT(t), dir, name+".tmp", dir, name, 0))
				if _, e := m.Link(ctxT(t), a.Ino, dir, name+".link"); e != nil {
					t.Fatal(e)
				}
				err = errors.Join(err, m.Unlink(ctxT(t), dir, name+".link"), m.Rename(ctxT(t), dir, name, top, fmt.Sprint(i, k), 0))
				if err != nil {
					t.Fatal(err)
				}
			}
		}
		if n := m.decisions() - decided; n != 0 {
			t.Errorf("the leader has decided %d operations", n)
		}
		if n := m.sw.count("room"); n > 100 { // some every two seconds
			t.Errorf("asked the leader %d times for reservations", n)
		}
		if err := m.Sync(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		if used := w.usage(t); used[0] != (fs.Usage{Bytes: 2700, Inodes: 311}) || used[1] != (fs.Usage{Bytes: 2700, Inodes: 300}) {
			t.Errorf("%+v", used)
		}
	})
}

// Several mounts create files until a quota stops them. If a create succeeds, the file stays,
// whatever happens to the leader and to other mounts.
func TestQuota_MountsShareTheInodesExactly(t *testing.T) {
	tier.Slow.Test(t)
	for _, happens := range []string{"nothing", "failover", "a mount dies", "slow commits", "very slow commits"} {
		for _, limit := range []uint64{20, 333, 30_000} {
			if happens == "very slow commits" && limit > 1000 {
				continue // the journal would be full for longer than a call waits
			}
			t.Run(fmt.Sprint(happens, " ", limit), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { shareInodes(t, happens, limit) })
			})
		}
	}
}

func shareInodes(t *testing.T, happens string, limit uint64) {
	w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}})
	first := w.start(t, Config{FlushAge: time.Second})
	outer := first.mkdir(fs.RootIno, "outer")
	dirs := []fs.Ino{first.mkdir(outer, "a"), first.mkdir(outer, "b")}
	if err := first.Sync(ctxT(t)); err != nil {
		t.Fatal(err)
	}
	w.setQuota(t, "/outer", 0, fs.Limits{Inodes: limit})
	w.setQuota(t, "/outer/a", 0, fs.Limits{Inodes: limit})
	mounts := []*mount{first, w.start(t, Config{FlushAge: time.Second})}
	var victim *mount
	if happens == "a mount dies" {
		victim = w.start(t, Config{FlushAge: time.Hour}).knows()
		third := victim.mkdir(outer, "c")
		for i := range 5 {
			if _, err := victim.Mknod(ctxT(t), Caller{}, third, fmt.Sprint(i), fs.TypeFIFO, 0, 0); err != nil {
				t.Fatal(err)
			}
		}
	}
	var writers sync.WaitGroup
	made := make([]int, len(mounts))
	for i, m := range mounts {
		m.knows()
		switch happens {
		case "slow commits":
			m.sw.hook("commit", func() error { time.Sleep(300 * time.Millisecond); return nil })
		case "very slow commits": // they take longer than a reservation lasts
			if i == 0 {
				m.sw.hook("commit", func() error { time.Sleep(7 * time.Second); return nil })
			}
		}
		writers.Go(func() {
			dir := dirs[i]
			for ; ; made[i]++ {
				if made[i]%50 == 49 { // also in new directories
					a, err := m.Mkdir(ctxT(t), Caller{}, dirs[i], fmt.Sprint("d", made[i]), 0)
					if err != nil {
						mustBeErr(t, err, fs.ErrQuota)
						return
					}
					dir = a.Ino
					continue
				}
				_, err := m.Mknod(ctxT(t), Caller{}, dir, fmt.Sprint(made[i]), fs.TypeFIFO, 0, 0)
				if err != nil {
					mustBeErr(t, err, fs.ErrQuota)
					return
				}
				time.Sleep(100 * time.Microsecond)
			}
		})
	}
	time.Sleep(10 * time.Millisecond)
	switch happens {
	case "failover":
		if err := w.meta.Failover(); err != nil {
			t.Error(err)
		}
	case "a mount dies":
		dead := victim.client.Session().Session
		victim.abandon()
		time.Sleep(6 * time.Second)
		if err := w.meta.Expire(dead); err != nil {
			t.Error(err)
		}
	}
	writers.Wait()
	for _, m := range mounts {
		if err := errors.Join(m.Sync(ctxT(t)), m.Close(ctxT(t))); err != nil {
			t.Error(err)
		}
	}
	used := w.usage(t)
	if n := uint64(3 + made[0] + made[1]); used[0].Inodes != n && happens != "a mount dies" || used[0].Inodes < n {
		t.Errorf("%d inodes were made, and %d are used", n, used[0].Inodes)
	}
	if used[0].Inodes != limit {
		t.Errorf("%d inodes are used, of %d", used[0].Inodes, limit)
	}
}

// countingMeta replies as a leader does in a tree that the quota scan is counting.
type countingMeta struct{ fs.Meta }

func (m countingMeta) Reserve(ctx context.Context, s fs.Session, add fs.Addition, back fs.Return) (fs.Reservation, error) {
	add.Inodes = 0
	r, err := m.Meta.Reserve(ctx, s, add, back)
	r.Counting = true
	return r, err
}

func TestQuota_TheLeaderDecidesInATreeThatIsBeingCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := limited(t, 1<<30)
		w.wrap = func(m fs.Meta) fs.Meta { return countingMeta{m} }
		m := w.mount(t, Config{}).knows()
		dir := m.mkdir(fs.RootIno, "d")
		decided, asked := m.decisions(), m.sw.count("room")
		const files = 50
		for i := range files {
			name := fmt.Sprint(i)
			_, h, err := m.Create(ctxT(t), Caller{}, dir, name, 0o644, rw)
			if err != nil {
				t.Fatal(err)
			}
			h.mustWrite(t, []byte("data"), 0)
			h.Release()
			if err := m.Rename(ctxT(t), dir, name, fs.RootIno, name, 0); err != nil {
				t.Fatal(err)
			}
		}
		if n := m.decisions() - decided; n != 2*files {
			t.Errorf("the leader has decided %d operations", n)
		}
		if n := m.sw.count("room") - asked; n > 2*files+10 { // two for the data of each file: who pays, and how much is left
			t.Errorf("asked the leader %d times for reservations", n)
		}
	})
}

func TestQuota_WriteFailsAfterAMoveHasTakenTheReservedRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}})
		m := w.mount(t, Config{})
		dir, h := m.mkdir(fs.RootIno, "d"), m.create("small")
		m.create("large").mustWrite(t, pattern(1, 99_999), 0)
		moveIn := func(name string) {
			_, err := m.RenameOp(ctxT(t), nil, fs.Rename{Parent: fs.RootIno, Name: name, NewParent: dir, NewName: name})
			if err = errors.Join(err, m.Sync(ctxT(t))); err != nil {
				t.Fatal(err)
			}
		}
		moveIn("small")
		w.setQuota(t, "/d", 0, fs.Limits{Bytes: 100_000})
		m.knows()
		h.mustWrite(t, []byte("x"), 0)
		moveIn("large")
		_, err := h.Write(ctxT(t), pattern(2, 10_000), 1)
		mustBeErr(t, err, fs.ErrQuota)
		w.usage(t)
	})
}

func TestQuota_RoomThatOneMountFreesIsThereForAnotherAtOnce(t *testing.T) {
	const limited, size = 7, 10_000
	chown := func(m *mount, h *Handle, uid uint32) error {
		_, err := m.Setattr(ctxT(m.t), h.Ino(), fs.Setattr{Set: fs.SetUID, UID: uid})
		return err
	}
	for name, free := range map[string]func(*mount, *Handle){
		"unlink":   func(m *mount, _ *Handle) { must.Do(m.Unlink(ctxT(m.t), fs.RootIno, "old")) },
		"truncate": func(m *mount, h *Handle) { must.Get(m.Setattr(ctxT(m.t), h.Ino(), fs.Setattr{Set: fs.SetSize})) },
		"chown":    func(m *mount, h *Handle) { must.Do(chown(m, h, 8)) },
		"chown in a slow flush": func(m *mount, h *Handle) {
			h.mustWrite(m.t, []byte("dirty"), 0)
			must.Do(chown(m, h, 8))
			m.sw.hook("flush.decide.before", func() error { time.Sleep(300 * time.Millisecond); return nil })
			m.writer.StartFlush()
			synctest.Wait()
		},
		"chown behind dirty data": func(m *mount, h *Handle) {
			h.mustWrite(m.t, []byte("dirty"), 0)
			must.Do(chown(m, h, 8))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}})
				w.setQuota(t, "", limited, fs.Limits{Bytes: size * 3 / 2})
				a, b := w.mount(t, Config{}).knows(), w.mount(t, Config{WriteThrough: true}).knows()
				next, old := b.create("next"), a.create("old")
				next.mustWrite(t, make([]byte, size), 0)
				old.mustWrite(t, make([]byte, size), 0)
				must.Do(chown(a, old, limited))
				must.Do(a.Sync(ctxT(t)))
				mustBeErr(t, chown(b, next, limited), fs.ErrQuota)

				free(a, old)
				old.Release()
				if err := chown(b, next, limited); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestQuota_DeletedFileMakesRoomWhileItsLastLockIsBeingReleased(t *testing.T) {
	const limited, size = 7, 10_000
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}})
		w.setQuota(t, "", limited, fs.Limits{Bytes: size * 3 / 2})
		a, b := w.mount(t, Config{}).knows(), w.mount(t, Config{WriteThrough: true}).knows()
		chown := fs.Setattr{Set: fs.SetUID, UID: limited}
		next, old := b.create("next"), a.create("old")
		next.mustWrite(t, make([]byte, size), 0)
		old.mustWrite(t, make([]byte, size), 0)
		must.Get(a.Setattr(ctxT(t), old.Ino(), chown))
		_, elsewhere, _, err := b.Open(ctxT(t), old.Ino(), 0) // so the leader decides about the lock
		must.Succeed(t, err)
		must.Get(old.Lock(ctxT(t), wholeFile(1), false))
		elsewhere.Release()
		a.sw.hook("lock.answer", func() error { time.Sleep(100 * time.Millisecond); return nil })

		old.Release()
		must.Do(a.Unlink(ctxT(t), fs.RootIno, "old"))
		if _, err := b.Setattr(ctxT(t), next.Ino(), chown); err != nil {
			t.Error(err)
		}
	})
}

func TestQuota_ChownWaitsForTheRoomOfADeletedFileBesideASlowMount(t *testing.T) {
	const limited, size = 7, 10_000
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}, ReapDelay: 2 * time.Second})
		w.setQuota(t, "", limited, fs.Limits{Bytes: size * 3 / 2})
		m, slow := w.mount(t, Config{WriteThrough: true}).knows(), w.mount(t, Config{}).knows()
		dir := slow.mkdir(fs.RootIno, "d")
		slow.mkdir(dir, "e")
		chown := fs.Setattr{Set: fs.SetUID, UID: limited}
		next, old := m.create("next"), m.create("old")
		next.mustWrite(t, make([]byte, size), 0)
		old.mustWrite(t, make([]byte, size), 0)
		must.Get(m.Setattr(ctxT(t), old.Ino(), chown))
		old.Release()
		must.Do(slow.Sync(ctxT(t)))
		done := make(chan struct{})
		defer close(done)
		slow.sw.hook("flush.decide.before", func() error { <-done; return nil })
		must.Do(slow.Rmdir(ctxT(t), dir, "e"))

		must.Do(m.Unlink(ctxT(t), fs.RootIno, "old"))
		if _, err := m.Setattr(ctxT(t), next.Ino(), chown); err != nil {
			t.Error(err)
		}
	})
}

func TestQuota_WithoutTheMarginAMoveTakesNoRoomOfAcceptedData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}, Level: state.LevelOverdraft - 1})
		a, b := w.mount(t, Config{}), w.mount(t, Config{})
		dir := a.mkdir(fs.RootIno, "d")
		_, h, err := a.Create(ctxT(t), Caller{}, dir, "small", 0o644, rw)
		b.create("large").mustWrite(t, pattern(1, 95_000), 0)
		must.Succeed(t, err, a.Sync(ctxT(t)), b.Sync(ctxT(t)))
		defer h.Release()
		w.setQuota(t, "/d", 0, fs.Limits{Bytes: 100_000})
		a.knows()
		b.knows()
		h.mustWrite(t, pattern(2, 10_000), 0)
		mustBeErr(t, b.Rename(ctxT(t), fs.RootIno, "large", dir, "large", 0), fs.ErrQuota)
		h.mustFlush(t)
	})
}

func TestMoveOver_FarAboveAQuotaTearsNoReader(t *testing.T) {
	runInFakeTime(t, "open", func(t *testing.T) {
		w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}})
		gateway, reader := w.leased(t, Config{}), w.leased(t, Config{})
		old := reader.createWith("f", pattern(1, 10_000))
		must.Succeed(t, reader.Sync(ctxT(t)))
		w.setQuota(t, "", 0, fs.Limits{Bytes: 100})
		gateway.knows()
		upload := func() error {
			h := must.Get(gateway.TmpfileFor(ctxT(t), Caller{}, fs.RootIno, 0o600, old.Ino()))
			defer h.Release()
			must.Succeed(t, h.Announce(ctxT(t), Upload{Length: 5000, Replaces: gateway.entryOf("f").Attr}))
			h.mustWrite(t, pattern(2, 5000), 0)
			_, err := h.MoveOver(ctxT(t), gateway.entryOf("f"), "temp", Metadata{})
			return err
		}
		mustBeErr(t, upload(), fs.ErrQuota)
		old.mustBe(t, pattern(1, 10_000))
		old.Release()
		time.Sleep(5 * time.Second) // a keepalive reports the close
		must.Succeed(t, upload())
		reader.open("f", 0).mustBe(t, pattern(2, 5000))
	})
}
