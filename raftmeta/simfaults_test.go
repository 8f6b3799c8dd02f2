package raftmeta

import (
	"math/rand/v2"
	"path/filepath"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/testfiles"
)

// fault is one step of the simulation.
type fault func(*simulation, *rand.Rand)

// drawFaults returns the steps of one run. Each kind is missing, rare or frequent, because a run
// with few kinds reaches states that a run with all of them hardly does.
func drawFaults(rng *rand.Rand) []fault {
	type s = simulation
	faults := []fault{(*s).isolate, (*s).heal, (*s).snapshot}
	for _, kind := range [][]fault{
		{(*s).isolate, (*s).heal},
		{(*s).blockLinks, (*s).heal},
		{(*s).snapshot, (*s).snapshot},
		{(*s).crash, (*s).restart},
		{(*s).shutDown, (*s).restart},
		{(*s).addMember, (*s).removeMember},
		{(*s).handOver},
		{(*s).burst},
		{(*s).leaveBehind, (*s).leaveBehind},
		{(*s).catchUp},
		{(*s).pauseLeader},
	} {
		for range pick(rng, 0, 0, 1, 2) {
			faults = append(faults, kind...)
		}
	}
	return faults
}

// victim chooses a node, often a leader. It may be down.
func (s *simulation) victim(rng *rand.Rand) fs.NodeID {
	if leaders := s.leading(); rng.IntN(2) == 0 && len(leaders) > 0 {
		return pick(rng, leaders...).cfg.ID
	}
	return pick(rng, s.all...)
}

// partition blocks the chosen links, and opens all others.
func (s *simulation) partition(chosen func(link) bool) {
	blocked := map[link]bool{}
	var list []link
	for _, from := range s.all {
		for _, to := range s.all {
			if l := (link{from, to}); from != to && chosen(l) {
				blocked[l], list = true, append(list, l)
			}
		}
	}
	s.logf("blocked links: %v", list)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.blocked = blocked
}

func (s *simulation) heal(*rand.Rand) { s.partition(func(link) bool { return false }) }

func (s *simulation) blockLinks(rng *rand.Rand) {
	s.partition(func(link) bool { return rng.IntN(4) == 0 })
}

func (s *simulation) isolate(rng *rand.Rand) { s.cutOff(s.victim(rng), rng) }

// cutOff isolates a node. A leader may still log entries, or hang and notice nothing.
func (s *simulation) cutOff(id fs.NodeID, rng *rand.Rand) {
	s.partition(func(l link) bool { return l.from == id || l.to == id })
	switch rng.IntN(4) {
	case 0:
		stall := upTo(rng, 10*fast.Heartbeat)
		s.logf("the log of %s hangs for %v", id, stall)
		until := time.Now().Add(stall)
		s.c.onStep(id, "log.store", func() error { time.Sleep(time.Until(until)); return nil })
	case 1, 2:
		s.burst(rng)
	}
}

// pauseLeader stops the machine of a leader together with its clock, often for so long that another
// leader acknowledges changes.
func (s *simulation) pauseLeader(rng *rand.Rand) {
	leaders := s.leading()
	if len(leaders) == 0 {
		return
	}
	n := pick(rng, leaders...)
	s.logf("%s and its clock stop", n.cfg.ID)
	s.partition(func(l link) bool { return l.from == n.cfg.ID || l.to == n.cfg.ID })
	resume := s.c.pause(n)
	s.awaitFiles(rng.IntN(6))
	resume()
	s.heal(rng)
}

// awaitFiles waits for a limited time until some more files are acknowledged.
func (s *simulation) awaitFiles(more int) {
	want, end := len(s.acknowledged())+more, time.Now().Add(8*fast.Heartbeat)
	for len(s.acknowledged()) < want && time.Now().Before(end) {
		time.Sleep(pollPause)
	}
}

