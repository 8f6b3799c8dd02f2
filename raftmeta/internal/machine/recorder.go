package machine

import (
	"log/slog"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/changes"
	"dfs/raftmeta/command"
	"dfs/raftmeta/internal/audit"
	"dfs/raftmeta/state"
)

// changeRecorder reports the changes that the FSM applies to watchers and the audit log. Only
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

	audit *audit.Log   // nil: there is none
	lines []audit.Line // of done
	last  audit.Line   // has the time, index and number of the last line of the entry
}

func newChangeRecorder(cfg *Config) *changeRecorder {
	t := &changeRecorder{feed: cfg.Feed, recorder: changes.NewRecorder(cfg.Feed), logger: cfg.Logger, audit: cfg.Audit}
	if t.audit != nil {
		t.recorder.Observe(cfg.DB.Applied(), func(c *changes.Observation) { t.addLine(audit.OfChange(c)) })
	}
	return t
}

func (t *changeRecorder) addLine(l audit.Line, ok bool) {
	if ok {
		t.last.N++
		l.Time, l.Index, l.N = t.last.Time, t.last.Index, t.last.N
		t.lines = append(t.lines, l)
	}
}

// begin starts a log entry.
func (t *changeRecorder) begin(l *raft.Log) {
	t.entry = nil
	if t.recorder.Watching() {
		t.entry, t.last = t.recorder.Entry(l.Index), audit.Line{Time: l.AppendedAt, Index: l.Index}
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
func (t *changeRecorder) after(cmd command.Command, by fs.Operator, reply *state.Reply) {
	t.step.After(reply.Tx)
	if t.audit != nil && reply.Err == fs.CodeOK {
		t.addLine(audit.OfCommand(cmd, by))
	}
}

// lose says that the changes since the last publish are unknown, up to a log entry.
func (t *changeRecorder) lose(upto uint64, why string) {
	t.feed.Lose(upto)
	if t.audit != nil {
		t.audit.Miss(upto, why)
	}
}

// publish sends the changes up to a log entry to the watchers, after they were written to disk.
func (t *changeRecorder) publish(upto uint64) {
	if t.lost {
		t.lose(upto, "the paths of a transaction could not be read")
	} else if t.done != nil {
		t.feed.Publish(t.done, upto)
	}
	if t.audit != nil {
		t.audit.Add(upto, t.lines...)
	}
	t.done, t.lines, t.lost = nil, nil, false
}
