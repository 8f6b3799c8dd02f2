package state

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// Outcome says whether a transaction has committed, as far as the state still knows.
type Outcome uint8

// The outcomes. Only Undecided can change, except that Committed and Aborted can become Forgotten.
const (
	// Undecided: the transaction may still commit.
	Undecided Outcome = iota
	// Committed: the transaction was applied.
	Committed
	// Aborted: the transaction was refused or aborted.
	Aborted
	// Forgotten: the transaction can no longer commit, but may have done so before: its result has
	// been deleted. If it did commit, its blobs were added to the blob table at that time.
	Forgotten
)

func (o Outcome) String() string {
	switch o {
	case Undecided:
		return "undecided"
	case Committed:
		return "committed"
	case Aborted:
		return "aborted"
	}
	return "forgotten"
}

// Outcome returns the outcome of a transaction. A storage node may drop a blob that is staged under
// the transaction if the outcome is not Undecided and the blob is not in the blob table. It must
// ask for the outcome first, or ask both on one read view: otherwise the transaction could commit
// between the two questions. DESIGN.md explains why the result of this check stays true.
func (v clusterView) Outcome(tx fs.TxID, epoch fs.Epoch) (Outcome, error) {
	s, err := record.ReadSession(v.r, tx.Session)
	if err != nil {
		return Undecided, err
	}
	if s == nil {
		return v.outcomeWithoutSession(tx.Session)
	}
	if s.Epoch != epoch {
		// session ids are never reused, so no session will ever have this id and epoch
		return Aborted, nil
	}
	result, err := record.ReadResult(v.r, tx)
	switch {
	case err != nil:
		return Undecided, err
	case result != nil && result.Err == fs.CodeOK:
		return Committed, nil
	case result != nil:
		return Aborted, nil
	case tx.Seq < s.Done:
		return Forgotten, nil
	}
	return Undecided, nil
}

// outcomeWithoutSession returns the outcome of a transaction whose session does not exist: either
// the session has ended, or this state is too old to contain it.
func (v clusterView) outcomeWithoutSession(id fs.SessionID) (Outcome, error) {
	var n record.Counters
	initialized, err := record.ReadCounters(v.r, &n)
	if err != nil || !initialized || id >= n.NextSession {
		return Undecided, err
	}
	return Forgotten, nil
}
