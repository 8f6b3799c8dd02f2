package mounts

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// A takeover is the replacement of a mount's worker process, by an upgrade or after a crash.

// endlessSession is a flag for nodes. A call that waits for a session to expire then hangs, so tests
// find such a wait without measuring time.
const endlessSession = "--session-timeout=1h"

// scene is a directory that two mounts use. The worker of mount a gets replaced.
type scene struct {
	t       *testing.T
	cluster *harness.Cluster
	a, b    place
	replays bool // mount a has the flag --inotify
}

// place is a directory in a mount, with a process that uses it. Paths and the names of handles are
// relative to the directory.
type place struct {
	agent.Side
	dir string
}

// newScene mounts a cluster twice. env and flags are for mount a.
func newScene(t *testing.T, c *harness.Cluster, env []string, flags ...string) *scene {
	t.Helper()
	c.In(t)
	a, b := c.MountWith(env, append([]string{rig.LongFlush}, flags...)...), c.Mount()
	t.Cleanup(func() { // a killed mount would keep its leases, and block the next scene on the cluster
		for _, m := range []*harness.Mount{a, b} {
			if m.Alive() {
				m.Signal(syscall.SIGTERM)
				m.Wait(agent.WaitMax)
			}
		}
	})
	root := &scene{t: t, cluster: c, a: place{Side: agent.Side{Mount: a, Agent: agent.Start(t)}},
		b: place{Side: agent.Side{Mount: b, Agent: agent.Start(t)}}}
	return root.below(strings.ReplaceAll(t.Name(), "/", "-"))
}

// below returns a scene in a new, durable subdirectory.
func (s *scene) below(name string) *scene {
	s.t.Helper()
	s.b.must(agent.Request{Do: "mkdir", Path: name})
	s.b.sync()
	sub := *s
	sub.a.dir += name + "/"
	sub.b.dir += name + "/"
	return &sub
}

// run runs a subtest that uses the scene.
func (s *scene) run(name string, test func()) {
	outer := s.t
	defer func() { s.t = outer }()
	outer.Run(name, func(t *testing.T) {
		s.t = t
		s.cluster.In(t)
		s.a.Lend(t)
		s.b.Lend(t)
		test()
	})
}

// upgrade upgrades mount a.
func (s *scene) upgrade(flags ...string) {
	s.t.Helper()
	old := s.a.WorkerPID()
	if err := s.a.Upgrade(flags...); err != nil {
		s.t.Fatal(err)
	}
	if s.a.WorkerPID() == old {
		s.t.Fatal("the upgrade has not replaced the worker")
	}
}

// kill kills a process of mount a, and does not wait for its successor.
func (s *scene) kill(pid int) {
	s.t.Helper()
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		s.t.Fatal(err)
	}
}

// awaitWaiters waits until n requests wait for a lock on a file.
func (s *scene) awaitWaiters(n int, name string) {
	s.t.Helper()
	rig.WaitForLockQueue(s.t, s.cluster, n, "dfs:/"+s.b.dir+name)
}

func (p place) path(name string) string { return p.Path(p.dir + name) }

// start starts a call.
func (p place) start(r agent.Request) agent.Pending {
	p.Agent.T.Helper()
	for _, name := range []*string{&r.Path, &r.To, &r.Handle} {
		if *name != "" {
			*name = p.dir + *name
		}
	}
	return p.Begin(agent.In(p.Mount, r))
}

// must makes a call that must succeed.
func (p place) must(r agent.Request) string {
	p.Agent.T.Helper()
	return p.start(r).OK()
}

// gets makes a call that must return want.
func (p place) gets(want string, r agent.Request) {
	p.Agent.T.Helper()
	if got := p.must(r); got != want {
		p.Agent.T.Errorf("%s %s%s in %s: %.80q, want %.80q", r.Do, r.Path, r.Handle, p.Dir, got, want)
	}
}

// fails makes a call that must fail with errno.
func (p place) fails(errno syscall.Errno, r agent.Request) {
	p.Agent.T.Helper()
	p.start(r).Fails(errno)
}

func (p place) open(name, handle string, flags int) {
	p.Agent.T.Helper()
	p.must(agent.Request{Do: "open", Path: name, To: handle, Flags: flags})
}

