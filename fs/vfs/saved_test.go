package vfs

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/savedlog"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// These tests are about work that a mount has saved on its local disk.

// machine is the local disk of one mount after the other.
type machine struct {
	t     *testing.T
	w     *world
	dir   string // for saved work
	other *mount // on another machine
}

func onMachine(t *testing.T, fn func(t *testing.T, m *machine)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Expires: true})
		fn(t, &machine{t, w, t.TempDir(), w.leased(t, Config{})})
	})
}

func (m *machine) mount() *script {
	return newScript(m.w.start(m.t, Config{Mount: fs.Mount{Courteous: true}, RescueDirs: []string{m.dir}, OpTimeout: time.Minute}))
}

// closeInAnOutage ends a mount that has unsynced work.
func (m *mount) closeInAnOutage() {
	m.sw.set("*", fs.ErrUnavailable)
	if err := m.Close(ctxT(m.t)); err == nil {
		m.t.Fatal("the mount has had no unsynced work")
	}
}

// save runs commands on a new mount, which then ends in an outage.
func (m *machine) save(commands string) {
	time.Sleep(time.Minute) // the leases of an earlier mount run out
	s := m.mount()
	s.run(commands)
	s.closeInAnOutage()
}

func (m *mount) deliverInBackground() (stop func()) {
	ctx, cancel := context.WithCancel(m.t.Context())
	var running sync.WaitGroup
	running.Go(func() { m.DeliverSaved(ctx, func() {}) })
	return func() {
		cancel()
		running.Wait()
	}
}

// deliverAll returns when the local disk has no saved work.
func (m *mount) deliverAll() {
	m.t.Helper()
	defer m.deliverInBackground()()
	must.Happen(m.t, 5*time.Minute, "the saved work is gone", func() bool { return len(must.Get(os.ReadDir(m.cfg.RescueDirs[0]))) == 0 })
}

// deliverFor returns what is left after some time.
func (m *mount) deliverFor(d time.Duration) SavedStatus {
	defer m.deliverInBackground()()
	time.Sleep(d)
	return m.SavedStatus()
}

func (m *machine) log() string {
	logs := must.Get(filepath.Glob(filepath.Join(m.dir, "*", savedlog.Name)))
	if len(logs) != 1 {
		m.t.Fatalf("the logs are %q", logs)
	}
	return logs[0]
}

func TestSavedWork_IsDeliveredByTheNextMount(t *testing.T) {
	for _, step := range []string{"", "stage", "commit", "commit.answer"} {
		t.Run("the last flush hangs at "+step, func(t *testing.T) {
			onMachine(t, func(t *testing.T, m *machine) {
				first := m.mount()
				first.run(storedWork + ";" + unsyncedWork)
				if step != "" {
					first.sw.set(step, fs.ErrUnavailable)
					first.writer.StartFlush()
					first.writer.StartCommit()
					time.Sleep(time.Second)
				}
				first.closeInAnOutage()
				next := m.mount()
				next.deliverAll()
				must.Succeed(t, next.Sync(ctxT(t)))
				m.other.mustHold(afterWork())
				next.mustHold(afterWork())
			})
		})
	}
}

func TestSavedWork_OfOnlyNamesIsDelivered(t *testing.T) {
	onMachine(t, func(t *testing.T, m *machine) {
		m.save("a > a; b > b; mkdir d; sync; mv a c; ln b e; rmdir d")
		m.mount().deliverAll()
		m.other.mustHold(map[string]string{"b": "b", "c": "a", "e": "b"})
	})
}

func TestSavedWork_MeetsConflictsAsAMountThatReturns(t *testing.T) {
	for name, c := range conflicts() {
		t.Run(name, func(t *testing.T) {
			onMachine(t, func(t *testing.T, m *machine) {
				m.save(c.stored + "; sync; before > x;" + c.ours + "; after > y")
				time.Sleep(time.Minute) // the leases run out
				newScript(m.other).run(c.theirs + "; sync")
				next := m.mount()
				next.deliverAll()
				if err := next.Sync(ctxT(t)); !errors.As(err, new(*Conflict)) {
					t.Errorf("sync: %v", err)
				}
				c.want["before"], c.want["after"] = "x", "y"
				m.other.mustHold(c.want)
			})
		})
	}
}

