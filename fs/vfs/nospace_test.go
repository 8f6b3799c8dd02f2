package vfs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/mapped"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// cramped is a connection to a leader that may refuse transactions which take space.
type cramped struct {
	fs.Meta
	refusal   atomic.Uint32 // an fs.Code
	freeBytes atomic.Uint64 // what df shows
}

func (c *cramped) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	for _, op := range tx.Ops {
		if code := fs.Code(c.refusal.Load()); code != fs.CodeOK && op.Effects().Adds != fs.AddsNothing {
			return &fs.TxResult{Err: code, Failed: len(tx.Ops)}, nil
		}
	}
	return c.Meta.Commit(ctx, tx)
}

func (c *cramped) Statfs(context.Context, fs.Ino) (fs.Statfs, error) {
	return fs.Statfs{FreeBytes: c.freeBytes.Load()}, nil
}

// crampedMount has written "f" and not flushed it. It also has the synced file "old".
type crampedMount struct {
	*mount
	line  *cramped
	other *mount
	f     *Handle
	data  []byte
}

func newCrampedMount(t *testing.T, cfg Config) *crampedMount {
	w := newWorld(t, memleader.Config{})
	m := &crampedMount{line: &cramped{}, other: w.mount(t, Config{OpTimeout: 30 * time.Second}), data: pattern(1, 70_000)}
	w.wrap = func(meta fs.Meta) fs.Meta { m.line.Meta = meta; return m.line }
	cfg.OpTimeout, cfg.RescueDirs = 30*time.Second, []string{t.TempDir()}
	m.mount = w.start(t, cfg)
	m.awaitLeases()
	m.SetPaths(func(ino fs.Ino) string { return fmt.Sprint(ino) })
	m.create("old").Release()
	m.f = m.createKnown("f")
	m.f.mustWrite(t, m.data, 0)
	return m
}

// refuse makes a step fail with a code. The step "result" is the leader's decision.
func (m *crampedMount) refuse(step string, code fs.Code) {
	if step == "result" {
		m.line.refusal.Store(uint32(code))
	} else {
		m.sw.set(step, fs.FromCode(code))
	}
}

func TestPassingFault_DropsNothingAlthoughAnotherMountWaits(t *testing.T) {
	for step, codes := range map[string][]fs.Code{
		"stage":  {fs.CodeNoSpace, fs.CodeUnavailable, fs.CodeCorrupt},
		"commit": {fs.CodeNoSpace, fs.CodeCorrupt, fs.CodeRemoved},
		"result": {fs.CodeNoSpace, fs.CodeAborted, fs.CodeConflict, fs.CodeUnavailable},
	} {
		for _, code := range codes {
			runInFakeTime(t, fmt.Sprint(step, " ", code), func(t *testing.T) {
				m := newCrampedMount(t, Config{})
				m.line.freeBytes.Store(1 << 30) // garbage
				m.refuse(step, code)
				time.AfterFunc(25*time.Second, func() { m.refuse(step, fs.CodeOK) })
				m.other.open("f", rw).mustBe(t, m.data)
				must.Do(m.Sync(ctxT(t)))
			})
		}
	}
}

func TestFullCluster_FailsCallsAndKeepsTheData(t *testing.T) {
	for _, step := range []string{"stage", "result"} {
		runInFakeTime(t, step, func(t *testing.T) {
			m := newCrampedMount(t, Config{Hard: true, DirtyMax: 100_000})
			m.refuse(step, fs.CodeNoSpace)
			mustBeErr(t, m.f.Fsync(ctxT(t), false), fs.ErrNoSpace)
			mustBeErr(t, errorOf(m.f.Write(ctxT(t), pattern(2, 70_000), 0)), fs.ErrNoSpace)
			must.Do(m.Unlink(ctxT(t), fs.RootIno, "old"))
			mustBeErr(t, m.Sync(ctxT(t)), fs.ErrNoSpace)
			mustBeErr(t, errorOf(m.other.Lookup(ctxT(t), fs.RootIno, "old")), fs.ErrNotExist)
			m.refuse(step, fs.CodeOK)
			must.Do(m.Sync(ctxT(t)))
			m.other.open("f", rw).mustBe(t, m.data)
		})
	}
}