func (p place) write(name, content string) {
	p.Agent.T.Helper()
	p.must(agent.Request{Do: "write", Path: name, Data: []byte(content)})
}

// has checks the content of a file.
func (p place) has(name, content string) {
	p.Agent.T.Helper()
	p.gets(content, agent.Request{Do: "read", Path: name})
}

// trySync runs dfs sync.
func (p place) trySync() error {
	return harness.Command{Argv: []string{harness.Program(p.Agent.T, "dfs"), "sync", p.Dir}}.Exec().Failure()
}

// sync commits all changes of the mount. It fails the test if any were lost.
func (p place) sync() {
	p.Agent.T.Helper()
	p.Do(agent.Request{Do: "open", Path: p.Path(".dfs/sync"), To: "sync"})
	p.Do(agent.Request{Do: "fsync", Handle: "sync"})
	p.Do(agent.Request{Do: "close", Handle: "sync"})
}

func (p place) status() string {
	p.Agent.T.Helper()
	return p.Does(agent.Request{Do: "read", Path: ".dfs/status"})
}

// Requests for the calls on a handle or mapping.
func preadOf(handle string) agent.Request {
	return agent.Request{Do: "pread", Handle: handle, Len: 1 << 20}
}

func fsyncOf(handle string) agent.Request { return agent.Request{Do: "fsync", Handle: handle} }

func closeOf(handle string) agent.Request { return agent.Request{Do: "close", Handle: handle} }

func pwriteOf(handle string, at int64, data string) agent.Request {
	return agent.Request{Do: "pwrite", Handle: handle, Off: at, Data: []byte(data)}
}

func peekOf(mapping string, at int64, n int) agent.Request {
	return agent.Request{Do: "peek", Handle: mapping, Off: at, Len: n}
}

func pokeOf(mapping string, at int64, data string) agent.Request {
	return agent.Request{Do: "poke", Handle: mapping, Off: at, Data: []byte(data)}
}

// lockKind is one of the three kinds of file locks.
type lockKind struct {
	name         string
	set, setWait int // commands of fcntl(2); 0: flock(2)
}

var (
	flockKind = lockKind{name: "flock"}
	posixKind = lockKind{"POSIX", unix.F_SETLK, unix.F_SETLKW}
	ofdKind   = lockKind{"OFD", unix.F_OFD_SETLK, unix.F_OFD_SETLKW}
	lockKinds = []lockKind{flockKind, posixKind, ofdKind}
)

// try returns a request for a lock that does not wait. typ is F_RDLCK, F_WRLCK or F_UNLCK.
func (k lockKind) try(handle string, typ int) agent.Request {
	if k.set != 0 {
		return agent.Request{Do: "lock", Handle: handle, Flags: k.set, Len: typ}
	}
	how := map[int]int{unix.F_RDLCK: unix.LOCK_SH, unix.F_WRLCK: unix.LOCK_EX, unix.F_UNLCK: unix.LOCK_UN}[typ]
	return agent.Request{Do: "flock", Handle: handle, Flags: how | unix.LOCK_NB}
}

// wait returns a request that waits for the write lock.
func (k lockKind) wait(handle string) agent.Request {
	if k.set != 0 {
		return agent.Request{Do: "lock", Handle: handle, Flags: k.setWait, Len: unix.F_WRLCK}
	}
	return agent.Request{Do: "flock", Handle: handle, Flags: unix.LOCK_EX}
}

// childrenOf returns the child processes of a process.
func childrenOf(pid int) (children []int) {
	threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid)) // none if the process has ended
	for _, thread := range threads {
		list, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/children", pid, thread.Name())) // the same
		for field := range strings.FieldsSeq(string(list)) {
			var child int
			if _, err := fmt.Sscan(field, &child); err == nil {
				children = append(children, child)
			}
		}
	}
	return children
}

// awaitStopped waits until a worker of mount a other than except has stopped at a failpoint, and
// returns it.
func (s *scene) awaitStopped(except int) (worker int) {
	s.t.Helper()
	must.Eventually(s.t, time.Minute, func() error {
		for _, worker = range childrenOf(s.a.PID()) {
			if worker != except && rig.IsStopped(worker) {
				return nil
			}
		}
		return errors.New("no worker has reached the failpoint")
	})
	return worker
}
