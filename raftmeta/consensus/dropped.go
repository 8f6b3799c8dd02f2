package consensus

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/storage"
)

// A leader has all committed entries, unless a voter that has forgotten some has elected it. Raft
// does not check that, and would replace this node's entries with the leader's. The code here
// refuses the messages of such a leader before Raft sees them. See DESIGN.md, "Old copies of a
// voter".

// changesMark begins a list of term changes. The leader sends it in a field that only older
// versions of hashicorp/raft read.
const changesMark = "starts="

func encodeChanges(changes ...storage.TermChange) []byte {
	return storage.AppendTermChanges([]byte(changesMark), changes...)
}

func parseChanges(field []byte) []storage.TermChange {
	if list, ok := bytes.CutPrefix(field, []byte(changesMark)); ok {
		return storage.ParseTermChanges(list)
	}
	return nil
}

// describeTerm adds to a message with log entries where the term of the entry before them begins. A
// voter that has forgotten its vote may have elected two leaders in one term, and then equal
// indexes and terms do not prove that two logs are equal.
func (a *Adapter) describeTerm(req *raft.AppendEntriesRequest) {
	if a.cfg.History == nil || isHeartbeat(req) {
		return
	}
	if c, ok := a.cfg.History.Applied().ChangeTo(req.PrevLogTerm); ok {
		//lint:ignore SA1019 see changesMark
		req.Leader = encodeChanges(c)
	}
}

// describeTerms adds all term changes to a snapshot, which does not show the entries that it
// contains.
func (a *Adapter) describeTerms(req *raft.InstallSnapshotRequest) {
	if a.cfg.History != nil {
		req.Leader = encodeChanges(a.cfg.History.Applied().Changes...)
	}
}

// checkEntries returns an error if m shows that its leader lacks entries that this node has
// applied.
func (a *Adapter) checkEntries(m *raft.AppendEntriesRequest) error {
	if a.cfg.History == nil {
		return nil
	}
	entries := []storage.Position{{Index: m.PrevLogEntry, Term: m.PrevLogTerm}}
	for _, e := range m.Entries {
		entries = append(entries, storage.Position{Index: e.Index, Term: e.Term})
	}
	//lint:ignore SA1019 see changesMark
	return a.checkLeader(raft.ServerID(m.ID), m.Term, entries, parseChanges(m.Leader))
}

// checkSnapshot is checkEntries for a snapshot. This node will never apply the entries in the
// snapshot, so it takes over the leader's term changes.
func (a *Adapter) checkSnapshot(m *raft.InstallSnapshotRequest) error {
	if a.cfg.History == nil {
		return nil
	}
	changes := parseChanges(m.Leader)
	last := []storage.Position{{Index: m.LastLogIndex, Term: m.LastLogTerm}}
	if err := a.checkLeader(raft.ServerID(m.ID), m.Term, last, changes); err != nil {
		return err
	}
	return a.cfg.History.Learn(changes)
}

func (a *Adapter) checkLeader(leader raft.ServerID, term uint64, entries []storage.Position, changes []storage.TermChange) error {
	// The term is read second, so that it is at least the one in which the applied entries were
	// committed.
	applied := a.cfg.History.Applied()
	if r := a.cfg.Raft(); r == nil || term < r.CurrentTerm() {
		return nil // an old leader need not have them, and Raft refuses it
	}
	if !slices.ContainsFunc(entries, applied.ExcludesEntry) && !slices.ContainsFunc(changes, applied.ExcludesChange) {
		return nil
	}
	err := fmt.Errorf("this node has applied the log up to entry %d of term %d, and %s, the leader of term %d, "+
		"lacks some of these entries", applied.Last.Index, applied.Last.Term, NodeOf(leader), term)
	a.cfg.Dropped(err)
	return fmt.Errorf("%w: %w", err, fs.ErrConflict)
}
