package storage

import (
	"cmp"
	"fmt"
	"slices"
	"time"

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
	s.scrub()
	s.eventually(func() error { return cmp.Or(s.missingCopy(), s.falseAlarm(), s.noise()) })
	if s.leftover() != nil { // a copy that the leader has had staged in vain may stay until its vote is void
		for _, n := range s.members {
			s.commit(&command.VoidVotes{Node: n.id})
		}
	}
	s.eventually(s.leftover)
	if blobs, d := s.neededBlobs(), s.Dice("destruction"); len(blobs) > 0 && d.IntN(3) == 0 {
		s.checkDestruction(&blobs[d.IntN(len(blobs))])
	}
}

// checkDestruction makes a blob unreadable, perhaps on a node that is drained. Its nodes must report that, and
// come to rest.
func (s *Nodes) checkDestruction(victim *state.BlobRecord) {
	s.Notef("op", "FAULT all copies of %v rot", victim.ID)
	s.Reached[destroyed]++
	others, _ := s.mates(victim)
	for _, r := range append(others, victim) {
		for _, n := range s.members {
			for _, d := range n.drives {
				d.blobs.Damage(r.ID, 0)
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
}

func (s *Nodes) falseAlarm() error {
	for _, r := range s.neededBlobs() {
		if i := slices.IndexFunc(s.members, func(n *node) bool { return n.damage.Has(r.ID) }); i >= 0 {
			return fmt.Errorf("false damage: node %s reports blob %v, which is sound", s.members[i].id, r.ID)
		}
	}
	return nil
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

func (s *Nodes) missingCopy() error {
	for _, r := range s.neededBlobs() {
		sound := slices.DeleteFunc(s.holders(&r.BlobInfo), func(n *node) bool { return !n.isSound(&r.BlobInfo) })
		if len(sound) != len(r.Replicas) || len(sound) != min(r.Wanted, len(s.members)) {
			return fmt.Errorf("copies at rest: blob %v wants %d, lists %v, and has %d sound ones", r.ID, r.Wanted, r.Replicas, len(sound))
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
