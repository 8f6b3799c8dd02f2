package catalog

import (
	"slices"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// Action is what a node does with one copy of a blob.
type Action int

const (
	Keep    Action = iota // do nothing
	Commit                // make a staged copy live
	Drop                  // delete the copy if nobody has staged it again since
	Surplus               // Drop, if another node has the blob
	Unknown               // the copy is not listed, but the metadata may be old or the blob lacks copies: leave and count it
)

// moment is what the metadata says at one moment.
type moment struct {
	state.View
	at Position
	// complete says that the metadata contains all entries that were committed before the process with
	// the copies was started. So it also contains the entry because of which a live copy was made live.
	complete bool
}

// actionFor implements the table in blob/replica/DESIGN.md, section "Settle", for one copy on a node.
func actionFor(node fs.NodeID, m *moment, e *blob.Entry) (Action, error) {
	r, known, err := m.BlobRecord(e.ID)
	listed := known && slices.Contains(r.Replicas, node)
	switch {
	case err != nil:
		return Keep, err
	case !e.Staged && listed:
		return Keep, nil
	case !listed && r.UnderReplicated:
		return Unknown, nil
	case !e.Staged && m.complete && known:
		return Surplus, nil
	case !e.Staged && m.complete:
		return Drop, nil
	case !e.Staged:
		return Unknown, nil
	case listed && e.Tx.ID.Session == blob.RepairSession && uint64(e.Tx.Epoch) > m.at.Index:
		return Keep, nil // this metadata is behind: the replica may have been removed since, and is being added again
	case listed:
		return Commit, nil
	case known:
		return actionForSurplus(node, m, e)
	}
	return actionForUnregistered(node, m, e)
}

// actionForSurplus handles a staged copy of a blob that the metadata lists, but not on this node.
func actionForSurplus(node fs.NodeID, m *moment, e *blob.Entry) (Action, error) {
	over := true // the transaction was decided, or the stripe was made
	switch e.Tx.ID.Session {
	case blob.HealSession:
		over = labelIndex(e.Tx) <= m.at.Index
	case blob.RepairSession:
		var err error
		if over, err = isAbandoned(node, m, e.Tx); err != nil {
			return Keep, err
		}
	}
	if over {
		return Drop, nil
	}
	return Keep, nil
}

// isAbandoned reports whether the log can no longer list a copy that a leader has had staged: the
// leader's term is over, or the node's vote is void.
func isAbandoned(node fs.NodeID, m *moment, label blob.Tx) (bool, error) {
	voidedAt, err := m.VoidedAt(node)
	term := labelTerm(label)
	return m.complete && term != 0 && (term < shortTerm(m.at.Term) || uint64(label.Epoch) < voidedAt), err
}

// actionForUnregistered handles a staged copy of a blob that is not in the metadata: not yet, or
// not any more.
func actionForUnregistered(node fs.NodeID, m *moment, e *blob.Entry) (Action, error) {
	var over bool
	var err error
	switch session := e.Tx.ID.Session; {
	case session == fs.ParitySession:
		over, err = isAbandoned(node, m, e.Tx)
	case IsReserved(session):
		over = labelIndex(e.Tx) <= m.at.Index
	case session == e.ID.Session:
		var outcome state.Outcome
		outcome, err = m.Outcome(e.Tx.ID, e.Tx.Epoch)
		over = outcome != state.Undecided
	default: // only the blob's own session can register it
		over, err = hasEnded(m.View, e.ID.Session)
	}
	if err != nil || !over {
		return Keep, err
	}
	return Drop, nil
}

// hasEnded reports whether a session has existed and has ended.
func hasEnded(v state.View, id fs.SessionID) (bool, error) {
	_, lives, err := v.Session(id)
	if err != nil || lives {
		return false, err
	}
	outcome, err := v.Outcome(fs.TxID{Session: id, Seq: 1}, 0)
	return outcome == state.Forgotten, err
}
