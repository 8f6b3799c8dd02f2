package succession

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs/retry"
)

const (
	// StallMax is how long a leader may commit nothing while entries wait.
	StallMax = 30 * time.Second

	// A stall is measured in checks, not by the clock. So a pause of the process counts as one check.
	checkPause = time.Second
	checksMax  = int(StallMax / checkPause)
	// readyChecks is how long the followers must have been ready. When one has been busy, Raft may take a
	// time-out of 5 s and a pause of 10 s until it sends the entries again.
	readyChecks = 20
)

// AwaitStall returns nil when the leader has committed nothing for StallMax although entries were
// waiting, and the other voters could commit without it. It returns an error when ctx ends.
func (t Term) AwaitStall(ctx context.Context) error {
	var commit standstill
	logs := map[raft.ServerID]standstill{} // of the followers
	ready := 0                             // checks in a row
	for {
		if err := retry.Sleep(ctx, checkPause); err != nil {
			return err
		}
		if !t.entriesWait() {
			commit = standstill{}
			clear(logs)
			continue
		}
		followers, majority := t.followers()
		commit = commit.after(t.Raft.CommitIndex())
		for _, f := range followers {
			logs[f.ID] = logs[f.ID].after(f.lastLog)
		}
		// A follower that is catching up may soon complete the majority.
		followers = slices.DeleteFunc(followers, func(f follower) bool { return !logs[f.ID].isSuspect() })
		if !commit.isSuspect() || !t.areReady(ctx, followers, majority) {
			ready = 0
			continue
		}
		ready++
		if ready > readyChecks && t.Raft.CommitIndex() == commit.index {
			return nil
		}
	}
}

// entriesWait reports whether entries wait for a commit, and not for the state machine.
func (t Term) entriesWait() bool {
	commit := t.Raft.CommitIndex()
	// Raft's applied index lags only while its main goroutine waits for the state machine. It then
	// neither takes entries nor advances the commit index.
	isApplying := t.Raft.AppliedIndex() < commit
	return !isApplying && (t.Raft.LastIndex() > commit || t.IsHeldUp())
}

// standstill counts the checks in a row that have seen the same index.
type standstill struct {
	index  uint64
	checks int
}

func (s standstill) after(index uint64) standstill {
	if index != s.index {
		return standstill{index, 1}
	}
	return standstill{index, s.checks + 1}
}

// isSuspect reports whether readyChecks more would make the standstill as long as StallMax.
func (s standstill) isSuspect() bool { return s.checks > checksMax-readyChecks }
