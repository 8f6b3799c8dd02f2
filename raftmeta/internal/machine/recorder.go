package machine

import (
	"log/slog"

	"dfs/raftmeta/changes"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// changeRecorder reports the changes that the FSM applies to watchers, if there are any. Only
// Raft's goroutine uses it, except for its feed.
//
// An error here does not stop the node. The watchers learn that they have missed changes.
type changeRecorder struct {
	feed     *changes.Feed
	recorder *changes.Recorder
	logger   *slog.Logger

	entry *changes.Entry // being applied; nil if there are no watchers
	step  *changes.Step
	done  []*changes.Entry // applied, but not written to disk yet
	lost  bool             // done is incomplete
}

// begin starts a log entry.
func (t *changeRecorder) begin(index uint64) {
	t.entry = nil
	if t.recorder.Watching() {
		t.entry = t.recorder.Entry(index)
		t.done = append(t.done, t.entry)
	}
}

// before is called with the state before a command is applied.
func (t *changeRecorder) before(r state.Reader, cmd command.Command) {
	t.step = nil
	tx, ok := cmd.(*command.Tx)
	if t.entry == nil || !ok {
		return
	}
	step, err := t.entry.Before(state.NewView(r), &tx.Tx)
	if err != nil {
		t.logger.Warn("watchers miss a transaction", "tx", tx.ID, "err", err)
		t.lost = true
		return
	}
	t.step = step
}

// after is called with the result of the command.
func (t *changeRecorder) after(reply *state.Reply) { t.step.After(reply.Tx) }

// publish sends the changes up to a log entry to the watchers, after they were written to disk.
func (t *changeRecorder) publish(upto uint64) {
	if t.lost {
		t.feed.Lose(upto)
	} else if t.done != nil {
		t.feed.Publish(t.done, upto)
	}
	t.done, t.lost = nil, false
}
