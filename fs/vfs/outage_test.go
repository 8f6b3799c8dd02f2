package vfs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
)

const hardTimeout = time.Second // the OpTimeout of these tests

// waitingCalls prepares files, and returns calls on m that each need the cluster, by name. Those
// that begin with "blob" need storage nodes, too.
func waitingCalls(t *testing.T, w *world, m *mount) map[string]func(context.Context) error {
	content, other := pattern(1, 200<<10), w.mount(t, Config{Boottime: uptime})
	for _, name := range []string{"read", "reader", "fsync", "append", "lock", "unlock", "downgrade", "truncate", "unlink"} {
		h := other.create(name)
		h.mustWrite(t, content, 0)
		h.mustFlush(t)
		h.Release()
	}
	open := func(name string) *Handle { return m.open(name, rw) }
	read, fsync, appended, lock, unlock, downgrade := open("read"), open("fsync"), open("append"), open("lock"), open("unlock"), open("downgrade")
	truncated := open("truncate").Ino()
	reader, err := m.OpenReader(ctxT(t), open("reader").Ino())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(reader.Release)
	for _, h := range []*Handle{unlock, downgrade} {
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
	}
	for _, h := range []*Handle{fsync, unlock, downgrade} {
		h.mustWrite(t, content, 1)
	}
	reads := func(read func(context.Context, []byte, uint64) (int, error)) func(context.Context) error {
		return func(ctx context.Context) error {
			p := make([]byte, len(content))
			_, err := read(ctx, p, 0)
			if err == nil && !bytes.Equal(p, content) {
				return errors.New(diff(p, content))
			}
			return err
		}
	}
	return map[string]func(context.Context) error{
		"blob read":   reads(read.Read),
		"blob reader": reads(reader.Read),
		"blob fsync":  func(ctx context.Context) error { return fsync.Fsync(ctx, false) },
		"blob unlock": func(ctx context.Context) error { return unlock.CloseLocks(ctx, 1) },
		"blob downgrade": func(ctx context.Context) error {
			return errorOf(downgrade.Lock(ctx, rangeLock(1, fs.LockRead, 0, 9), false))
		},
		"write": func(ctx context.Context) error { return errorOf(appended.Write(ctx, []byte("x"), 0)) },
		"lock": func(ctx context.Context) error {
			return errorOf(lock.Lock(ctx, rangeLock(2, fs.LockWrite, 0, 9), true))
		},
		"truncate": func(ctx context.Context) error {
			return errorOf(m.Setattr(ctx, truncated, fs.Setattr{Set: fs.SetSize}))
		},
		"mkdir":  func(ctx context.Context) error { return errorOf(m.Mkdir(ctx, Caller{}, fs.RootIno, "d", 0o755)) },
		"unlink": func(ctx context.Context) error { return m.Unlink(ctx, fs.RootIno, "unlink") },
		"lookup": func(ctx context.Context) error { return errorOf(m.Lookup(ctx, fs.RootIno, "read")) },
		"statfs": func(ctx context.Context) error { return errorOf(m.Statfs(ctx, fs.RootIno)) },
	}
}

func errorOf[T any](_ T, err error) error { return err }

// startCalls runs calls in the background. results returns those that have ended.
func startCalls(ctx context.Context, calls map[string]func(context.Context) error) (results func() map[string]error) {
	ended := make(chan func(map[string]error), len(calls))
	for name, call := range calls {
		go func() {
			err := call(ctx)
			ended <- func(all map[string]error) { all[name] = err }
		}()
	}
	all := map[string]error{}
	return func() map[string]error {
		for synctest.Wait(); len(ended) > 0; {
			(<-ended)(all)
		}
		return all
	}
}

// outageLog counts lines of a log.
type outageLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *outageLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *outageLog) counts() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return fmt.Sprint(strings.Count(l.text.String(), "not responding, still trying"), strings.Count(l.text.String(), "cluster OK"))
}

// cutOff makes the cluster unreachable, and waits until the mount's leases have expired.
func (m *mount) cutOff() {
	m.sw.set("*", fs.ErrUnavailable)
	time.Sleep(15 * time.Second)
}