func TestFullCluster_KeepsTheJournalForCallsThatFreeNothing(t *testing.T) {
	runInFakeTime(t, "result", func(t *testing.T) {
		m := newCrampedMount(t, Config{})
		grown := m.create("grown")
		must.Get(m.Setattr(ctxT(t), grown.Ino(), fs.Setattr{Set: fs.SetSize, Size: 100}))
		m.refuse("result", fs.CodeNoSpace)
		mustBeErr(t, m.Sync(ctxT(t)), fs.ErrNoSpace)
		must.Get(m.Statfs(ctxT(t), fs.RootIno))
		mustBeErr(t, errorOf(m.Setattr(ctxT(t), m.f.Ino(), fs.Setattr{Set: fs.SetSize, Size: 1 << 20})), fs.ErrNoSpace)

		m.refuse("result", fs.CodeUnavailable) // so the truncation has left before the next refusal
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		mustBeErr(t, errorOf(m.Setattr(ctx, m.f.Ino(), fs.Setattr{Set: fs.SetSize})), fs.ErrUnavailable)
		m.refuse("result", fs.CodeNoSpace)
		mustBeErr(t, m.Sync(ctxT(t)), fs.ErrNoSpace)
		m.refuse("result", fs.CodeOK)
		must.Do(m.Sync(ctxT(t)))
	})
}

func TestFullCluster_SavesAndDropsDataThatBlocksARemoval(t *testing.T) {
	for name, remove := range map[string]func(context.Context, *crampedMount) error{
		"by another mount": func(ctx context.Context, m *crampedMount) error { return m.other.Unlink(ctx, fs.RootIno, "f") },
		"truncation": func(ctx context.Context, m *crampedMount) error {
			return errorOf(m.Setattr(ctx, m.f.Ino(), fs.Setattr{Set: fs.SetSize}))
		},
		"behind a rename": func(ctx context.Context, m *crampedMount) error {
			defer m.writer.StartCommit()
			return errors.Join(m.Rename(ctx, fs.RootIno, "f", fs.RootIno, "g", 0), m.Unlink(ctx, fs.RootIno, "old"))
		},
	} {
		for _, step := range []string{"stage", "result"} {
			runInFakeTime(t, name+" "+step, func(t *testing.T) {
				m := newCrampedMount(t, Config{})
				session := m.Session()
				m.refuse(step, fs.CodeNoSpace)
				mustBeErr(t, m.f.Fsync(ctxT(t), false), fs.ErrNoSpace)
				must.Do(remove(ctxT(t), m))
				must.Happen(t, time.Minute, "the file is saved", func() bool { r := m.Rescues(); return len(r) == 1 && r[0].Done })
				wantSaved(t, m.Rescues()[0], "files", m.f, m.data)
				mustBeErr(t, m.Sync(ctxT(t)), fs.ErrNoSpace)
				must.Do(m.Sync(ctxT(t)))
				if m.Session() != session {
					t.Error("the session has ended")
				}
			})
		}
	}
}

func TestFullCluster_DropsOnlyTheDeletedFileOfAFlush(t *testing.T) {
	runInFakeTime(t, "stage", func(t *testing.T) {
		m := newCrampedMount(t, Config{})
		old := m.open("old", rw)
		old.mustWrite(t, m.data, 0)
		old.Release()
		m.refuse("stage", fs.CodeNoSpace)
		mustBeErr(t, m.Sync(ctxT(t)), fs.ErrNoSpace)
		must.Do(m.Unlink(ctxT(t), fs.RootIno, "old"))
		must.Happen(t, time.Minute, "the file is not pinned", func() bool { return !m.client.Pins.IsHeld(old.Ino()) })
		m.refuse("stage", fs.CodeOK)
		m.other.open("f", rw).mustBe(t, m.data)
	})
}

func TestFsync_IsNotFailedByARefusalThatWasInFlightWhenItBegan(t *testing.T) {
	runInFakeTime(t, "stage", func(t *testing.T) {
		m, refused := newCrampedMount(t, Config{Hard: true}), make(chan struct{})
		m.refuse("stage", fs.CodeNoSpace)
		mustBeErr(t, m.f.Fsync(ctxT(t), false), fs.ErrNoSpace)
		var isFreed atomic.Bool
		m.sw.hook("stage", func() error {
			if isFreed.Swap(true) {
				return nil
			}
			time.Sleep(time.Millisecond)
			close(refused)
			time.Sleep(time.Millisecond)
			return fs.ErrNoSpace
		})
		m.refuse("stage", fs.CodeOK)
		<-refused
		must.Succeed(t, m.f.Fsync(ctxT(t), false))
	})
}

