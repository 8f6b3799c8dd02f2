package fs

import (
	"fmt"
	"time"
)

// RepairSettings are the operator's limits for copying file data between nodes. With the zero value,
// nodes use what users leave idle.
type RepairSettings struct {
	BytesPerSecond uint64 // for each node, in each direction; 0: no limit
	PausedUntil    Time   // no work begins earlier
}

// RepairRateMin is the lowest limit, in bytes per second. Below it, a task could exceed its time-out.
const RepairRateMin = 1 << 20

// Validate returns ErrInvalid if the limit is too low.
func (s RepairSettings) Validate() error {
	if s.BytesPerSecond != 0 && s.BytesPerSecond < RepairRateMin {
		return fmt.Errorf("a limit of %d bytes per second is too low; give at least 1MiB, or pause the repair: %w",
			s.BytesPerSecond, ErrInvalid)
	}
	return nil
}

// IsPaused reports whether the pause lasts beyond now.
func (s RepairSettings) IsPaused(now Time) bool { return now < s.PausedUntil }

// Relocation describes the leader's work on blobs that lack replicas, or have them in the wrong
// places. Began and Copied start again when the nodes change, and when new work follows an idle time.
type Relocation struct {
	Running     bool
	Began       Time
	Done        float64 // share of the work, 0 … 1
	Copied      uint64  // replicas that were made since Began
	CopiedBytes uint64
	Stuck       uint64 // blobs that have too few replicas, because no node could take another one

	// The fields below are zero from leaders of older versions.

	// Counted says that the leader has counted all blobs at risk since the nodes last changed.
	Counted bool
	// AtRiskBytes has the blobs that lack copies on working nodes, by the copies that they have left:
	// none, one, two, and more. A lost blob of a stripe has one more than the stripe has spare blobs.
	AtRiskBytes    [4]uint64
	LeftBytes      uint64 // still to be copied
	BytesPerSecond uint64 // in the last half minute
	// Unmovable counts the blobs of draining nodes that no working node has intact.
	Unmovable uint64 `json:",omitempty"`
	// Stranded counts the Stuck blobs that are on draining nodes.
	Stranded uint64 `json:",omitempty"`
	// NoSpaceBytes is the size of the copies that Stuck blobs lack, as far as full nodes could take them.
	NoSpaceBytes uint64 `json:",omitempty"`
	// Obstacles says why some of the work waits, with a line for each reason.
	Obstacles string `json:",omitempty"`
}

// TimeLeft estimates when the work ends; 0: unknown.
func (r *Relocation) TimeLeft() time.Duration {
	if r.BytesPerSecond == 0 || r.LeftBytes == 0 {
		return 0
	}
	const secondsMax = 1 << 32 // fits into a Duration
	return time.Duration(min(r.LeftBytes/r.BytesPerSecond+1, secondsMax)) * time.Second
}