func TestHardMount_WaitsForTheLeaderAndThenForStorageNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, log := newWorld(t, memleader.Config{}), &outageLog{}
		m := w.leased(t, Config{Boottime: uptime, Hard: true, OpTimeout: hardTimeout,
			Logger: slog.New(slog.NewTextHandler(log, nil))})
		calls := waitingCalls(t, w, m)
		m.cutOff()
		results := startCalls(t.Context(), calls)
		time.Sleep(100 * hardTimeout)
		if _, waits := m.Outage(); len(results()) > 0 || !waits {
			t.Fatalf("without a cluster: outage %v, results %v", waits, results())
		}

		m.sw.set("stage", fs.ErrUnavailable)
		m.sw.set("get", fs.ErrUnavailable)
		if err := w.meta.Failover(); err != nil {
			t.Fatal(err)
		}
		m.sw.set("*", nil)
		time.Sleep(100 * hardTimeout)
		for name := range calls {
			if err, ended := results()[name]; err != nil || ended == strings.HasPrefix(name, "blob") {
				t.Errorf("without storage nodes: %s: ended %v, %v", name, ended, err)
			}
		}
		if _, waits := m.Outage(); !waits || log.counts() != "1 0" {
			t.Errorf("without storage nodes: outage %v, lines %s", waits, log.counts())
		}

		m.sw.set("stage", nil)
		m.sw.set("get", nil)
		time.Sleep(5 * time.Second)
		for name := range calls {
			if err, ended := results()[name]; err != nil || !ended {
				t.Errorf("%s: ended %v, %v", name, ended, err)
			}
		}
		if _, waits := m.Outage(); waits || log.counts() != "1 1" {
			t.Errorf("outage %v, lines %s", waits, log.counts())
		}
		w.mount(t, Config{}).open("fsync", rw).mustBe(t, append(pattern(1, 1), pattern(1, 200<<10)...))
	})
}

func TestHardMount_CallsEndWithTheirContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{Boottime: uptime, Hard: true, OpTimeout: hardTimeout})
		calls := waitingCalls(t, w, m)
		m.cutOff()
		ctx, kill := context.WithCancel(t.Context())
		results := startCalls(ctx, calls)
		time.Sleep(20 * hardTimeout)
		kill()
		time.Sleep(3 * time.Second) // for an abort
		for name := range calls {
			if err := results()[name]; !errors.Is(err, context.Canceled) {
				t.Errorf("%s: %v", name, err)
			}
		}
		began := time.Now()
		if err := m.CommitOrGiveUp(t.Context()); err == nil || time.Since(began) > 2*hardTimeout {
			t.Errorf("CommitOrGiveUp after %v: %v", time.Since(began), err)
		}
		m.sw.set("*", nil)
	})
}

// The leader ends the session of a mount that neither releases a lease nor reports progress.
func TestMount_AsksForTimeWhileItCannotFlushForAnotherMount(t *testing.T) {
	for _, hard := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			m, other := w.leased(t, Config{Boottime: uptime, Hard: hard}), w.mount(t, Config{Boottime: uptime})
			h := m.createKnown("f")
			m.sw.set("stage", fs.ErrUnavailable)
			h.mustWrite(t, pattern(1, 200<<10), 0)
			results := startCalls(t.Context(), map[string]func(context.Context) error{
				"stat": func(ctx context.Context) error { return errorOf(other.Getattr(ctx, h.Ino())) }})
			time.Sleep(time.Second)
			before := m.writer.Progress()
			time.Sleep(2 * time.Second)
			if m.writer.Progress() <= before {
				t.Errorf("hard %v: the progress does not grow", hard)
			}
			m.sw.set("stage", nil)
			time.Sleep(time.Second)
			if err, ended := results()["stat"]; err != nil || !ended {
				t.Errorf("ended %v, %v", ended, err)
			}
		})
	}
}

func TestHardMount_StillReturnsRealErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{Boottime: uptime, Hard: true})
		h, p := m.create("f"), pattern(1, 200<<10)
		h.mustWrite(t, p, 0)
		h.mustFlush(t)
		for real, want := range map[error]error{fs.ErrCorrupt: fs.ErrCorrupt, fs.ErrNotExist: fs.ErrCorrupt, fs.ErrAccess: fs.ErrAccess} {
			m.sw.set("get", real)
			mustBeErr(t, errorOf(h.Read(ctxT(t), p, 0)), want)
		}
		m.sw.set("stage", errFinal)
		h.mustWrite(t, p, 0)
		mustBeErr(t, h.Fsync(ctxT(t), false), errFinal)

		m.sw.set("stage", fs.ErrUnavailable)
		h.mustWrite(t, p, 0)
		time.AfterFunc(20*time.Second, func() { expire(t, w, m) })
		mustBeErr(t, h.Fsync(ctxT(t), false), fs.ErrFenced)
	})
}
