// Package state is the replicated metadata of the cluster: a deterministic state machine.
//
// All metadata lies in one ordered key-value map, a [KV]. [Apply] executes one command on it,
// completely or not at all, and returns a [Reply]. A [View] reads the map. There are no clocks,
// random numbers, goroutines or other inputs, so equal sequences of commands produce equal maps on
// every node. [Digest] compares two maps, and [Check] verifies one. The POSIX rules of every fs.Op
// are implemented here and nowhere else.
//
// Caveat: a refused command and an error are different things. A refusal is part of the [Reply].
// An error of Apply means that the store is broken, or that the command comes from a newer version:
// the map must then be discarded and the node must stop.
//
// DESIGN.md describes the keys, the invariants, and the life cycle of blobs, orphans and stored
// results.
package state

import (
	"crypto/sha256"
	"encoding/binary"

	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/check"
	"dfs/raftmeta/state/internal/machine"
	"dfs/raftmeta/state/internal/record"
)

// Apply executes one decoded command, the entry at a Raft index. A refused command leaves kv
// unchanged, with two exceptions. A refused Tx still stores its result, and deletes the older
// results that its Done releases. A Tx that must wait for a tail frees a part of it.
//
// An error means that the store is broken or that the command is unknown. The node must then stop,
// and kv must be discarded. Apply keeps no reference to cmd.
func Apply(kv KV, index uint64, cmd command.Command) (Reply, error) {
	return machine.Apply(kv, index, cmd)
}

// Reply is the result of a command.
type Reply = machine.Reply

// Answer is the former name of Reply.
//
// Deprecated: Use Reply.
type Answer = Reply

// Digest hashes all keys and values of the state, in order. Two states are equal exactly if their
// digests are equal.
func Digest(r Reader) ([32]byte, error) {
	h := sha256.New()
	err := r.Scan([]byte(record.KeysFrom), []byte(record.KeysTo), func(key, value []byte) bool {
		var lengths [16]byte
		binary.BigEndian.PutUint64(lengths[:8], uint64(len(key)))
		binary.BigEndian.PutUint64(lengths[8:], uint64(len(value)))
		for _, part := range [][]byte{lengths[:], key, value} {
			h.Write(part) // hash.Hash never returns an error
		}
		return true
	})
	return [32]byte(h.Sum(nil)), err
}

// Check verifies the invariants of DESIGN.md on a whole state: it counts everything again and
// compares. The error joins all contradictions that it found. For tests and operators.
func Check(r Reader) error { return CheckWithProgress(r, func(float64) {}) }

// CheckWithProgress is Check, and calls progress from time to time with the share of the work that
// is done, 0 … 1.
func CheckWithProgress(r Reader, progress func(share float64)) error {
	return check.Run(r, check.Part, progress)
}

// The stores of the state.
type (
	Reader  = record.Reader  // reads an ordered map
	KV      = record.KV      // an ordered map
	Memory  = record.Memory  // a KV in memory
	Overlay = record.Overlay // a KV that buffers writes above a Reader
)

// NewMemory returns an empty Memory.
func NewMemory() *Memory { return record.NewMemory() }

// NewOverlay returns an Overlay without writes.
func NewOverlay(base Reader) *Overlay { return record.NewOverlay(base) }

// The records that a View returns.
type (
	Config        = record.Config
	Stats         = record.Stats
	SessionRecord = record.SessionRecord
	BlobRecord    = record.BlobRecord
	StripeRecord  = record.StripeRecord
)

// After each of these errors the node must stop.
var (
	ErrFormat = record.ErrFormat // a record has an unknown format version
	ErrTooOld = record.ErrTooOld // the state or the log has an unknown feature level
	ErrBroken = record.ErrBroken // the state contradicts itself
)

// The feature levels that other packages ask for; see DESIGN.md, "Feature levels".
const (
	LevelMovedHistory      = record.LevelMovedHistory
	LevelPacking           = record.LevelPacking
	LevelAlerts            = record.LevelAlerts
	LevelLockNotes         = record.LevelLockNotes
	LevelMachines          = record.LevelMachines
	LevelCheckBackups      = record.LevelCheckBackups
	LevelPlacement         = record.LevelPlacement
	LevelSnapshots         = record.LevelSnapshots
	LevelStripes           = record.LevelStripes
	LevelPolicies          = record.LevelPolicies
	LevelStorageOnly       = record.LevelStorageOnly
	LevelSnapshotOrigins   = record.LevelSnapshotOrigins
	LevelFlushMounts       = record.LevelFlushMounts
	LevelAccountRemovals   = record.LevelAccountRemovals
	LevelAbsences          = record.LevelAbsences
	LevelMirrors           = record.LevelMirrors
	LevelMirrorChecks      = record.LevelMirrorChecks
	LevelBackups           = record.LevelBackups
	LevelVoidVotes         = record.LevelVoidVotes
	LevelRepair            = record.LevelRepair
	LevelSuspensions       = record.LevelSuspensions
	LevelOverdraft         = record.LevelOverdraft
	LevelTrash             = record.LevelTrash
	LevelGroupQuotas       = record.LevelGroupQuotas
	LevelTrashOwners       = record.LevelTrashOwners
	LevelBackupHosts       = record.LevelBackupHosts
	LevelActors            = record.LevelActors
	LevelSquash            = record.LevelSquash
	LevelExtraCharges      = record.LevelExtraCharges
	LevelFreeingReports    = record.LevelFreeingReports
	LevelHistory           = record.LevelHistory
	LevelWitnesses         = record.LevelWitnesses
	LevelDowngrades        = record.LevelDowngrades
	LevelManyLeases        = record.LevelManyLeases
	LevelSnapshotSlots     = record.LevelSnapshotSlots
	LevelSuspensionNumbers = record.LevelSuspensionNumbers
	NewestLevel            = record.NewestLevel
)

// CheckKnown returns ErrNotSupported if an older node in the cluster may not know a command. Such a
// node would stop at it, so the leader must not write the command to the log. level returns the
// feature level of the cluster.
func CheckKnown(cmd command.Command, level func() (uint64, error)) error {
	return record.CheckKnown(cmd, level)
}

// EncodeCommand encodes a command for the log of a cluster that has at least a feature level.
func EncodeCommand(cmd command.Command, level uint64) []byte {
	if level < record.LevelTags {
		return command.Encode(cmd)
	}
	return command.EncodeTagged(cmd)
}