func TestSavedWork_IsDeliveredOnceAlthoughOthersUndoIt(t *testing.T) {
	for name, end := range map[string]func(m *machine, stop func()){
		"the mount stops": func(_ *machine, stop func()) { stop() },
		"the mount dies": func(m *machine, stop func()) {
			atDeath := must.Get(os.ReadFile(m.log()))
			stop()
			must.Succeed(m.t, os.WriteFile(m.log(), atDeath, 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			onMachine(t, func(t *testing.T, m *machine) {
				m.save("f > a; sync; mv f g; new > b")
				second := m.mount()
				second.sw.set("deliver.decide.after", fs.ErrUnavailable)
				stop := second.deliverInBackground()
				must.Happen(t, time.Minute, "the commit", func() bool { return second.sw.count("deliver.decide.after") > 0 })
				end(m, stop)
				second.abandon()
				time.Sleep(time.Minute)
				newScript(m.other).run("mv g f; rm new; sync")
				m.mount().deliverAll()
				m.other.mustHold(map[string]string{"f": "a"})
			})
		})
	}
}

func TestSavedWork_OfTwoMountsArrivesInOrder(t *testing.T) {
	onMachine(t, func(t *testing.T, m *machine) {
		m.save("f > 0; sync; f > first")
		m.save("f > second")
		m.mount().deliverAll()
		m.other.mustHold(map[string]string{"f": "first", "f!": "second"})
	})
}

func TestSavedWork_IsDeliveredByOneOfTwoMounts(t *testing.T) {
	onMachine(t, func(t *testing.T, m *machine) {
		m.save(storedWork + ";" + unsyncedWork)
		one, two := m.mount(), m.mount()
		defer one.deliverInBackground()()
		two.deliverAll()
		m.other.mustHold(afterWork())
	})
}

// See TestEndedSession_ChangesNothingBesideALockedFile.
func TestSavedWork_ChangesNothingBesideALockedFile(t *testing.T) {
	onMachine(t, func(t *testing.T, m *machine) {
		s := m.mount()
		s.run("mkdir d; db > old; wal > x; sync")
		s.find("db")
		mustLock(t, s.open("db", rw), rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		s.run("journal > undo; db <> new; rm wal; d/f > unrelated")
		s.closeInAnOutage()
		m.mount().deliverAll()
		mustLock(t, m.other.open("db", rw), rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		m.other.mustHold(map[string]string{"db": "old", "db!": "new", "journal!": "undo", "wal": "x", "d/": "", "d/f": "unrelated"})
	})
}

func TestSavedWork_IsLeftAlone(t *testing.T) {
	for name, change := range map[string]func(m *machine){
		"after dfs rescue apply": func(m *machine) {
			users := must.Get(filepath.Glob(filepath.Join(m.dir, "*", "[0-9]*")))
			must.Succeed(m.t, os.WriteFile(filepath.Join(users[0], AppliedName), nil, 0o600))
		},
		"if other users can change it": func(m *machine) { must.Succeed(m.t, os.Chmod(filepath.Dir(m.log()), 0o777)) },
		"if it is damaged": func(m *machine) {
			content := must.Get(os.ReadFile(m.log()))
			content[len(content)/2] ^= 1
			must.Succeed(m.t, os.WriteFile(m.log(), content, 0o600))
		},
		"if its mount has died before the log was complete": func(m *machine) { must.Succeed(m.t, os.Truncate(m.log(), 50_000)) },
		"by a mount of another cluster": func(m *machine) {
			m.w.wrap = func(meta fs.Meta) fs.Meta {
				line := &replaced{Meta: meta, change: func(s *fs.Session) { s.Cluster = "other" }}
				line.opened.Store(1)
				return line
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			onMachine(t, func(t *testing.T, m *machine) {
				m.save("f > *")
				change(m)
				m.mount().deliverFor(time.Minute)
				m.other.mustHold(nil)
				m.log() // it is still there
			})
		})
	}
}

func TestSavedWork_OfAnOutageOutlivesTheRemovalOfItsFile(t *testing.T) {
	onMachine(t, func(t *testing.T, m *machine) {
		m.save("f > old; tmp > ; sync; tmp >> new; mv tmp f")
		time.Sleep(time.Minute)
		next := m.mount()
		next.sw.set("deliver.decide.before", fs.ErrUnavailable)
		next.deliverFor(time.Second)
		next.sw.set("deliver.decide.before", nil)
		next.run("rm tmp; sync")
		next.deliverAll()
		m.other.mustHold(map[string]string{"f": "new"})
	})
}

func TestSavedWork_IsNeverAppliedToAClusterThatWasReset(t *testing.T) {
	onMachine(t, func(t *testing.T, m *machine) {
		m.save("f > *")
		m.w.wrap = func(meta fs.Meta) fs.Meta { return &replaced{Meta: meta, change: func(s *fs.Session) { s.ID = 1 }} }
		m.mount().deliverFor(time.Minute)
		m.w.wrap = nil
		m.mount().deliverFor(time.Minute)
		m.other.mustHold(nil)
		if len(must.Get(os.ReadDir(m.dir))) != 1 {
			t.Error("the copies are gone")
		}
	})
}

func TestSavedWork_WaitsForTheClusterToReturn(t *testing.T) {
	onMachine(t, func(t *testing.T, m *machine) {
		m.save("f > *")
		next := m.mount()
		next.sw.set("*", fs.ErrUnavailable)
		if left := next.deliverFor(time.Hour); len(left.Waiting) != 1 {
			t.Errorf("the status is %+v", left)
		}
		next.sw.set("*", nil)
		next.deliverAll()
		m.other.mustHold(map[string]string{"f": bulky})
	})
}

func TestSavedWork_ThatKillsEachMountStays(t *testing.T) {
	onMachine(t, func(t *testing.T, m *machine) {
		m.save("f > *")
		for deaths := 0; ; deaths++ {
			next := m.mount()
			next.sw.set("deliver.decide.before", fs.ErrUnavailable)
			stop := next.deliverInBackground()
			time.Sleep(30 * time.Second)
			atDeath, hasTried := must.Get(os.ReadFile(m.log())), next.sw.count("deliver.decide.before") > 0
			status := next.SavedStatus()
			stop()
			next.abandon()
			must.Succeed(t, os.WriteFile(m.log(), atDeath, 0o600))
			if !hasTried && deaths > 1 && len(status.Failed) == 1 {
				return
			}
			if !hasTried || deaths > 8 {
				t.Fatalf("after %d deaths the status is %+v", deaths, status)
			}
		}
	})
}
