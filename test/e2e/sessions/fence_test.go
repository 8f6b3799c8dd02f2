package sessions

import (
	"bytes"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/tier"
)

// prepareFence creates files through b, and makes a and its kernel cache them.
func prepareFence(aa, ba *agent.Agent, a, b *harness.Mount) {
	old := bytes.Repeat([]byte("o"), 8192)
	for _, name := range []string{"data", "size", "gone", "old name"} {
		ba.Do(agent.In(b, agent.Request{Do: "write", Path: name, Data: old}))
	}
	ba.Do(agent.In(b, agent.Request{Do: "mkdir", Path: "list"}))
	ba.Do(agent.In(b, agent.Request{Do: "write", Path: "list/one"}))
	b.Sh(agent.WaitMax, "sync data size gone 'old name' list/one list .") // b has a short session, too
	for _, name := range []string{"data", "size"} {
		aa.Do(agent.In(a, agent.Request{Do: "open", Path: name, To: name}))
	}
	aa.Do(agent.Request{Do: "mmap", Handle: "data", To: "data", Len: 8192})
	aa.Do(agent.Request{Do: "peek", Handle: "data", Len: 8192})
	must.Eventually(aa.T, agent.WaitMax, func() error { return cached(aa, a) })
}

// cached makes a mount look at the files. It returns nil if the kernel could then answer the same
// calls without the mount. The first calls may not get a lease, if b still holds an exclusive one.
func cached(aa *agent.Agent, a *harness.Mount) error {
	for _, c := range agent.Changes() {
		for _, look := range c.Looks {
			aa.Begin(agent.In(a, look)).End()
		}
	}
	a.Signal(syscall.SIGSTOP)
	defer a.Signal(syscall.SIGCONT)
	for _, c := range agent.Changes() {
		if look := c.Looks[0]; look.Do != "list" {
			if _, ok := aa.Begin(agent.In(a, look)).Within(100 * time.Millisecond); !ok {
				return fmt.Errorf("the kernel cannot answer without the mount: %s %s%s", look.Do, look.Path, look.Handle)
			}
		}
	}
	return nil
}

// watcher repeats a call on a mount and records the answers.
type watcher struct {
	looks []agent.Pending
	stop  chan struct{}
	done  sync.WaitGroup
}

// watch starts the call, and starts it again whenever it has been answered, or has not been
// answered for 100 ms, because then the kernel cannot answer it without the mount.
func watch(a *agent.Agent, r agent.Request) *watcher {
	w := &watcher{stop: make(chan struct{})}
	w.done.Go(func() {
		for {
			select {
			case <-w.stop:
				return
			default:
			}
			p := a.Begin(r)
			w.looks = append(w.looks, p)
			if _, ok := p.Within(100 * time.Millisecond); ok {
				time.Sleep(5 * time.Millisecond) // limits the number of recorded answers
			}
		}
	})
	return w
}

// end stops the watcher and returns all answers.
func (w *watcher) end() []agent.Answer {
	close(w.stop)
	w.done.Wait()
	var all []agent.Answer
	for _, p := range w.looks {
		all = append(all, p.End())
	}
	return all
}

func TestStoppedMount_ShowsNothingStaleOnceOthersChangeIt(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--session-timeout", rig.ShortSession.String())
	a, b := c.Mount(rig.LongFlush), c.Mount()
	changeBehind(t, a, b, func() { a.Signal(syscall.SIGSTOP) }, func() { a.Signal(syscall.SIGCONT) })
}

func TestMountCutOff_ShowsNothingStaleOnceOthersChangeIt(t *testing.T) {
	harness.Parallel(t)
	c, fabric := harness.StartNetnsCluster(t, 3, "--session-timeout", rig.ShortSession.String())
	a, b := c.MountAt("lonely", rig.LongFlush), c.Mount()
	changeBehind(t, a, b, func() { fabric.CutHost("lonely") }, func() { fabric.HealHost("lonely") })
}

