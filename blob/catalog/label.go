package catalog

import (
	"sync"

	"dfs/blob"
	"dfs/fs"
)

// A store keeps a label (blob.Tx) with each staged copy, so that the node can find out later whether
// to commit or drop the copy. For a mount's blob, the label is the mount's transaction. Copies that
// nodes make themselves belong to no transaction, and use the same fields as follows:
//
//	Session  why the copy was made: blob.RepairSession, blob.HealSession or fs.ParitySession
//	Seq      a Raft term and a Raft index, raised if necessary so that no label is used twice
//	Epoch    the exact Raft index at which the node read the blob's record

// IsReserved reports whether a session id marks copies that nodes make themselves. No mount gets such
// an id, and these sessions are never fenced.
func IsReserved(s fs.SessionID) bool { return s >= fs.ParitySession }

// Seq has the term in its upper bits and the index in its lower bits: enough for 2²⁰ terms and 2⁴⁴
// entries. A recovery of the cluster jumps to a larger term, but the lower 20 bits of that term begin
// at 0 again (raftmeta/solevoter.go).
const (
	indexBits = 44
	termBits  = 64 - indexBits
)

// Labels creates labels with ascending Seq. Each task that stages copies has its own Labels. If the
// callers pass their terms, the labels of a new leader are also greater than those of earlier leaders.
type Labels struct {
	mu   sync.Mutex
	last uint64
}

// Next returns a new label in the reserved session s. The caller has read the blob's record at the
// position at. term is the leader term in which it will register the copy; 0: unknown, or not needed.
func (l *Labels) Next(s fs.SessionID, at Position, term uint64) blob.Tx {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last = max(l.last+1, term<<indexBits|at.Index)
	return blob.Tx{ID: fs.TxID{Session: s, Seq: l.last}, Epoch: fs.Epoch(at.Index)}
}

// labelIndex returns the index in Seq. It is at least the index at which the blob's record was read.
func labelIndex(t blob.Tx) uint64 { return t.ID.Seq & (1<<indexBits - 1) }

// labelTerm returns the term in Seq, shortened by shortTerm; 0: unknown.
func labelTerm(t blob.Tx) uint64 { return t.ID.Seq >> indexBits }

// shortTerm returns the lower termBits bits of a term.
func shortTerm(term uint64) uint64 { return term << indexBits >> indexBits }
