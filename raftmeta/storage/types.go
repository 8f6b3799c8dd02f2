package storage

import (
	"dfs/raftmeta/storage/internal/ondisk"
	"dfs/raftmeta/storage/internal/raftlog"
	"dfs/raftmeta/storage/internal/snapshot"
	"dfs/raftmeta/storage/internal/statedb"
)

// The types of the packages below internal, which document their methods and fields.
type (
	Config   = ondisk.Config   // the configuration of a Store
	Position = ondisk.Position // a place in the Raft log

	Log           = raftlog.Log    // the Raft log and Raft's stable store
	SnapshotStore = snapshot.Store // Raft's store of snapshot files

	StateDB       = statedb.StateDB       // the state of the metadata
	ReadView      = statedb.ReadView      // the state after one log entry
	Loaded        = statedb.Loaded        // a state from a snapshot file, not in use yet
	Checkpoint    = statedb.Checkpoint    // a Position, and the checksum of the state there
	StateChecksum = statedb.StateChecksum // the checksum of all keys and values
	Members       = statedb.Members       // who takes part in Raft
)

// Snapshot is the state after one log entry.
//
// Deprecated: Use ReadView.
type Snapshot = ReadView

// ParseCheckpoint is the reverse of Checkpoint.Encode. It returns ErrCorrupt for data of another length.
func ParseCheckpoint(b []byte) (Checkpoint, error) { return statedb.ParseCheckpoint(b) }