func TestWriteBeyondAQuota_ArrivesOnceThereIsRoom(t *testing.T) {
	type tree = map[string]string
	data := string(pattern(1, 70_000))
	for name, c := range map[string]struct {
		ours, theirs string // meanwhile
		want         tree
	}{
		"under its name":               {"", "", tree{"f": data}},
		"beside the name that it had":  {"mv f g", "", tree{"g": "", "f!": data}},
		"not after a removal":          {"rm f", "", tree{}},
		"although mv has removed it":   {"cat f; rm f", "", tree{"f!": data}},
		"although others remove it":    {"", "rm f", tree{"f!": data}},
		"beside a later version":       {"f > later", "", tree{"f": "later", "f!": data}},
		"beside the version of others": {"", "f > theirs", tree{"f": "theirs", "f!": data}},
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			m := newCrampedMount(t, Config{Mount: fs.Mount{Courteous: true}})
			s := newScript(m.mount)
			s.run("sync; rm old; f > ; sync")
			s.find("f")
			m.f.mustWrite(t, m.data, 0)
			m.refuse("result", fs.CodeQuota)
			mustBeErr(t, m.f.Fsync(ctxT(t), false), fs.ErrQuota)
			m.f.Release()
			must.Happen(t, time.Minute, "the file is saved", func() bool { r := m.Rescues(); return len(r) == 1 && r[0].Done })
			wantSaved(t, m.Rescues()[0], "files", m.f, m.data)
			stop := m.deliverInBackground()
			must.Happen(t, time.Minute, "the status tells", func() bool { return len(m.SavedStatus().Failed) == 1 })
			stop()

			m.refuse("result", fs.CodeOK)
			s.run(c.ours)
			_ = m.Sync(ctxT(t)) // it reports the loss
			newScript(m.other).run(c.theirs + "; sync")
			m.deliverAll()
			m.other.mustHold(c.want)
		})
	}
}

func TestFullCluster_KeepsTheDataIfTheLocalDiskCannotTakeIt(t *testing.T) {
	for _, code := range []fs.Code{fs.CodeNoSpace, fs.CodeQuota} {
		for _, isLate := range []bool{false, true} {
			runInFakeTime(t, fmt.Sprint(code, isLate), func(t *testing.T) {
				m := newCrampedMount(t, Config{Hard: true, Mount: fs.Mount{Courteous: true}})
				m.breakLocalDisk()
				m.refuse("result", code)
				if isLate {
					must.Succeed(t, m.line.CloseSession(ctxT(t), m.client.Session().Session))
				}
				time.AfterFunc(90*time.Second, func() { m.refuse("result", fs.CodeOK) })
				for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); time.Sleep(time.Second) {
					_, _ = m.other.Lookup(t.Context(), fs.RootIno, "f") // it may time out
				}
				must.Succeed(t, m.Sync(ctxT(t)))
				m.other.open("f", rw).mustBe(t, m.data)
			})
		}
	}
}

func TestWriteBeyondAQuota_ThatCannotBeSavedFailsFsyncUntilItsFileIsRemoved(t *testing.T) {
	runInFakeTime(t, "", func(t *testing.T) {
		m := newCrampedMount(t, Config{Hard: true})
		m.breakLocalDisk()
		m.refuse("result", fs.CodeQuota)
		mustBeErr(t, m.f.Fsync(ctxT(t), false), fs.ErrNoSpace)
		m.f.Release()
		must.Do(m.Unlink(ctxT(t), fs.RootIno, "f"))
		must.Happen(t, time.Minute, "the file is not pinned", func() bool { return !m.client.Pins.IsHeld(m.f.Ino()) })
	})
}

// breakLocalDisk puts a file in the place of the rescue directory.
func (m *crampedMount) breakLocalDisk() {
	dir := m.cfg.RescueDirs[0]
	must.Succeed(m.t, os.Remove(dir), os.WriteFile(dir, nil, 0o600))
}

func TestStoresBeyondAQuota_ArriveOnceThereIsRoom(t *testing.T) {
	runInFakeTime(t, "", func(t *testing.T) {
		m := newCrampedMount(t, Config{Mount: fs.Mount{Courteous: true}})
		m.f.mustFlush(t)
		m.refuse("result", fs.CodeQuota)
		page := pattern(7, mapped.PageSize)
		must.Get(m.f.WritePages(ctxT(t), page, 0))
		mustBeErr(t, m.f.Fsync(ctxT(t), false), fs.ErrQuota)
		m.refuse("result", fs.CodeOK)
		must.Happen(t, time.Minute, "the stores are saved", func() bool { r := m.Rescues(); return len(r) == 1 && r[0].Done })
		m.deliverAll()
		m.other.open("f", rw).mustBe(t, append(page, m.data[len(page):]...))
	})
}

// Removals need no room, so they could overtake the changes that they build on.
func TestNamesBeyondAQuota_ArriveInTheirOrder(t *testing.T) {
	for commands, name := range map[string]string{"ln a b; rm a": "b", "x > 1; rm x": "a", "mkdir d; rmdir d": "a"} {
		runInFakeTime(t, commands, func(t *testing.T) {
			m := newCrampedMount(t, Config{Mount: fs.Mount{Courteous: true}})
			newScript(m.mount).run("sync; rm old; rm f; a > precious; sync;" + commands)
			m.refuse("result", fs.CodeQuota)
			mustBeErr(t, m.Sync(ctxT(t)), fs.ErrQuota)
			m.deliverFor(10 * time.Second)
			m.refuse("result", fs.CodeOK)
			m.deliverAll()
			m.other.mustHold(map[string]string{name: "precious"})
		})
	}
}
