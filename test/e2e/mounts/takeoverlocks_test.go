package mounts

import (
	"testing"

	"golang.org/x/sys/unix"

	"dfs/test/e2e/internal/agent"
	"dfs/test/harness"
)

// lockHoldings outlive upgrades and crashes.
func lockHoldings() (all []holding) {
	for _, k := range lockKinds {
		all = append(all, holding{k.name + " lock", k.hold}, holding{k.name + " request", k.await})
	}
	return append(all, holding{"interrupted request", awaitAndGiveUp})
}

// hold holds a write lock for which mount b waits, and a read lock.
func (k lockKind) hold(s *scene) func() {
	for _, name := range []string{"w", "r"} {
		s.a.open(name, name, unix.O_RDWR|unix.O_CREAT)
		s.b.open(name, name, unix.O_RDWR)
	}
	s.a.must(k.try("w", unix.F_WRLCK))
	s.a.must(k.try("r", unix.F_RDLCK))
	waiter := s.b.start(k.wait("w"))
	s.awaitWaiters(1, "w")
	return func() {
		s.b.fails(unix.EAGAIN, k.try("r", unix.F_WRLCK))
		s.b.must(k.try("r", unix.F_RDLCK))
		s.a.must(closeOf("r"))
		s.b.must(k.try("r", unix.F_WRLCK))

		s.a.must(k.try("w", unix.F_WRLCK)) // the owner is still the same
		s.a.must(pwriteOf("w", 0, "guarded"))
		if got, ended := waiter.Within(0); ended {
			s.t.Fatalf("the other mount's request has ended while the lock is held: %q", got.Err)
		}
		s.a.must(k.try("w", unix.F_UNLCK))
		waiter.OK()
		s.b.gets("guarded", preadOf("w"))
	}
}

// await waits for a lock that mount b holds.
func (k lockKind) await(s *scene) func() {
	waiter := k.block(s)
	return func() {
		waiter.A.Lend(s.t)
		s.awaitWaiters(1, "f")
		if got, ended := waiter.Within(0); ended {
			s.t.Fatalf("the request has ended while the other mount holds the lock: %q", got.Err)
		}
		s.b.must(k.try("f", unix.F_UNLCK))
		waiter.OK()
		s.b.fails(unix.EAGAIN, k.try("f", unix.F_RDLCK))
	}
}

// block lets mount b lock the file f, and returns a request on mount a that waits for the lock. It comes
// from a new process, so that it completes no deadlock.
func (k lockKind) block(s *scene) agent.Pending {
	p := place{agent.Side{Mount: s.a.Mount, Agent: agent.Start(s.t)}, s.a.dir}
	s.b.open("f", "f", unix.O_RDWR|unix.O_CREAT)
	s.b.must(k.try("f", unix.F_WRLCK))
	p.open("f", "f", unix.O_RDWR)
	waiter := p.start(k.wait("f"))
	s.awaitWaiters(1, "f")
	return waiter
}

func awaitAndGiveUp(s *scene) func() {
	waiter := posixKind.block(s)
	return func() {
		waiter.A.Lend(s.t)
		waiter.A.Do(agent.Request{Do: "interrupt"})
		waiter.Fails(unix.EINTR)
		s.awaitWaiters(0, "f")
		s.b.must(posixKind.try("f", unix.F_UNLCK))
		s.b.must(posixKind.try("f", unix.F_WRLCK)) // the request has not got the lock
	}
}

func TestTakeovers_KeepTellingTheHoldersOfLostLocks(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, endlessSession)
	for _, k := range lockKinds {
		t.Run(k.name, func(t *testing.T) {
			s := newScene(t, c, nil)
			for _, name := range []string{"w", "r", "guarded"} {
				s.b.write(name, "old")
				s.b.open(name, name, unix.O_RDWR)
			}
			s.a.open("w", "w", unix.O_RDWR)
			s.a.open("r", "r", unix.O_RDONLY)
			s.a.open("guarded", "writer", unix.O_WRONLY)
			s.a.open("guarded", "reader", unix.O_RDONLY)
			s.a.must(k.try("w", unix.F_WRLCK))
			s.a.must(k.try("r", unix.F_RDLCK))
			theirs := s.b.start(k.wait("w"))
			s.awaitWaiters(1, "w")
			ours := k.block(s)

			s.a.EndSession()
			theirs.OK()
			s.b.must(k.try("r", unix.F_WRLCK))
			s.b.must(pwriteOf("guarded", 0, "new"))
			ours.Fails(unix.EIO)
			s.awaitWaiters(0, "f")
			for _, next := range []func(){func() {}, func() { s.upgrade() }, s.a.KillWorker} {
				next()
				for _, r := range []agent.Request{preadOf("r"), preadOf("w"), pwriteOf("w", 0, "bad"), fsyncOf("w"),
					k.try("r", unix.F_RDLCK), pwriteOf("writer", 0, "bad"), {Do: "ftruncate", Handle: "writer"}} {
					s.a.fails(unix.EIO, r)
				}
				s.a.gets("new", preadOf("reader"))
			}
			s.b.gets("old", preadOf("w"))
			s.b.has("guarded", "new")

			s.a.fails(unix.EIO, closeOf("w"))
			s.a.open("w", "w", unix.O_RDWR)
			s.a.fails(unix.EAGAIN, k.try("w", unix.F_WRLCK))
			s.b.must(closeOf("w"))
			s.a.must(k.try("w", unix.F_WRLCK))
			s.a.must(pwriteOf("w", 0, "new"))
			s.a.must(fsyncOf("w"))
		})
	}
}
