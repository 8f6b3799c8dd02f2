package storage

import (
	"os"
	"slices"
	"sync"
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

	victim *node
}

// companions are faults that hit the same node as another one. Most guards matter only while a node recovers
// from one fault and meets a second.
var companions = []func(Fault){Fault.FillDisks, Fault.FillDisks, Fault.FlakeDisks, Fault.Rot}

// Run chooses a node, and returns when a fault and perhaps a companion have ended.
func (f Fault) Run(fault func(Fault)) {
	f.victim = f.members[f.Pick(len(f.members))]
	f.Notef("op", "… of node %s", f.victim.id)
	var running sync.WaitGroup
	if i := f.Pick(10); i < len(companions) && f.Lasts > 0 {
		f.Notef("op", "… with companion %d", i)
		running.Go(func() { companions[i](f) })
	}
	fault(f)
	running.Wait()
}

// AwaitUpkeep waits until a keeper is in the middle of an act, at most for some time.
func (s *Nodes) AwaitUpkeep(limit time.Duration) {
	select {
	case <-s.upkeep.Next():
		time.Sleep(s.Latency(s.Dice("upkeep")))
	case <-time.After(limit):
	}
}

// pickDrives returns one drive, those of a node, or all.
func (f Fault) pickDrives() (list []*drive) {
	switch f.Pick(3) {
	case 0:
		return f.victim.drives[f.Pick(f.cfg.Disks):][:1]
	case 1:
		return f.victim.drives
	}
	for _, n := range f.members {
		list = append(list, n.drives...)
	}
	return list
}

// withNode calls fn unless another such call works on the chosen node.
func (f Fault) withNode(fn func(*node)) {
	if n := f.victim; !n.busy && f.node(n.id) != nil {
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
		d.fullUntil = time.Now().Add(max(f.Lasts, time.Until(d.fullUntil)))
	}
	time.Sleep(f.Lasts)
}

// FlakeDisks makes disks fail a third of their requests.
func (f Fault) FlakeDisks() {
	for _, d := range f.pickDrives() {
		d.flakyUntil = time.Now().Add(f.Lasts)
	}
	time.Sleep(f.Lasts)
}

// Rot flips a bit in many copies on a disk, and may start a scrub there. It also arms ambush.
func (f Fault) Rot() {
	d := f.victim.drives[f.Pick(f.cfg.Disks)]
	for _, e := range d.list() {
		if f.Dice("rot").IntN(2) == 0 && f.tryRot(d, e.ID) {
			f.Reached[rotted]++
		}
	}
	f.ambushes += f.Pick(6)
	if f.Pick(2) == 0 {
		f.victim.proc.keeper.Scrub()
	}
}

// ambush may make a copy rot that the upkeep is about to read. The upkeep reads few copies, so rot at a
// random time seldom hits one.
func (s *Nodes) ambush(d *drive, id fs.BlobID) {
	if s.ambushes > 0 && s.Dice("ambush").IntN(3) == 0 && s.tryRot(d, id) {
		s.ambushes--
		s.Reached[ambushed]++
	}
}

func (s *Nodes) tryRot(d *drive, id fs.BlobID) bool {
	r, dice := needed(s.View(), id), s.Dice("rot")
	if r == nil || d.copies[id] == nil || !s.maySpoil(d.node, r) {
		return false
	}
	d.rot(id, []uint32{dice.Uint32N(r.Length), r.Length - 1}[dice.IntN(2)])
	return true
}

func (n *node) noteVerified(id fs.BlobID) {
	n.verified[id] = time.Now()
	n.s.upkeep.Announce()
}

// readMax is how long a read tries the nodes. It asks each once, so it misses a copy that is healed meanwhile.
const readMax = 10 * time.Second

