package client

import (
	"testing"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/test/must"
)

func TestProcessAfterTwoCrashes_EndsBothSessionsOnceTheKernelHasDroppedItsCache(t *testing.T) {
	withClient(t, func(t *testing.T, first *Client, _ *line) {
		dead := []fs.Session{first.Session().Session, must.Get(first.openSession(t.Context())).Session}
		alive := func() (n int) {
			for _, s := range dead {
				if _, err := first.meta.AllocInos(t.Context(), s, 1); err == nil {
					n++
				}
			}
			return n
		}
		c, aliveAtDrops := Continue(first.cfg, &ledger.Sessions{Abandoned: dead[:1:1], Latest: dead[1]}, nil), 0
		c.hooks = first.hooks
		c.hooks.AwaitDrops = func() { aliveAtDrops = alive() }
		if must.Succeed(t, c.openNextSession(t.Context())); aliveAtDrops != 2 || alive() != 0 {
			t.Errorf("%d sessions were alive during the drops, and %d are now", aliveAtDrops, alive())
		}
	})
}

func TestNextProcess_KnowsTheLimitsBeforeTheFirstEvent(t *testing.T) {
	var before, next Nodes
	var h ledger.Handover
	before.update(&fs.Event{Nodes: []fs.NodeInfo{}, Limits: true})
	before.Save(&h)
	if next.Restore(&h); !next.Tight() {
		t.Error("it would buffer writes without a reservation")
	}
}

// noteInMemory is a ledger.Note that only a test reads.
type noteInMemory[T any] struct{ value *T }

func (n *noteInMemory[T]) Set(value *T)     { n.value = value }
func (n *noteInMemory[T]) Get() (*T, error) { return n.value, nil }

func TestLedger_HasTheScopeAndEachSessionThatIsStillToBeEnded(t *testing.T) {
	withClient(t, func(t *testing.T, first *Client, _ *line) {
		cfg, dead := first.cfg, first.Session().Session
		cfg.Ledger.Sessions = new(noteInMemory[ledger.Sessions])
		cfg.Mount.Subtree, cfg.Mount.ReadOnly = "/d", true
		Continue(cfg, &ledger.Sessions{Latest: dead}, nil).recordSessions()
		got := must.Get(cfg.Ledger.Sessions.Get())
		if len(got.Abandoned) != 1 || got.Asked.Subtree != "/d" || !got.Asked.ReadOnly {
			t.Errorf("the ledger has %+v", got)
		}
	})
}

func TestNextProcess_KnowsTheNewAddressOfANode(t *testing.T) {
	n := Nodes{note: new(noteInMemory[[]fs.NodeInfo])}
	for _, addr := range []string{"old", "new"} {
		n.update(&fs.Event{Nodes: []fs.NodeInfo{{ID: "n1", Addr: addr}}})
	}
	if got := *must.Get(n.note.Get()); got[0].Addr != "new" {
		t.Errorf("the ledger has %+v", got)
	}
}
