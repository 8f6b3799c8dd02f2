package replica

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

// repairFor runs the leader's repair once a second.
func repairFor(t *testing.T, w *world, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		w.nodes["a"].keeper.repairer.Round(t.Context())
		w.catchUp()
	}
}

func TestDrain_GoesOnWhenADeadNodeReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c", "d")
		defer w.close()
		w.nodes["a"].keeper.env.ReplaceAfter = time.Hour
		p := written(w, w.newWriter(), 1, "a", "b", "c")[0]
		w.nodes["b"].down.Store(true)
		w.nodes["c"].drains = true
		w.nodes["c"].load.ReadOnly = true
		repairFor(t, w, 5*time.Minute)
		if got := w.replicas(p.id); !slices.Contains(got, "c") {
			t.Fatalf("while b cannot confirm its replica, the blob is on %v", got)
		}
		w.nodes["b"].down.Store(false)
		repairFor(t, w, 3*time.Second)
		if got := w.replicas(p.id); !slices.Equal(got, []fs.NodeID{"a", "b", "d"}) {
			t.Errorf("the blob is on %v", got)
		}
	})
}

func TestDrain_NoticesThatAFailedNodeRespondsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c", "d")
		defer w.close()
		p := written(w, w.newWriter(), 1, w.ids...)[0]
		w.nodes["c"].drains, w.nodes["c"].load.ReadOnly = true, true
		w.nodes["a"].pool.RecordFailure("b", fs.ErrUnavailable)
		repairFor(t, w, time.Minute)
		if got := w.replicas(p.id); !slices.Equal(got, []fs.NodeID{"a", "b", "d"}) {
			t.Errorf("the blob is on %v", got)
		}
	})
}

func TestDrain_MovesABlobThatIsCommittedAfterItsFirstPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c", "d")
		defer w.close()
		w.nodes["c"].drains, w.nodes["c"].load.ReadOnly = true, true
		repairFor(t, w, 5*time.Second)
		p := written(w, w.newWriter(), 1, "a", "b", "c")[0]
		repairFor(t, w, 30*time.Second)
		if got := w.replicas(p.id); !slices.Equal(got, []fs.NodeID{"a", "b", "d"}) {
			t.Errorf("the blob is on %v", got)
		}
	})
}
