package storage

import (
	"os"
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// Fault is the course of one fault. Its methods return when the fault has ended.
//
// No fault destroys the last sound copy of a blob. So each loss of data is the product's own.
type Fault struct {
	*Nodes
	Pick  func(n int) int
	Lasts time.Duration
}

// AwaitUpkeep waits until a keeper is in the middle of an act, at most for some time.
func (s *Nodes) AwaitUpkeep(limit time.Duration) {
	select {
	case <-s.upkeep.Next():
		time.Sleep(s.Latency(s.Dice("upkeep")))
	case <-time.After(limit):
	}
}

func (f Fault) pickNode() *node {
	n := f.members[f.Pick(len(f.members))]
	f.Notef("op", "… of node %s", n.id)
	return n
}

// pickDrives returns one drive, those of a node, or all.
func (f Fault) pickDrives() (list []*drive) {
	switch f.Pick(3) {
	case 0:
		return f.pickNode().drives[f.Pick(f.cfg.Disks):][:1]
	case 1:
		return f.pickNode().drives
	}
	for _, n := range f.members {
		list = append(list, n.drives...)
	}
	return list
}

// withNode calls fn unless another such call works on the chosen node.
func (f Fault) withNode(fn func(*node)) {
	if n := f.pickNode(); !n.busy {
		n.busy = true
		fn(n)
		n.busy = false
	}
}

// await reports whether something happens while the fault lasts.
func (f Fault) await(done func() bool) bool {
	for end := time.Now().Add(f.Lasts); time.Now().Before(end); {
		time.Sleep(200 * time.Millisecond)
		if done() {
			return true
		}
	}
	return false
}

// StallDisks makes disks hang.
func (f Fault) StallDisks() {
	for _, d := range f.pickDrives() {
		if time.Now().After(d.stalledUntil) {
			d.stalledAt, d.stalledUntil = time.Now(), time.Now().Add(f.Lasts)
		}
	}
	time.Sleep(f.Lasts)
}

// FillDisks makes disks refuse blobs, as when another program fills them.
func (f Fault) FillDisks() {
	for _, d := range f.pickDrives() {
		d.fullUntil = time.Now().Add(f.Lasts)
	}
	time.Sleep(f.Lasts)
}

// Rot flips a bit in many copies on a disk.
func (f Fault) Rot() {
	d := f.pickNode().drives[f.Pick(f.cfg.Disks)]
	for _, e := range d.list() {
		if r, dice := needed(f.View(), e.ID), f.Dice("rot"); r != nil && dice.IntN(2) == 0 && f.maySpoil(d.node, r) {
			f.Notef(string(d.node.id), "blob %v rots", e.ID)
			f.Reached[rotted]++
			d.node.spoilt[e.ID] = time.Now()
			d.blobs.Damage(e.ID, []uint32{dice.Uint32N(e.Length), e.Length - 1}[dice.IntN(2)])
		}
	}
}

// readMax is how long a read tries the nodes. It asks each once, so it misses a copy that is healed meanwhile.
const readMax = 10 * time.Second

// maySpoil reports whether a blob survives the loss of a node's copy, also after the acts that are
// under way. These may rely on other copies that have been spoilt since they were verified.
func (s *Nodes) maySpoil(victim *node, r *state.BlobRecord) bool {
	others, _ := s.mates(r)
	for _, b := range append(others, r) {
		misleads := func(n *node) bool {
			return n != victim && n.wasJustVerified(b.ID) && n.standsBehind(&b.BlobInfo) && !n.isSound(&b.BlobInfo)
		}
		survives := func(n *node) bool { return n != victim && !n.isDraining() && time.Since(n.spoilt[b.ID]) > readMax }
		if slices.ContainsFunc(s.members, misleads) || !s.isReadable(b, survives) {
			return false
		}
	}
	return true
}

// hasUnreportedLoss reports whether the log may still accept a vote for a lost copy.
func (s *Nodes) hasUnreportedLoss() bool {
	return slices.ContainsFunc(s.members, func(n *node) bool { return len(n.unreported) > 0 })
}

// tryErase erases drives if all blobs survive that.
func (s *Nodes) tryErase(drives ...*drive) bool {
	if s.hasUnreportedLoss() {
		return false
	}
	for _, d := range drives {
		for _, e := range d.list() {
			if r := needed(s.View(), e.ID); r != nil && !s.maySpoil(d.node, r) {
				return false
			}
		}
	}
	s.Reached[emptied]++
	for _, d := range drives {
		d.erase()
	}
	return true
}

// ReplaceDisk breaks a disk of a running node, perhaps after draining it, and later puts in a new one.
func (f Fault) ReplaceDisk() {
	f.withNode(func(n *node) {
		i, store := f.Pick(f.cfg.Disks), n.proc.store
		d, status := n.drives[i], func() fs.DiskStatus { return store.Disks(f.life)[i] }
		awaitState := func(want fs.DiskState) {
			for status().State != want {
				time.Sleep(100 * time.Millisecond)
			}
		}
		d.unusedUntil = time.Now().AddDate(1, 0, 0)
		if f.Pick(2) == 0 && store.Change(d.path, fs.DiskDrain) == nil {
			f.await(func() bool { return status().Blobs == 0 })
		}
		if f.tryErase(d) {
			d.failed <- errBroken
			time.Sleep(f.Lasts)
			awaitState(fs.DiskFailed)
			must.Do(store.Change(d.path, fs.DiskNew))
			awaitState(fs.DiskWorks)
		}
		must.Do(store.Change(d.path, fs.DiskUndrain))
		d.unusedUntil = time.Now()
	})
}

// CutNode cuts a node off the network.
func (f Fault) CutNode() {
	f.withNode(func(n *node) {
		n.link.CutUntil = time.Now().Add(f.Lasts)
		n.endTerm()
		time.Sleep(f.Lasts)
	})
}

// KillNode kills a node. It returns with its disks, returns with empty ones, or is removed.
func (f Fault) KillNode() {
	f.withNode(func(n *node) {
		n.stop()
		fate := f.Pick(4)
		isErased := fate < 2 && f.tryErase(n.drives...)
		time.Sleep(f.Lasts)
		if isErased && fate == 0 {
			f.replace(n)
			return
		}
		if isErased {
			must.Do(os.RemoveAll(n.dir))
		}
		f.Notef(string(n.id), "returns")
		n.start()
	})
}

// DrainNode drains a node, and takes it away if the metadata lists no blob there in time.
func (f Fault) DrainNode() {
	f.withNode(func(n *node) {
		f.commit(&command.DrainNode{Node: n.id, Drain: true})
		isListed := func(r state.BlobRecord) bool { return slices.Contains(r.Replicas, n.id) }
		mayGo := func() bool { return !f.hasUnreportedLoss() && !slices.ContainsFunc(f.neededBlobs(), isListed) }
		if !f.await(mayGo) || f.Pick(3) == 0 {
			f.commit(&command.DrainNode{Node: n.id})
			return
		}
		f.Reached[takenAway]++
		for _, d := range n.drives {
			d.erase()
		}
		n.stop()
		f.replace(n)
		f.checkReadable(n)
	})
}

// replace adds a new node, and removes one that has stopped.
func (s *Nodes) replace(old *node) {
	s.add(old.heard.Zone)
	s.commit(&command.RemoveNode{Node: old.id})
	s.members = slices.DeleteFunc(s.members, func(n *node) bool { return n == old })
}
