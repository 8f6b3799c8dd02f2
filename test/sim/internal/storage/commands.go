package storage

import (
	"cmp"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
)

// This file has the rules by which the state machine must refuse commands. They need only the metadata, so
// they also judge the commands that probes.go tries.

// transition is a command that the state machine has accepted.
type transition struct {
	*Nodes
	before, after *entry
}

func (s *Nodes) checkTransition(before, after *entry) {
	t := transition{s, before, after}
	// partial: the other commands claim nothing about copies
	switch cmd := after.Command.(type) {
	case *command.Tx:
		for i := range cmd.Blobs {
			t.checkNewBlob(cmd.Blobs[i].ID, cmd.StagedAfter)
		}
		t.checkMappings(cmd)
	case *command.SetReplicas:
		t.checkReplicas(cmd)
	case *command.MakeStripe:
		t.checkNewStripe(cmd)
	case *command.DissolveStripe:
		t.checkDissolution(cmd)
	case *command.DeleteBlobs:
		for _, id := range cmd.Blobs {
			if needed(before.View, id) != nil && needed(after.View, id) == nil {
				t.failf("garbage", "blob %v is needed", id)
			}
		}
	}
	t.checkEndedStripes()
}

func (t transition) failf(check, format string, args ...any) {
	t.cfg.Failf("%s: the state machine accepts %T %+v after entry %d, but %s", check, t.after.Command, t.after.Command,
		t.before.Index, fmt.Sprintf(format, args...))
}

// membersOf leaves out the nodes that were removed.
func (t transition) membersOf(ids []fs.NodeID) []fs.NodeID {
	return slices.DeleteFunc(slices.Clone(ids), func(id fs.NodeID) bool { return must.Get(t.before.Removed(id)) })
}