// changeBehind makes changes through b to files that a and its kernel have cached, while a cannot
// release its leases. When a call on b has returned, no new call on a may show the old state.
func changeBehind(t *testing.T, a, b *harness.Mount, leave, back func()) {
	t.Helper()
	aa, ba := agent.Start(t), agent.Start(t)
	prepareFence(aa, ba, a, b)

	leave()
	left := time.Now()
	all := agent.Changes()
	watchers := make([][]*watcher, len(all))
	made := make([]agent.Pending, len(all))
	for i, c := range all {
		for _, look := range c.Looks {
			watchers[i] = append(watchers[i], watch(aa, agent.In(a, look)))
		}
		made[i] = ba.Begin(agent.In(b, c.Make))
	}
	for i, c := range all {
		made[i].OK()
		took := made[i].End().EndTime().Sub(left)
		t.Logf("%s: the change took %s", c.Name, took.Round(time.Millisecond))
		if took > 5*rig.ShortSession {
			t.Errorf("%s: the change took %s after the other mount was stopped", c.Name, took)
		}
	}
	// All changes have returned. From now on, the kernel's own answers must be right, and so must
	// those of the mount when it continues.
	last := make([]agent.Pending, 0, 2*len(all))
	for _, c := range all {
		for _, look := range c.Looks {
			last = append(last, aa.Begin(agent.In(a, look)))
		}
	}
	last[0].Within(300 * time.Millisecond)
	back()
	for i, c := range all {
		for k, w := range watchers[i] {
			looks := append(w.end(), last[0].End())
			last = last[1:]
			t.Logf("%s: %s: %s", c.Name, c.Looks[k].Do, judge(t, c, looks, made[i].End().EndTime()))
		}
	}
	if got := aa.Do(agent.Request{Do: "peek", Handle: "data", Len: 1}); got != "n" {
		t.Errorf("the mapping contains %q after the mount has opened a new session", got)
	}
	// The mount works again.
	aa.Do(agent.In(a, agent.Request{Do: "write", Path: "again", Data: []byte("again")}))
	if got := ba.Do(agent.In(b, agent.Request{Do: "read", Path: "again"})); got != "again" {
		t.Errorf("got %q", got)
	}
	if got, want := aa.Do(agent.In(a, agent.Request{Do: "list", Path: "list"})),
		ba.Do(agent.In(b, agent.Request{Do: "list", Path: "list"})); got != want {
		t.Errorf("the mounts list %q and %q", got, want)
	}
}

// judge fails the test for each call that began after the change but has returned the old state. It
// returns a summary for the log.
func judge(t *testing.T, c agent.Change, looks []agent.Answer, changed time.Time) string {
	t.Helper()
	stale := 0
	for _, got := range looks {
		if !c.Stale(got) {
			continue
		}
		stale++
		if late := time.Unix(0, got.Began).Sub(changed); late > 0 {
			t.Errorf("%s: a call that began %s after the change has returned the old state", c.Name, late)
		}
	}
	return fmt.Sprintf("%d calls, %d of which returned the old state", len(looks), stale)
}

