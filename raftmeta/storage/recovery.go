package storage

import (
	"fmt"

	"github.com/hashicorp/raft"

	"dfs/fs"
)

// Recovery says how a node must start.
type Recovery struct {
	HasState bool // the node has been a member of a cluster
	Restore  bool // Raft must first restore the newest snapshot, which has changes that the state lacks
	// Begin is the log entry after which Raft begins to replay the log: the last one that the state has
	// applied, if the state knows the members then, or the last one in the newest snapshot.
	Begin     uint64
	Members   *Members           // at Begin; nil: there are none yet
	Snapshots raft.SnapshotStore // makes Raft begin there
}

// Recover must be called after Open and before Raft starts. It checks that the snapshot and the log
// together have all entries that the state has applied, without a gap. ErrCorrupt: they do not, or
// the newest snapshot is needed and damaged, or the node's votes are lost.
//
// A node may be killed after it has received a snapshot, and before Raft has deleted the old log. That
// log then ends before the snapshot, or has a different term at the snapshot's last index. In both
// cases, Recover deletes the entries up to that index.
func (s *Store) Recover() (Recovery, error) {
	hasState, err := raft.HasExistingState(s.Log, s.Log, s.Snapshots)
	if err != nil {
		return Recovery{}, fmt.Errorf("look for an existing log or snapshot: %w", err)
	}
	list, err := s.Snapshots.List()
	if err != nil {
		return Recovery{}, fmt.Errorf("list the snapshots: %w", err)
	}
	r, snapshot := Recovery{HasState: hasState, Snapshots: s.Snapshots}, &raft.SnapshotMeta{}
	if len(list) > 0 {
		snapshot = list[0]
		r.Begin, r.Members = snapshot.Index, MembersIn(snapshot)
	}
	at, members := s.State.LastWrite()
	x := indexes{snapshot: snapshot.Index, applied: at.Index}
	x.logFirst, x.logLast, err = s.Log.Bounds()
	if err == nil {
		err = x.checkComplete()
	}
	if err == nil && hasState {
		err = s.checkVotes()
	}
	if err != nil {
		return Recovery{}, err
	}
	r.Restore = s.Log.ChangesState(x.applied, x.snapshot)
	if x.stateIsAfterSnapshot() && members != nil {
		r.Begin, r.Members, r.Snapshots = at.Index, members, &startStore{s.Snapshots, asSnapshot(members, at)}
		if x.logBeginsAfterSnapshot() {
			s.Log.SetSnapshotEnd(Position{Index: snapshot.Index, Term: snapshot.Term})
		}
	}
	logIsStale := x.logEndsBeforeSnapshot()
	if x.logHasEndOfSnapshot() && !x.stateIsAfterSnapshot() {
		var end raft.Log
		if err := s.Log.GetLog(x.snapshot, &end); err != nil {
			return Recovery{}, fmt.Errorf("read the last entry of the newest snapshot from the log: %w", err)
		}
		logIsStale = end.Term != snapshot.Term
		// A stale log does not tell what the snapshot has changed.
		r.Restore = r.Restore || logIsStale && x.stateIsBeforeSnapshot()
	}
	if r.Restore || logIsStale {
		if err := s.checkSnapshot(snapshot.ID); err != nil {
			return Recovery{}, err
		}
	}
	if logIsStale {
		return r, s.Log.DeleteRange(x.logFirst, min(x.logLast, x.snapshot))
	}
	return r, nil
}

// indexes says which log entries a node finds on its disk. Each index is 0 if there is no such entry.
type indexes struct {
	logFirst, logLast uint64
	snapshot          uint64 // the last entry in the newest snapshot
	applied           uint64 // the last entry that the state has applied
}

func (x indexes) stateIsAfterSnapshot() bool   { return x.applied > x.snapshot }
func (x indexes) stateIsBeforeSnapshot() bool  { return x.applied < x.snapshot }
func (x indexes) logBeginsAfterSnapshot() bool { return 0 < x.snapshot && x.snapshot < x.logFirst }
func (x indexes) logEndsBeforeSnapshot() bool  { return 0 < x.logLast && x.logLast < x.snapshot }

func (x indexes) logHasEndOfSnapshot() bool {
	return 0 < x.logFirst && x.logFirst <= x.snapshot && x.snapshot <= x.logLast
}

// checkComplete returns ErrCorrupt if an entry is neither in the snapshot nor in the log.
func (x indexes) checkComplete() error {
	if end := max(x.logLast, x.snapshot); x.applied > end {
		return fmt.Errorf("the state has applied entry %d, but the log ends at %d: %w", x.applied, end, fs.ErrCorrupt)
	}
	if x.logFirst > x.snapshot+1 {
		return fmt.Errorf("the log begins at entry %d, but the newest snapshot ends at %d: %w",
			x.logFirst, x.snapshot, fs.ErrCorrupt)
	}
	return nil
}

// checkVotes returns ErrCorrupt if the stable store has no term. It is called for a node with a log
// or a snapshot. Such a node has stored a term before, and with it its votes, which it must not
// forget.
func (s *Store) checkVotes() error {
	term, err := s.Log.GetUint64([]byte("CurrentTerm"))
	if err == nil && term == 0 {
		err = fmt.Errorf("the votes of this node are lost: %w", fs.ErrCorrupt)
	}
	return err
}

// checkSnapshot verifies the snapshot that Raft will restore. Raft itself would continue with an
// older snapshot if this one were damaged, and then entries would be missing.
func (s *Store) checkSnapshot(id string) error {
	_, file, err := s.Snapshots.Open(id)
	if err != nil {
		return fmt.Errorf("open snapshot %s: %w", id, fs.Unreadable(err))
	}
	return file.Close()
}

// estimateStateSize sets StateDB.Size for a state that an older version of dfs has written. The estimate
// is usually too high: the size of the newest snapshot and of the verified log entries, but at most the
// disk space of the state's files.
func (s *Store) estimateStateSize() error {
	list, err := s.Snapshots.List()
	if err != nil {
		return fmt.Errorf("list the snapshots: %w", err)
	}
	size := s.Log.BytesWritten()
	if len(list) > 0 {
		size += list[0].Size
	}
	used, err := s.State.DiskUsage()
	if err != nil {
		return fmt.Errorf("measure the files of the state: %w", err)
	}
	s.State.SetSize(min(size, used))
	return nil
}

// MembersIn returns the members at the time of a snapshot.
func MembersIn(m *raft.SnapshotMeta) *Members {
	return &Members{Index: m.ConfigurationIndex, Configuration: raft.EncodeConfiguration(m.Configuration)}
}

// asSnapshot describes the state as if it were a snapshot, from which Raft can begin.
func asSnapshot(m *Members, at Position) *raft.SnapshotMeta {
	return &raft.SnapshotMeta{Version: raft.SnapshotVersionMax, ID: "state", Index: at.Index, Term: at.Term,
		Configuration: raft.DecodeConfiguration(m.Configuration), ConfigurationIndex: m.Index}
}

// startStore is a SnapshotStore that shows Raft another snapshot the first time it asks. It does so
// when it starts, and with NoSnapshotRestoreOnStart it does not open the snapshot.
type startStore struct {
	*SnapshotStore
	first *raft.SnapshotMeta
}

// List implements raft.SnapshotStore.
func (s *startStore) List() ([]*raft.SnapshotMeta, error) {
	if m := s.first; m != nil {
		s.first = nil
		return []*raft.SnapshotMeta{m}, nil
	}
	return s.SnapshotStore.List()
}