// takers returns the members that are not draining.
func (t transition) takers() (ids []fs.NodeID) {
	for _, n := range must.Get(t.before.Nodes()) {
		if !n.Draining {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// checkNotVoid looks at the nodes whose copies were staged or verified after an index. Old mounts and
// full nodes name no index.
func (t transition) checkNotVoid(ids []fs.NodeID, after uint64) {
	for _, id := range t.membersOf(ids) {
		if after != 0 && t.before.isVoid(id, after) {
			t.failf("void vote", "the votes of node %s were voided after entry %d", id, after)
		}
	}
}

// checkTargets looks at the nodes on which the upkeep puts copies.
func (t transition) checkTargets(ids []fs.NodeID, after uint64) {
	t.checkNotVoid(ids, after)
	for _, id := range ids {
		if must.Get(t.before.Removed(id)) || after != 0 && !slices.Contains(t.takers(), id) {
			t.failf("drain", "node %s is draining or removed", id)
		}
	}
}

// record returns a blob that the command has changed, and checks that repair will find it.
func (t transition) record(id fs.BlobID) *state.BlobRecord {
	r := recordOf(t.after.View, id)
	if r == nil {
		t.failf("copies", "blob %v is not registered", id)
	}
	if len(slices.Compact(slices.Sorted(slices.Values(r.Replicas)))) < len(r.Replicas) {
		t.failf("copies", "blob %v lists %v", id, r.Replicas)
	}
	if isShort := r.Needed() && len(t.membersOf(r.Replicas)) < r.Wanted; isShort != r.UnderReplicated {
		t.failf("copies", "the mark for repair is wrong: %+v", r)
	}
	return r
}

func replicasByPolicy(r *state.BlobRecord) int { return cmp.Or(r.Policy.Replicas, cluster.Replicas) }

func (t transition) checkNewBlob(id fs.BlobID, stagedAfter uint64) {
	r, takers := t.record(id), t.takers()
	if recordOf(t.before.View, id) != nil {
		t.failf("copies", "blob %v was registered already", id)
	}
	if len(t.membersOf(r.Replicas)) < cluster.MinReplicas || r.Needed() && r.Wanted != replicasByPolicy(r) {
		t.failf("copies", "blob %v lists %v, and wants %d", id, r.Replicas, r.Wanted)
	}
	t.checkNotVoid(r.Replicas, stagedAfter)
	isTaker := func(id fs.NodeID) bool { return slices.Contains(takers, id) }
	if stagedAfter != 0 && len(takers) > 0 && !slices.ContainsFunc(r.Replicas, isTaker) {
		t.failf("drain", "only draining nodes have voted for blob %v", id)
	}
}

// checkMappings verifies that no file uses a blob again that the nodes may be deleting.
func (t transition) checkMappings(tx *command.Tx) {
	for _, op := range tx.Ops {
		w, ok := op.(*fs.Write)
		for i := 0; ok && i < len(w.Extents); i++ {
			id := w.Extents[i].Blob
			if old := recordOf(t.before.View, id); old != nil && old.LiveBytes == 0 && recordOf(t.after.View, id).LiveBytes > 0 {
				t.failf("garbage", "blob %v was not in use any more", id)
			}
		}
	}
}

func (t transition) checkReplicas(c *command.SetReplicas) {
	r := t.record(c.Blob)
	t.checkTargets(c.Add, c.CheckedAfter)
	t.checkList(c, r)
	if len(c.Remove) > 0 && c.CheckedAfter != 0 {
		t.checkNotVoid(r.Replicas, c.CheckedAfter)
		if r.Needed() && len(t.membersOf(r.Replicas)) < r.Wanted {
			t.failf("removal", "blob %v wants %d copies, and is left with %v", r.ID, r.Wanted, r.Replicas)
		}
	}
	isMember := func(_ *state.BlobRecord, id fs.NodeID) bool { return !must.Get(t.before.Removed(id)) }
	if r.Needed() && !isAvailable(t.after.View, r, isMember) && isAvailable(t.before.View, recordOf(t.before.View, r.ID), isMember) {
		t.failf("removal", "blob %v loses its last copy", r.ID)
	}
	if stripe, _, _ := t.after.Stripe(r.Stripe); r.InStripe() && !stripe.Dissolving {
		t.checkSpread(&stripe)
	}
}

// checkList verifies that a blob lists the nodes that a command says.
func (t transition) checkList(c *command.SetReplicas, r *state.BlobRecord) {
	old := recordOf(t.before.View, c.Blob).Replicas
	for _, id := range t.membersOf(slices.Concat(old, c.Add, r.Replicas)) {
		stays := (slices.Contains(old, id) || slices.Contains(c.Add, id)) && !slices.Contains(c.Remove, id)
		if stays != slices.Contains(r.Replicas, id) {
			t.failf("copies", "blob %v has listed %v, and now lists %v", r.ID, old, r.Replicas)
		}
	}
}

func (t transition) checkSpread(s *state.StripeRecord) {
	var used []fs.NodeID
	for _, id := range s.Blobs {
		for _, n := range t.membersOf(recordOf(t.after.View, id).Replicas) {
			if slices.Contains(used, n) {
				t.failf("stripe", "node %s has two of its blobs", n)
			}
			used = append(used, n)
		}
	}
}

func (t transition) checkNewStripe(c *command.MakeStripe) {
	for i := range c.Data {
		if old := recordOf(t.before.View, c.Data[i].Blob); old == nil || old.LiveBytes == 0 || old.InStripe() {
			t.failf("stripe", "blob %v is not in use, or is in a stripe", c.Data[i].Blob)
		}
		t.checkList(&c.Data[i], t.record(c.Data[i].Blob))
	}
	stripe, _, _ := t.after.Stripe(c.Parity[0].ID)
	t.checkSpread(&stripe)
	for _, id := range stripe.Blobs {
		r := t.record(id)
		if len(r.Replicas) != 1 || r.Stripe != c.Parity[0].ID || r.Length > c.Parity[0].Length {
			t.failf("stripe", "it has the blob %+v", r)
		}
		t.checkTargets(r.Replicas, c.CheckedAfter)
	}
}

func (t transition) checkDissolution(c *command.DissolveStripe) {
	stripe, _, _ := t.before.Stripe(c.Stripe)
	for _, id := range stripe.Blobs {
		r := t.record(id)
		if r.LiveBytes > 0 && c.End {
			t.checkNotVoid(r.Replicas, c.CheckedAfter)
		}
		if r.LiveBytes > 0 && r.Wanted != replicasByPolicy(r) {
			t.failf("stripe", "blob %v wants only %d copies", id, r.Wanted)
		}
	}
}

// checkEndedStripes verifies that no blob in use loses its parity before it has its replicas.
func (t transition) checkEndedStripes() {
	for _, stripe := range allStripes(t.before.View) {
		if _, exists, _ := t.after.Stripe(stripe.ID()); exists {
			continue
		}
		for _, id := range stripe.Blobs {
			r := needed(t.after.View, id)
			if r != nil && len(t.membersOf(r.Replicas)) < min(replicasByPolicy(r), len(must.Get(t.before.Nodes()))) {
				t.failf("stripe", "blob %v loses its parity, and lists only %v", id, r.Replicas)
			}
		}
	}
}
