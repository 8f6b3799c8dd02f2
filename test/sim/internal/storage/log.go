package storage

import (
	"maps"
	"math"
	"slices"
	"sort"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
)

// This file answers questions about the log and its past.

// entry is a log entry with the state after it.
type entry struct {
	cluster.Entry
	kv *state.Memory // nil in the entries that form the cluster
	// voidedAt has the last entry that has voided the votes of each node. Entries share it, so it
	// never changes.
	voidedAt map[fs.NodeID]uint64
	members  *fs.Event // nil until withGossip has read them
}

// next returns the entry that follows.
func (e *entry) next(after cluster.Entry, kv *state.Memory) *entry {
	next, voided := &entry{Entry: after, kv: kv, voidedAt: e.voidedAt}, fs.NodeID("")
	// partial: the runs have the newest level from the start, so no other command voids votes
	switch cmd := after.Command.(type) {
	case *command.VoidVotes:
		voided = cmd.Node
	case *command.PutNode:
		if cmd.Node.Witness { // no run repeats this for a witness
			voided = cmd.Node.ID
		}
	case *command.DrainNode:
		if cmd.Drain {
			voided = cmd.Node
		}
	}
	if voided != "" && after.Succeeded {
		next.voidedAt = map[fs.NodeID]uint64{}
		maps.Copy(next.voidedAt, e.voidedAt)
		next.voidedAt[voided] = after.Index
	}
	return next
}

// isVoid reports whether the log has voided the votes that a node gave after some index.
func (e *entry) isVoid(id fs.NodeID, after uint64) bool { return after < e.voidedAt[id] }

func (s *Nodes) index() uint64 { return uint64(len(s.log)) }

func (s *Nodes) at(index uint64) *entry { return s.log[index-1] }

func (s *Nodes) last() *entry { return s.at(s.index()) }

// ago returns the entry that was the last one some time ago.
func (s *Nodes) ago(d time.Duration) *entry {
	return s.log[max(0, sort.Search(len(s.log), func(i int) bool { return time.Since(s.log[i].Time) < d })-1)]
}

// try applies a command to a copy of the state. It returns the resulting entry, which is in no log.
func (s *Nodes) try(e *entry, cmd command.Command) *entry {
	kv := e.kv.Clone()
	reply, err := state.Apply(kv, e.Index+1, cmd)
	if err != nil {
		s.cfg.Failf("state: %T %+v would stop all nodes after entry %d: %v", cmd, cmd, e.Index, err)
	}
	succeeded := reply.Err == fs.CodeOK && (reply.Tx == nil || reply.Tx.Err == fs.CodeOK && reply.Tx.Index == e.Index+1)
	return e.next(cluster.Entry{View: state.NewView(kv), Index: e.Index + 1, Term: e.Term, Command: cmd, Succeeded: succeeded}, kv)
}

// mayRegister reports whether a mount's transaction could still register a blob after an entry.
func (s *Nodes) mayRegister(e *entry, tx blob.Tx, id fs.BlobID) bool {
	if e.Index < uint64(tx.Epoch) { // the session is opened later
		return true
	}
	b := fs.BlobInfo{ID: id, Length: 1, Replicas: []fs.NodeID{"voter 1", "voter 2"}}
	return s.try(e, &command.Tx{Tx: fs.Tx{ID: tx.ID, Epoch: tx.Epoch, Replicas: cluster.Replicas, Blobs: []fs.BlobInfo{b}}}).Succeeded
}

// recoveryShift is where a Raft term has the number of recoveries; see catalog.Position.
const recoveryShift = 20

// raftTerm returns the term that the nodes see for the number of a cluster.Term.
func (s *Nodes) raftTerm(number uint64) uint64 {
	count, _ := slices.BinarySearch(s.recoveries, number+1)
	return uint64(count)<<recoveryShift + number
}

// leastSince returns the least value that a property of a blob has had from an entry on.
func (s *Nodes) leastSince(index uint64, id fs.BlobID, of func(*state.BlobRecord) int) int {
	least := math.MaxInt
	for _, e := range s.log[index-1:] {
		if r := needed(e.View, id); r != nil {
			least = min(least, of(r))
		}
	}
	return least
}

// recordOf returns the record of a blob, or nil if the blob is not registered.
func recordOf(v state.View, id fs.BlobID) *state.BlobRecord {
	r, ok, err := v.BlobRecord(id)
	if !must.Get(ok, err) {
		return nil
	}
	return &r
}

// needed returns the record of a blob, or nil if the blob is garbage or not registered.
func needed(v state.View, id fs.BlobID) *state.BlobRecord {
	if r := recordOf(v, id); r != nil && (r.LiveBytes > 0 || !r.Stripe.IsZero()) {
		return r
	}
	return nil
}

func allBlobs(v state.View) []state.BlobRecord { return must.Get(v.Blobs(fs.BlobID{}, blob.ListMax)) }

func neededBlobs(v state.View) []state.BlobRecord {
	return slices.DeleteFunc(allBlobs(v), func(r state.BlobRecord) bool { return !r.Needed() })
}

func allStripes(v state.View) []state.StripeRecord {
	return must.Get(v.Stripes(fs.BlobID{}, blob.ListMax))
}

// mates returns the other blobs of a blob's stripe, and how many of them suffice to compute it.
func mates(v state.View, r *state.BlobRecord) (others []*state.BlobRecord, enough int) {
	stripe, _, err := v.Stripe(r.Stripe)
	for _, id := range must.Get(stripe, err).Blobs {
		if id != r.ID {
			others = append(others, recordOf(v, id))
		}
	}
	return others, stripe.Data
}

// isAvailable reports whether a blob has a copy that counts, or enough other blobs of its stripe have.
func isAvailable(v state.View, r *state.BlobRecord, counts func(*state.BlobRecord, fs.NodeID) bool) bool {
	isLost := func(r *state.BlobRecord) bool {
		return !slices.ContainsFunc(r.Replicas, func(id fs.NodeID) bool { return counts(r, id) })
	}
	if !isLost(r) {
		return true
	}
	others, enough := mates(v, r)
	return r.InStripe() && len(slices.DeleteFunc(others, isLost)) >= enough
}
