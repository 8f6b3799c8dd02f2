package storage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

const (
	// calmMax is how long the nodes may take to come to rest.
	calmMax = 20 * time.Minute
	// silenceMin is longer than the pause of any task that has work left.
	silenceMin = 2 * inspectEvery
)

// Rest checks the stores after all faults have ended and the mounts are gone.
func (s *Nodes) Rest() {
	s.ambushes, s.isResting = 0, true
	for _, n := range s.members {
		if n.proc.keepsUnlisted(s.raftTerm(s.last().Term)) {
			n.proc.refresh()
			n.stop()
			n.hasAside = false
			n.start()
		}
		n.proc.refresh() // a scrub covers only the blobs in the node's metadata
	}
	s.eventually(func() error { return s.missingCopy(func(n *node, info *fs.BlobInfo) bool { return n.has(info.ID) }) })
	if blobs := neededBlobs(s.View()); len(blobs) > 0 { // only a scrub that runs to its end finds this
		last := &blobs[len(blobs)-1]
		for _, d := range s.holders(&last.BlobInfo)[0].drives {
			s.tryRot(d, last.ID)
		}
	}
	s.scrub()
	s.eventually(func() error { return cmp.Or(s.missingCopy((*node).isSound), s.falseAlarm(), s.weakStripe(), s.noise()) })
	s.eventually(s.wrongClass)
	s.eventually(func() error { return cmp.Or(s.missingStripe(), s.wrongClassInStripe()) })
	s.eventually(s.unhealthy)
	s.checkComputation()
	s.probeTasks()
	if s.leftover() != nil { // a copy that the leader has had staged in vain may stay until its vote is void
		for _, n := range s.members {
			s.commit(&command.VoidVotes{Node: n.id})
		}
	}
	s.eventually(s.leftover)
	s.interruptScrub()
	blobs, d := neededBlobs(s.View()), s.Dice("destruction")
	if len(blobs) > 0 && d.IntN(3) == 0 {
		s.checkDestruction(&blobs[d.IntN(len(blobs))])
	} else if blobs = slices.DeleteFunc(blobs, func(r state.BlobRecord) bool { return r.Length <= blob.ChunkSize }); len(blobs) > 0 {
		s.checkAssembly(&blobs[d.IntN(len(blobs))])
	}
}

// checkComputation has some node compute a part of each blob in a stripe.
func (s *Nodes) checkComputation() {
	for _, r := range neededBlobs(s.View()) {
		if !r.InStripe() {
			continue
		}
		d := s.Dice("computation")
		n, off := s.members[d.IntN(len(s.members))], d.Uint32N(r.Length)
		got, err := n.proc.keeper.Compute(s.life, &r.BlobInfo, off, 1+d.Uint32N(r.Length-off))
		if err == nil {
			s.checkBytes(r.ID, got.Off, got.Data)
		} else if time.Since(s.last().Time) > silenceMin { // or the stripe may have changed
			s.cfg.Failf("stripe: node %s cannot compute blob %v: %v", n.id, r.ID, err)
		}
	}
}

// checkAssembly damages all copies of a blob, or too many of its stripe, in different chunks. The
// nodes must put the blob together again.
func (s *Nodes) checkAssembly(victim *state.BlobRecord) {
	others, enough := mates(s.View(), victim)
	others = slices.DeleteFunc(others, func(r *state.BlobRecord) bool { return r.Length <= blob.ChunkSize })
	stripe, _, _ := s.View().Stripe(victim.Stripe)
	spare := max(0, len(stripe.Blobs)-enough)
	if len(others) < spare || len(victim.Replicas)+spare < 2 {
		return
	}
	s.Notef("op", "FAULT all copies of %v rot in different chunks", victim.ID)
	off := uint32(0)
	for _, r := range append(others[:spare], victim) {
		for _, n := range s.holders(&r.BlobInfo) {
			for _, d := range n.drives {
				d.rot(r.ID, off)
			}
			off = blob.ChunkSize - off
		}
	}
	s.scrub()
	s.eventually(func() error { return cmp.Or(s.missingCopy((*node).isSound), s.falseAlarm()) })
}