// leaveBehind isolates a node until it needs a snapshot. Its link may then be so slow that further
// snapshots overtake the entries.
func (s *simulation) leaveBehind(rng *rand.Rand) {
	id := s.victim(rng)
	s.cutOff(id, rng)
	s.awaitFiles(6)
	s.snapshot(rng)
	s.heal(rng)
	if rng.IntN(3) == 0 {
		usual, slow := s.rates, s.rates
		slow.congested = id
		s.setRates(slow)
		for range 8 {
			time.Sleep(upTo(rng, 2*fast.Heartbeat))
			s.snapshot(rng)
		}
		s.setRates(usual)
	}
	if rng.IntN(4) > 0 {
		s.catchUp(rng)
	}
}

// background lets a node do something that may fail or take long.
func (s *simulation) background(n *Node, what string, do func() error) {
	s.logf("%s begins: %s", n.cfg.ID, what)
	s.calls.Go(func() { s.logf("%s ends: %s: %v", n.cfg.ID, what, do()) })
}

func (s *simulation) snapshot(rng *rand.Rand) {
	for _, n := range s.running() {
		if rng.IntN(2) == 0 || n.IsLeader() {
			s.background(n, "snapshot", func() error { return consensus.Await(n.ctx, n.raft.Load().Snapshot()) })
		}
	}
}

func (s *simulation) handOver(*rand.Rand) {
	for _, n := range s.leading() {
		s.background(n, "hand over", func() error { n.transferLeadership(); return nil })
	}
}

// burst logs many entries at once, sometimes more than a message holds.
func (s *simulation) burst(rng *rand.Rand) {
	entry := command.EncodeBatch(command.Batch{command.Encode(&command.OpenSession{})})
	for _, n := range s.leading() {
		count := 1 + rng.IntN(pick(rng, 4, consensus.EntriesMax/2, 2*consensus.EntriesMax))
		s.logf("%s logs %d entries", n.cfg.ID, count)
		for range count {
			s.calls.Go(func() { n.raft.Load().Apply(entry, 0) })
		}
	}
}

// crash kills a node. It keeps its files as they are now, without the writes that a slow disk delays.
func (s *simulation) crash(rng *rand.Rand) {
	id := s.victim(rng)
	n := s.c.node(id)
	if n == nil {
		return
	}
	s.logf("%s crashes", id)
	if err := consensus.CloseTransport(n.cfg.Transport); err != nil {
		s.c.t.Fatal(err)
	}
	n.cancel()
	synctest.Wait()
	files := testfiles.CopyDir(s.c.t, filepath.Join(s.c.dir, string(id)))
	s.c.stop(id)
	s.c.restore(id, files, true)
}

func (s *simulation) shutDown(rng *rand.Rand) {
	if id := s.victim(rng); s.c.node(id) != nil {
		s.logf("%s shuts down", id)
		s.c.stop(id)
	}
}

// restart starts all nodes that are down.
func (s *simulation) restart(*rand.Rand) {
	for _, id := range s.all {
		if s.c.node(id) == nil {
			s.logf("%s starts", id)
			s.c.start(id)
		}
	}
}

// addMember lets a new node join. The leader decides whether it votes.
func (s *simulation) addMember(rng *rand.Rand) {
	const nodesMax = 7 // further members would hold no metadata
	leaders, id := s.leading(), nodeID(len(s.all))
	if len(leaders) == 0 || len(s.all) == nodesMax {
		return
	}
	s.all = append(s.all, id)
	s.c.start(id)
	n, info := pick(rng, leaders...), s.c.info(id, "")
	s.background(n, "add "+string(id), func() error { _, err := n.Join(n.ctx, info, ""); return err })
}

// removeMember removes a node, which goes on running and may disturb the others.
func (s *simulation) removeMember(rng *rand.Rand) {
	id := pick(rng, s.all...)
	for _, n := range s.leading() {
		if len(n.adapter.Servers()) > 2 {
			s.background(n, "remove "+string(id), func() error { return n.RemoveNode(n.ctx, id, true) })
		}
	}
}
