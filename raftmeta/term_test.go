package raftmeta

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
)

// A caller gets the current term from Leader and proposes a command for it. If that term has ended,
// the command must be refused, not proposed in the next one.
func TestProposeIn_DoesNotWaitForANewTerm(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.stop("n1")
		release := make(chan struct{})
		freed := sync.OnceFunc(func() { close(release) })
		defer freed()
		c.onStep("n1", "term.prepare", func() error { <-release; return nil })
		n := c.start("n1")
		must.Happen(c.t, waitMax, "raft leads", func() bool { return n.raft.Load().State() == raft.Leader })
		if _, leads := n.Leader(); leads {
			t.Fatal("the leader term serves before it is prepared")
		}
		term := n.raft.Load().CurrentTerm()
		defer time.AfterFunc(200*time.Millisecond, freed).Stop() // while a call that waits would be waiting
		if _, err := n.ProposeIn(c.ctx(), term, &command.OpenSession{}); !errors.Is(err, fs.ErrNotLeader) {
			t.Errorf("proposed without a leader term: %v", err)
		}
		if _, err := n.OpenSession(c.ctx(), fs.Mount{}); err != nil { // a call from outside waits
			t.Error(err)
		}
		if a, err := n.ProposeIn(c.ctx(), term, &command.OpenSession{}); err != nil || a.Err != fs.CodeOK {
			t.Errorf("in its term: %+v %v", a, err)
		}
		if _, err := n.ProposeIn(c.ctx(), term-1, &command.OpenSession{}); !errors.Is(err, fs.ErrNotLeader) {
			t.Errorf("in the term before: %v", err)
		}
	})
}