func TestStoppedMount_ReportsAConflictOnce(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--session-timeout", rig.ShortSession.String(), "--garbage-grace", "1s", "--sweep-interval", "1s")
	a, b := c.Mount(rig.LongFlush), c.Mount()
	aa, ba := agent.Start(t), agent.Start(t)
	synced, dirty := []byte("synced"), []byte("unsynced")
	for _, name := range []string{"lost", "kept"} {
		ba.Do(agent.In(b, agent.Request{Do: "write", Path: name, Data: synced}))
	}
	b.Sh(agent.WaitMax, "sync lost kept")
	open := func(name, handle string) {
		aa.Do(agent.In(a, agent.Request{Do: "open", Path: name, To: handle, Flags: unix.O_RDWR}))
	}
	open("lost", "fsyncs")
	open("lost", "closes")
	open("kept", "kept")
	aa.Do(agent.Request{Do: "pwrite", Handle: "kept", Data: []byte("SYNCED")})
	aa.Do(agent.Request{Do: "fsync", Handle: "kept"})
	aa.Do(agent.Request{Do: "pwrite", Handle: "fsyncs", Data: dirty})

	a.Signal(syscall.SIGSTOP)
	if got := ba.Do(agent.In(b, agent.Request{Do: "read", Path: "lost"})); got != string(synced) {
		t.Errorf("the other mount reads %q", got)
	}
	ba.Do(agent.In(b, agent.Request{Do: "write", Path: "lost", Data: []byte("other")}))
	a.Signal(syscall.SIGCONT)

	for _, step := range []struct {
		r    agent.Request
		want syscall.Errno
	}{
		{agent.Request{Do: "fsync", Handle: "fsyncs"}, unix.EIO},
		{agent.Request{Do: "fsync", Handle: "fsyncs"}, 0},
		{agent.Request{Do: "close", Handle: "fsyncs"}, 0},
		{agent.Request{Do: "close", Handle: "closes"}, unix.EIO},
		{agent.Request{Do: "fsync", Handle: "kept"}, 0},
		{agent.Request{Do: "close", Handle: "kept"}, 0},
	} {
		if got := aa.Begin(step.r).End(); got.Errno != step.want {
			t.Errorf("%s of %q: %s, want errno %d", step.r.Do, step.r.Handle, got.Err, step.want)
		}
	}
	for m, ag := range map[*harness.Mount]*agent.Agent{a: aa, b: ba} {
		if got := ag.Do(agent.In(m, agent.Request{Do: "read", Path: "lost"})); got != "other" {
			t.Errorf("%s reads %q", m.Dir, got)
		}
		if got := ag.Do(agent.In(m, agent.Request{Do: "read", Path: "kept"})); got != "SYNCED" {
			t.Errorf("%s reads %q, want the synced content", m.Dir, got)
		}
	}
	b.Sh(agent.WaitMax, `test "$(cat lost.conflict-*)" = unsynced`)
	open("lost", "again")
	if got := aa.Begin(agent.Request{Do: "fsync", Handle: "again"}).End(); got.Errno != unix.EIO {
		t.Errorf("the first fsync of a later descriptor: %q, want EIO", got.Err)
	}
	aa.Do(agent.Request{Do: "pwrite", Handle: "again", Data: []byte("AGAIN")})
	aa.Do(agent.Request{Do: "fsync", Handle: "again"})
	aa.Do(agent.Request{Do: "close", Handle: "again"})
	if got := ba.Do(agent.In(b, agent.Request{Do: "read", Path: "lost"})); got != "AGAIN" {
		t.Errorf("the other mount reads %q, want the content written after the loss", got)
	}
	c.WaitSettled(time.Minute)
}

// A mount is stopped in the middle of a flush, and continues after its session has ended. Neither
// the storage nodes nor the leader may accept anything from the old session.
func TestMountStoppedInAFlush_ChangesNothingWhenItGoesOn(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--session-timeout", rig.ShortSession.String(), "--garbage-grace", "1s", "--sweep-interval", "1s")
	b := c.Mount()
	var subtests sync.WaitGroup // with t.Parallel, the cluster would idle until all other tests have begun
	for _, step := range []string{"flush.prepare.before", "replica.stage.before", "flush.prepare.after", "flush.decide.before"} {
		a := c.MountWith([]string{"DFS_FAILPOINTS=" + step + "=stop@1"}, rig.LongFlush)
		test := func(t *testing.T) {
			name := step
			ba := agent.Start(t)
			old, late, now := bytes.Repeat([]byte("o"), 100_000), bytes.Repeat([]byte("l"), 100_000),
				bytes.Repeat([]byte("n"), 100_000)
			ba.Do(agent.In(b, agent.Request{Do: "write", Path: name, Data: old}))
			harness.Shell(t, agent.WaitMax, b.Dir, "sync "+name)
			aa := agent.Start(t)
			aa.Do(agent.In(a, agent.Request{Do: "open", Path: name, To: "f", Flags: unix.O_RDWR}))
			aa.Do(agent.Request{Do: "pwrite", Handle: "f", Data: late})
			sync := aa.Begin(agent.Request{Do: "fsync", Handle: "f"})
			if got := ba.Do(agent.In(b, agent.Request{Do: "read", Path: name})); got != string(old) {
				t.Errorf("the other mount reads %.10q…", got)
			}
			ba.Do(agent.In(b, agent.Request{Do: "write", Path: name, Data: now}))
			if _, ok := sync.Within(0); ok {
				t.Error("fsync has returned, so the step was never reached")
			}
			a.Signal(syscall.SIGCONT)
			if got := sync.End(); got.Errno != unix.EIO {
				t.Errorf("fsync of the lost data: %q, want EIO", got.Err)
			}
			for m, ag := range map[*harness.Mount]*agent.Agent{a: aa, b: ba} {
				if got := ag.Do(agent.In(m, agent.Request{Do: "read", Path: name})); got != string(now) {
					t.Errorf("%s reads %.10q…", m.Dir, got)
				}
			}
			aa.Do(agent.Request{Do: "pwrite", Handle: "f", Data: late})
			aa.Do(agent.Request{Do: "fsync", Handle: "f"})
			aa.Do(agent.Request{Do: "close", Handle: "f"})
			if got := ba.Do(agent.In(b, agent.Request{Do: "read", Path: name})); got != string(late) {
				t.Errorf("the other mount reads %.10q…, want the content synced in the new session", got)
			}
		}
		subtests.Go(func() { t.Run(step, test) })
	}
	subtests.Wait()
	c.WaitSettled(time.Minute)
}