// checkDestruction makes a blob unreadable, perhaps on a node that is drained. Its nodes must report that, and
// come to rest.
func (s *Nodes) checkDestruction(victim *state.BlobRecord) {
	s.Notef("op", "FAULT all copies of %v rot", victim.ID)
	s.Reached[destroyed]++
	others, _ := mates(s.View(), victim)
	for _, r := range append(others, victim) {
		for _, n := range s.members {
			for _, d := range n.drives {
				d.rot(r.ID, 0)
			}
		}
	}
	if s.Dice("drain").IntN(2) == 0 {
		s.commit(&command.DrainNode{Node: victim.Replicas[0], Drain: true})
	}
	s.scrub()
	time.Sleep(silenceMin)
	s.eventually(func() error {
		r := needed(s.View(), victim.ID)
		if r != nil && slices.ContainsFunc(s.holders(&r.BlobInfo), func(n *node) bool { return !n.damage.Has(r.ID) }) {
			return fmt.Errorf("damage: not all of %v report that blob %v is lost", r.Replicas, r.ID)
		}
		return s.noise()
	})
	s.checkHealth()
}

func (s *Nodes) falseAlarm() error {
	for _, r := range neededBlobs(s.View()) {
		if i := slices.IndexFunc(s.members, func(n *node) bool { return n.damage.Has(r.ID) }); i >= 0 {
			return fmt.Errorf("false damage: node %s reports blob %v, which is sound", s.members[i].id, r.ID)
		}
	}
	return nil
}

// interruptScrub may restart a node just when its scrub reads a rotten copy. The next process must go on
// with that copy.
func (s *Nodes) interruptScrub() {
	blobs, dice := neededBlobs(s.View()), s.Dice("interrupted scrub")
	if len(blobs) == 0 || dice.IntN(2) == 0 {
		return
	}
	b := &blobs[dice.IntN(len(blobs))]
	n, reached := s.holders(&b.BlobInfo)[0], make(chan struct{}, 1)
	for _, d := range n.drives {
		s.tryRot(d, b.ID)
	}
	s.Notef("op", "scrub node %s, and restart it at blob %v", n.id, b.ID)
	n.proc.beforeRead = func(ctx context.Context, id fs.BlobID) error {
		if id != b.ID || callerOf(ctx) != keeper {
			return nil
		}
		broadcast.Notify(reached)
		<-ctx.Done()
		return ctx.Err()
	}
	n.proc.refresh()
	n.proc.keeper.Scrub()
	select {
	case <-reached:
	case <-time.After(calmMax):
		s.cfg.Failf("copies at rest: the scrub of node %s does not read blob %v", n.id, b.ID)
	}
	n.stop()
	n.start()
	n.proc.refresh()
	s.eventually(func() error { return s.missingCopy((*node).isSound) })
}

func (s *Nodes) scrub() {
	s.Notef("op", "scrub")
	for _, n := range s.members {
		n.proc.keeper.Scrub()
	}
}

func (s *Nodes) eventually(check func() error) {
	for end := time.Now().Add(calmMax); check() != nil; time.Sleep(5 * time.Second) {
		if time.Now().After(end) {
			s.cfg.Failf("%v", check())
		}
	}
}

func (s *Nodes) missingCopy(counts func(*node, *fs.BlobInfo) bool) error {
	for _, r := range neededBlobs(s.View()) {
		sound := slices.DeleteFunc(s.holders(&r.BlobInfo), func(n *node) bool { return !counts(n, &r.BlobInfo) })
		if len(sound) != len(r.Replicas) || len(sound) != min(r.Wanted, len(s.members)) {
			return fmt.Errorf("copies at rest: blob %v wants %d, lists %v, and has %d", r.ID, r.Wanted, r.Replicas, len(sound))
		}
	}
	return nil
}

func (s *Nodes) leftover() error {
	for _, n := range s.members {
		for _, d := range n.drives {
			for _, e := range d.list() {
				if r := needed(s.View(), e.ID); r == nil || e.Staged || !slices.Contains(r.Replicas, n.id) {
					return fmt.Errorf("copy left over: disk %s has blob %v with the label %v", d.path, e.ID, e.Tx.ID)
				}
			}
		}
	}
	return nil
}

func (s *Nodes) noise() error {
	if time.Since(s.called) < silenceMin {
		return fmt.Errorf("silence: the nodes still call each other after %v", calmMax)
	}
	return nil
}
