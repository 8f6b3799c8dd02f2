package nodes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cmd/dfs/internal/admintest"
	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
	"dfs/fs/retry"
)

// membership is an fs.Membership that returns a plan and records whether the node was removed.
type membership struct {
	fs.Membership
	plan    fs.Removal
	removed bool
}

func (m *membership) Removal(context.Context, fs.NodeID) (*fs.Removal, error) { return &m.plan, nil }

func (m *membership) RemoveNode(context.Context, fs.NodeID, bool) error {
	m.removed = true
	return nil
}

func TestNodes_AreListed(t *testing.T) {
	s := admintest.ExampleStatus()
	s.Nodes[0].Storing = true
	out := &strings.Builder{}
	if err := writeNodeList(out, s); err != nil {
		t.Fatal(err)
	}
	for first, wants := range map[string][]string{
		"a": {"h:1", "r1", "voter", "alive", "yes", "1.0 GiB"}, "b": {"leader", "alive, full", "not yet"},
		"c": {"learner", "dead"}, "d": {"alive", "no "},
	} {
		for _, want := range wants {
			if l := admintest.Line(t, out.String(), first); !strings.Contains(l, want) {
				t.Errorf("the line of %s does not say %q: %s", first, want, l)
			}
		}
	}
}

func TestNodeRemoval_PrintsConsequencesAndRefusesHarmfulRemovals(t *testing.T) {
	good := fs.Removal{Node: "x", Voter: true, VotersLeft: 2, VotersAlive: 2, Blobs: 5, MinReplicas: 2, MinReplicasNow: 2}
	for name, c := range map[string]struct {
		change         func(*fs.Removal)
		force, removes bool
		says           string // in the output or the error
	}{
		"a dead one":              {func(*fs.Removal) {}, false, true, "5 blobs have a replica on it"},
		"one that is out":         {func(r *fs.Removal) { r.Removed = true }, false, true, "removed already"},
		"one that is alive":       {func(r *fs.Removal) { r.Alive = true }, false, false, "it is alive"},
		"… by force":              {func(r *fs.Removal) { r.Alive = true }, true, true, "is removed"},
		"with a last replica":     {func(r *fs.Removal) { r.Last = 3 }, false, false, "3 blobs have no replica"},
		"… by force too":          {func(r *fs.Removal) { r.Last = 3 }, true, true, "3 blobs have no replica"},
		"without a quorum":        {func(r *fs.Removal) { r.VotersAlive = 1 }, false, false, "no quorum"},
		"… not by force":          {func(r *fs.Removal) { r.VotersAlive = 1 }, true, false, "no quorum"},
		"the only voter":          {func(r *fs.Removal) { r.VotersLeft, r.VotersAlive = 0, 0 }, true, false, "no quorum"},
		"so that redundancy ends": {func(r *fs.Removal) { r.MinReplicas = 1 }, false, true, "1 copy instead of 2"},
	} {
		m := &membership{plan: good}
		c.change(&m.plan)
		out := &strings.Builder{}
		err := removeNode(t.Context(), m, "x", c.force, out)
		if said := fmt.Sprint(out, err); m.removed != c.removes || !strings.Contains(said, c.says) {
			t.Errorf("%s: removed %v, said %s", name, m.removed, said)
		}
		if refused := !c.removes; refused != (err != nil) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// slowCount is a leader with very many blobs.
type slowCount struct{ membership }

func (m *slowCount) Removal(ctx context.Context, _ fs.NodeID) (*fs.Removal, error) {
	return &fs.Removal{VotersLeft: 2, VotersAlive: 2}, retry.Sleep(ctx, time.Hour)
}

func TestNodeRemoval_WaitsForALongCountUnlessForced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for force, want := range map[bool]time.Duration{false: time.Hour, true: forcedCountMax} {
			m, began := &slowCount{}, time.Now()
			err := removeNode(t.Context(), m, "x", force, io.Discard)
			if took := time.Since(began); err != nil || !m.removed || took != want {
				t.Errorf("force %v: removed %v after %v, %v", force, m.removed, took, err)
			}
		}
	})
}

func TestNodeRemoval_WaitsForANodeThatRefillsADisk(t *testing.T) {
	others := []diagnosis.NodeAnswer{{ID: "a", Status: &fs.Status{Node: "a", Upkeep: fs.Upkeep{Whole: 9}}}}
	if err := checkNoneLacks(others); err != nil {
		t.Error(err)
	}
	others[0].Status.Upkeep.Missing = 7
	if err := checkNoneLacks(others); !errors.Is(err, errRefused) || !strings.Contains(err.Error(), "a lacks 7 replicas") {
		t.Error(err)
	}
}

func TestDrain_NamesTheNodesThatDelayIt(t *testing.T) {
	s := admintest.ExampleStatus() // node c is dead
	if got := blobsLeft(&fs.Removal{Node: "a", Blobs: 7}, s); !strings.HasPrefix(got, "7 blobs left; start or remove c,") {
		t.Error(got)
	}
	if got := blobsLeft(&fs.Removal{Node: "c", Blobs: 1}, s); got != "1 blob left" {
		t.Error(got)
	}
}

func TestDrain_EndsIfADeadNodeHasTheOnlyReplicas(t *testing.T) {
	for _, c := range []struct {
		plan fs.Removal
		ends bool
	}{
		{fs.Removal{Node: "x", Blobs: 5, Last: 5}, true},
		{fs.Removal{Node: "x", Blobs: 7, Last: 5}, false}, // the others can still be copied
		{fs.Removal{Node: "x", Blobs: 5, Last: 5, Alive: true}, false},
	} {
		if err := unmovable(&c.plan); c.ends != (err != nil) {
			t.Errorf("%+v: %v", c.plan, err)
		}
	}
}
