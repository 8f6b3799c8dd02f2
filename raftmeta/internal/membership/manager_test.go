package membership

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"dfs/raftmeta/consensus"
)

// lateTransport answers each message after a delay.
type lateTransport struct {
	raft.Transport
	delay time.Duration
}

func (t lateTransport) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	time.Sleep(t.delay)
	*resp = raft.AppendEntriesResponse{Term: req.Term, Success: true}
	return nil
}

// On a busy machine, answers to heartbeats took up to 1.8 s.
func TestBusyMachine_SlowMembersCountAsAlive(t *testing.T) {
	const late = 1800 * time.Millisecond
	for _, busy := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			_, trans := raft.NewInmemTransport("n1:1")
			replies := lateTransport{Transport: trans}
			if busy {
				replies.delay = late
			}
			adapter := consensus.New(t.Context(), consensus.Config{Self: "n1", Transport: replies,
				Checkpoints: &consensus.Checkpoints{},
				Raft:        func() *consensus.Raft { return nil }, Logger: slog.New(slog.DiscardHandler),
				Timings: consensus.Timings{Heartbeat: 600 * time.Millisecond}})
			r := &Manager{Roster: &Roster{Server: "n1", Adapter: adapter}, term: 3}
			if err := adapter.AppendEntries("n2", "n2:1", &raft.AppendEntriesRequest{Term: r.term},
				&raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(late - replies.delay)
			if got := r.serverReplies("n2"); got != busy {
				t.Errorf("busy=%v: a server counts as alive: %v", busy, got)
			}
			if got := (&pilot{r}).AutopilotConfig().LastContactThreshold > late; got != busy {
				t.Errorf("busy=%v: a learner counts as healthy: %v", busy, got)
			}
		})
	}
}