// A mount that was killed delays others until its session ends, and not longer.
func TestMountKilled_HoldsUpOthersForItsSession(t *testing.T) {
	tier.Timing.Test(t)
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--session-timeout", rig.ShortSession.String())
	a, b := agent.NewSide(t, c, rig.LongFlush), agent.NewSide(t, c)
	a.Sh(time.Minute, "mkdir dir; sync dir")
	a.Does(agent.Request{Do: "write", Path: "dir/f", Data: []byte("never flushed")})
	a.Kill()
	killed := time.Now()
	wrote := b.Begin(agent.In(b.Mount, agent.Request{Do: "write", Path: "dir/f", Data: []byte("other")}))
	wrote.OK()
	took := wrote.End().EndTime().Sub(killed)
	t.Logf("the change took %s", took.Round(time.Millisecond))
	if took > 5*rig.ShortSession {
		t.Errorf("the change took %s after the other mount was killed", took)
	}
	if got := b.Does(agent.Request{Do: "read", Path: "dir/f"}); got != "other" {
		t.Errorf("got %q", got)
	}
}

// The leader that granted the leases is disconnected. The next leader must revoke them, so that the
// mount's unsynced data is not lost.
func TestLeaderCutOff_TheNextOneHasLeasesGivenBack(t *testing.T) {
	harness.Parallel(t)
	c, fabric := harness.StartNetnsCluster(t, 3)
	a, b := agent.NewSide(t, c, rig.LongFlush), agent.NewSide(t, c)
	a.Does(agent.Request{Do: "mkdir", Path: "dir"})
	a.Opened("dir/f", unix.O_RDWR|unix.O_CREAT)
	a.Do(agent.Request{Do: "fsync", Handle: "dir/f"})
	a.Do(agent.Request{Do: "pwrite", Handle: "dir/f", Data: []byte("unsynced")})
	lost := c.Leader()
	fabric.Cut(lost)
	began := time.Now()
	if got := b.Does(agent.Request{Do: "read", Path: "dir/f"}); got != "unsynced" {
		t.Errorf("the other mount reads %q", got)
	}
	t.Logf("the read took %s", time.Since(began).Round(time.Millisecond))
	b.Does(agent.Request{Do: "write", Path: "dir/f", Data: []byte("other")})
	if got := a.Do(agent.Request{Do: "pread", Handle: "dir/f", Len: 100}); got != "other" {
		t.Errorf("the first mount reads %q, want the new content", got)
	}
	a.Do(agent.Request{Do: "fsync", Handle: "dir/f"})
	for _, s := range []agent.Side{a, b} {
		if s.Logged("fenced") {
			t.Errorf("the mount %s has lost its session", s.Dir)
		}
	}
	fabric.Heal(lost)
	c.WaitFormed(3)
}
