package coherence

import (
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/torture"
)

// fault is a fault that is injected in a round.
type fault struct {
	name   string
	lasts  time.Duration
	effect torture.Effect
	// aim chooses what the fault will hit, which takes too long to do while the workers run. It returns
	// functions that begin and end the fault. nil: no fault.
	aim func(s *torment, mount int) (begin, end func())
}

// Durations of faults: within the session timeout, and long enough for the session to end.
const (
	briefly = tortureSession / 3
	tooLong = 2*tortureSession + tortureSession/4
)

var noFault = fault{name: "none"}

// everyFault returns each fault. Their number has no divisor in common with that of torture.Focuses,
// so that in a long run each fault meets each focus.
func everyFault() []fault {
	return []fault{
		{name: "mount stopped", lasts: briefly, aim: (*torment).stopMount},
		{name: "leader killed", lasts: time.Second, aim: (*torment).killLeader},
		{name: "mount stopped, session over", lasts: tooLong, effect: torture.EndsSession,
			aim: missed((*torment).stopMount)},
		{name: "mount cut off", lasts: briefly, aim: (*torment).cutMount},
		{name: "leader stopped", lasts: 3 * time.Second, aim: (*torment).stopLeader},
		{name: "mount cut off, session over", lasts: tooLong, effect: torture.EndsSession,
			aim: missed((*torment).cutMount)},
		{name: "leader cut off", lasts: 3 * time.Second, aim: (*torment).cutLeader},
		{name: "follower killed", lasts: time.Second, aim: (*torment).killFollower},
		{name: "mount crashed", effect: torture.Crashes, aim: (*torment).crashMount},
		{name: "follower's disk replaced", lasts: time.Second, aim: (*torment).replaceFollower},
		{name: "leader's disk replaced", lasts: time.Second, aim: (*torment).replaceLeader},
		{name: "mount upgraded", aim: (*torment).upgradeMount},
		{name: "mount's worker killed", effect: torture.Restarts, aim: (*torment).killWorker},
		{name: "mount away, work kept", lasts: tortureSession + briefly, effect: torture.Absents, aim: (*torment).silenceMount},
		{name: "all mounts upgraded again and again", aim: (*torment).upgradeAll},
	}
}

func stopProcess(p *harness.Process) (begin, end func()) {
	return func() { p.Signal(syscall.SIGSTOP) }, func() { p.Signal(syscall.SIGCONT) }
}

func (s *torment) cut(host string) (begin, end func()) {
	return func() { s.fabric.CutHost(host) }, func() { s.fabric.HealHost(host) }
}

func killNode(n *harness.Node) (begin, end func()) { return n.Kill, func() { n.Restart() } }

func (s *torment) stopMount(mount int) (begin, end func()) {
	return stopProcess(s.mounts[mount].Process)
}

func (s *torment) cutMount(mount int) (begin, end func()) { return s.cut(mountHost(mount)) }

// silenceMount stops a mount or cuts it off, in turn.
func (s *torment) silenceMount(mount int) (begin, end func()) {
	s.absences++
	if s.absences%2 == 0 {
		return s.cutMount(mount)
	}
	return s.stopMount(mount)
}

// missed makes a silent mount lose its session: another mount changes a file that it has just
// written. Otherwise its session could go on.
func missed(silence func(*torment, int) (begin, end func())) func(*torment, int) (begin, end func()) {
	return func(s *torment, mount int) (begin, end func()) {
		file, writer := fmt.Sprint("held", s.rounds), agent.Start(s.t)
		writer.Do(agent.Request{Do: "new job"}) // its loss is not that of the workers
		s.mounts[mount].Sh(time.Minute, "echo first >"+file+" && sync "+file)
		leave, comeBack := silence(s, mount)
		begin = func() {
			writer.Do(agent.Request{Do: "write", Path: s.mounts[mount].Dir + "/" + file, Data: []byte("unsynced")})
			leave()
			writer.Stop()
		}
		return begin, func() {
			defer comeBack()
			s.mounts[(mount+1)%torture.Mounts].Sh(time.Minute, "echo second >>"+file+" && rm "+file)
		}
	}
}

// crashMount kills a mount. A new one takes its place while the session of the old one still lives.
func (s *torment) crashMount(mount int) (begin, end func()) {
	m := s.mounts[mount]
	return m.Crash, func() {
		m.Start(nil, mountFlags...)
		s.isOld[mount].Store(startsOld(mount))
	}
}

func (s *torment) killWorker(mount int) (begin, end func()) { return s.mounts[mount].KillWorker, nil }

func (s *torment) upgradeMount(mount int) (begin, end func()) {
	upgrade := func() {
		if err := s.mounts[mount].Upgrade(); err != nil {
			s.t.Error(err)
		}
		s.isOld[mount].Store(false)
	}
	return upgrade, upgrade
}

// upgradeAll upgrades one mount after the other, from the start of the round until the fault ends.
func (s *torment) upgradeAll(first int) (begin, end func()) {
	var over atomic.Bool
	var upgrading sync.WaitGroup
	upgrading.Go(func() {
		for m := first; !over.Load(); m++ {
			upgrade, _ := s.upgradeMount(m % torture.Mounts)
			upgrade()
		}
	})
	end = func() {
		over.Store(true)
		upgrading.Wait()
	}
	s.t.Cleanup(end) // if the round fails before its fault
	return func() {}, end
}

func (s *torment) stopLeader(int) (begin, end func()) { return stopProcess(s.cluster.Leader().Process) }

func (s *torment) cutLeader(int) (begin, end func()) { return s.cut(s.cluster.Leader().Name) }

func (s *torment) killLeader(int) (begin, end func()) { return killNode(s.cluster.Leader()) }

func (s *torment) killFollower(int) (begin, end func()) { return killNode(s.cluster.Follower()) }

func (s *torment) replaceFollower(int) (begin, end func()) {
	return s.replaceDisk(s.cluster.Follower())
}

func (s *torment) replaceLeader(int) (begin, end func()) { return s.replaceDisk(s.cluster.Leader()) }

// replaceDisk kills a node and deletes its data. The end of the fault starts it again with the
// same name, and waits until it votes. Before another disk is replaced, the node must have all its
// replicas again.
func (s *torment) replaceDisk(n *harness.Node) (begin, end func()) {
	if s.replaced != nil {
		rig.IsWhole(s.t, s.cluster, s.replaced, s.lost)
	}
	before := rig.DiskOf(s.t, s.cluster, n)
	s.replaced, s.lost = n, before
	begin = func() {
		n.Kill()
		rig.Wipe(s.t, n)
	}
	return begin, func() {
		n.Start()
		must.Eventually(s.t, time.Minute, func() error { return rig.IsReplaced(s.cluster, n, before) })
	}
}