// maySpoil reports whether a blob survives the loss of a node's copy, also after the acts that are
// under way. These may rely on other copies that have been spoilt since they were verified.
func (s *Nodes) maySpoil(victim *node, r *state.BlobRecord) bool {
	others, _ := mates(s.View(), r)
	for _, b := range append(others, r) {
		misleads := func(n *node) bool {
			return n != victim && time.Since(n.verified[b.ID]) < actMax && n.standsBehind(b.ID) && !n.isSound(&b.BlobInfo)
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

// withDrive calls fn for a drive of a running node. Its space does not count meanwhile.
func (f Fault) withDrive(fn func(*drive)) {
	f.withNode(func(n *node) {
		d := n.drives[f.Pick(f.cfg.Disks)]
		d.unusedUntil = time.Now().AddDate(1, 0, 0)
		fn(d)
		d.unusedUntil = time.Now()
	})
}

func (d *drive) status() fs.DiskStatus {
	return d.node.proc.store.Disks(d.node.s.life)[slices.Index(d.node.drives, d)]
}

func (d *drive) awaitState(want fs.DiskState) {
	end := time.Now().Add(calmMax)
	for time.Sleep(time.Millisecond); d.status().State != want; {
		if time.Now().After(end) {
			d.node.s.cfg.Failf("disk: %s is in the state %q, and not %q", d.path, d.status().State, want)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// ReplaceDisk breaks a disk of a running node, perhaps after draining it. Later an operator puts in a new
// one, or the old one returns by itself with its blobs.
func (f Fault) ReplaceDisk() {
	f.withDrive(func(d *drive) {
		store := d.node.proc.store
		if f.Pick(2) == 0 && store.Change(d.path, fs.DiskDrain) == nil {
			f.await(func() bool { return d.status().Blobs == 0 })
		}
		if old := d.medium; f.tryErase(d) {
			d.fail()
			time.Sleep(f.Lasts)
			d.awaitState(fs.DiskFailed)
			if d.hasRestarted = f.Pick(2) == 0; d.hasRestarted {
				f.Notef(string(d.node.id), "gets disk %s back", d.path)
				d.spare = old
			} else {
				must.Do(store.Change(d.path, fs.DiskNew))
			}
			if d.awaitState(fs.DiskWorks); d.hasRestarted {
				d.awayUntil = time.Now()
			}
		}
		must.Do(store.Change(d.path, fs.DiskUndrain))
	})
}

// UnplugDisks takes disks away for a while, perhaps those of all nodes. They return with their blobs, and no
// operator helps.
func (f Fault) UnplugDisks() { f.unplug(f.pickDrives()) }

func (f Fault) unplug(drives []*drive) {
	drives = slices.DeleteFunc(slices.Clone(drives), func(d *drive) bool { return d.node.busy || f.node(d.node.id) == nil })
	never := time.Now().AddDate(1, 0, 0)
	for _, d := range drives {
		d.node.busy, d.hasRestarted = true, true
		d.goneUntil, d.awayUntil, d.unusedUntil = time.Now().Add(f.Lasts), never, never
		d.fail()
	}
	time.Sleep(f.Lasts)
	for _, d := range drives {
		d.awaitState(fs.DiskWorks)
		d.awayUntil, d.unusedUntil = time.Now(), time.Now()
	}
	for _, d := range drives {
		d.node.busy = false
	}
}

// DrainDisk moves the blobs of a disk to another one, and keeps the disk.
func (f Fault) DrainDisk() {
	f.withDrive(func(d *drive) {
		if store := d.node.proc.store; store.Change(d.path, fs.DiskDrain) == nil {
			time.Sleep(f.Lasts)
			must.Do(store.Change(d.path, fs.DiskUndrain))
		}
	})
}

// RestartDisk ends the process of a disk. The next one takes a while to open it, and has all its blobs.
func (f Fault) RestartDisk() {
	f.withNode(func(n *node) {
		if d := n.drives[f.Pick(f.cfg.Disks)]; !d.hasRestarted {
			d.hasRestarted, d.closedUntil = true, time.Now().Add(f.Lasts)
			d.fail()
			time.Sleep(f.Lasts)
			d.awaitState(fs.DiskWorks)
		}
	})
}

// Lag keeps the metadata of a follower as it is, for longer than the keepers' tasks take. The node works.
func (f Fault) Lag() {
	if n := f.victim; n.proc != f.leader {
		n.lagUntil = time.Now().Add(f.Lasts + inspectEvery)
		time.Sleep(f.Lasts + inspectEvery)
	}
}

// SwapAddress sends the blobs for one node to another, as if that had taken over its address.
func (f Fault) SwapAddress() {
	f.withNode(func(n *node) {
		n.standIn = f.members[f.Pick(len(f.members))]
		time.Sleep(f.Lasts)
		n.standIn = nil
	})
}

// echoMax is how late the repetition of a request may arrive.
const echoMax = 15 * time.Second

// DelayRequests makes each Stage arrive once more, much later. The keepers' proposals are late, too, and some
// are applied after their sender has given up.
func (f Fault) DelayRequests() {
	f.echoUntil, f.slowLogUntil = time.Now().Add(f.Lasts), time.Now().Add(f.Lasts+inspectEvery)
	time.Sleep(f.Lasts + echoMax)
}

// Recover begins a term as "dfs recover" does, but loses no entry. Or a member has another history of the
// metadata for a while. In both cases the nodes must keep blobs that the metadata does not have.
func (f Fault) Recover() {
	if f.Pick(2) == 0 {
		f.recoveries = slices.Compact(append(f.recoveries, f.term.Number()+1))
		f.Failover()
	} else if !f.isDisputed() {
		f.disputedAt, f.disputedUntil = time.Now(), time.Now().Add(f.Lasts+grace)
	}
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
		if n.hasAside = f.Pick(4) == 3; f.Pick(2) == 1 {
			n.lagUntil = time.Now().Add(f.Lasts)
			defer time.Sleep(f.Lasts)
		}
		n.start()
	})
}

// DrainNode drains a node, and takes it away if the metadata lists no blob there in time.
func (f Fault) DrainNode() {
	f.withNode(func(n *node) {
		f.commit(&command.DrainNode{Node: n.id, Drain: true})
		isListed := func(r state.BlobRecord) bool { return slices.Contains(r.Replicas, n.id) }
		mayGo := func() bool { return !f.hasUnreportedLoss() && !slices.ContainsFunc(neededBlobs(f.View()), isListed) }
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
