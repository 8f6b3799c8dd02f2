// Package ondisk has what the log, the state and the snapshots have in common: their configuration,
// the stored forms of positions and values, and calls that sync files.
package ondisk

import (
	"log/slog"
	"time"

	"dfs/fs"
	"dfs/fs/keyring"
	"dfs/raftmeta/space"
)

// Config is the configuration of a Store. Dir, Logger and Fail are required.
type Config struct {
	Dir    string      // the node's metadata directory, which the caller has locked
	Disk   *space.Disk // the disk of Dir, from WaitForSpace; if nil, Open opens it
	Logger *slog.Logger
	Faults fs.Faults
	Keys   *keyring.Keys // encrypt everything; nil: nothing is encrypted

	// Fail is called when the log or the state has failed, or is damaged. It must stop the node,
	// and its argument tells the operator what to do. It is called from any goroutine, Raft's
	// included, so it must not wait for Raft to stop.
	Fail func(error)
	// Synced, if not nil, is called after each write of log entries with the time that the write
	// and its sync took. It must not block.
	Synced func(time.Duration)
	// IsLeader, if not nil, reports whether Raft leads now. Then the log accepts commands before
	// they are synced, and the caller must use WaitSynced and SyncedUpTo.
	IsLeader func() bool

	// SegmentBytes is the size of the log's files, and MemtableBytes that of the state's memtables.
	// The default, which is also the maximum, depends on the size of the disk: 16 to 64 MiB.
	SegmentBytes  int
	MemtableBytes int64
	// LogCacheBytes is how many bytes of log entries are kept in memory. Default 16 MiB; a negative
	// value switches the cache off.
	LogCacheBytes int
}

// VerifyRate is how many bytes a node verifies per second, of what it had no time for when it started.
const VerifyRate = 128 << 20
