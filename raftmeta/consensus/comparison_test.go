package consensus

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/storage"
)

// checkpointAt is a state of one key.
func checkpointAt(index, term, sum uint64) storage.Checkpoint {
	return storage.Checkpoint{Position: storage.Position{Index: index, Term: term},
		StateChecksum: storage.StateChecksum{Keys: 1, Sum: sum}}
}

func TestMajority(t *testing.T) {
	a, b, d := checkpointAt(9, 1, 1), checkpointAt(9, 1, 2), checkpointAt(9, 2, 1)
	servers := []raft.Server{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}}
	for _, c := range []struct {
		name   string
		states []storage.Checkpoint // of n1, n2, …; zero: no answer
		right  storage.Checkpoint
		others []fs.NodeID
	}{
		{"all agree", []storage.Checkpoint{a, a, a}, a, nil},
		{"the last one is not here", []storage.Checkpoint{a, a, {}}, a, nil},
		{"one has another state", []storage.Checkpoint{a, b, a}, a, []fs.NodeID{"n2"}},
		{"the first one has", []storage.Checkpoint{b, a, a}, a, []fs.NodeID{"n1"}},
		{"one has another log", []storage.Checkpoint{a, a, d}, a, []fs.NodeID{"n3"}},
		{"two answer, and differ", []storage.Checkpoint{a, {}, b}, storage.Checkpoint{}, []fs.NodeID{"n1", "n3"}},
		{"all differ", []storage.Checkpoint{a, b, d}, storage.Checkpoint{}, []fs.NodeID{"n1", "n2", "n3"}},
		{"nobody answers", []storage.Checkpoint{a, {}, {}}, storage.Checkpoint{}, nil},
	} {
		states := map[raft.ServerID]storage.Checkpoint{}
		for i, s := range c.states {
			if s != (storage.Checkpoint{}) {
				states[servers[i].ID] = s
			}
		}
		if right, others := majority(states, servers); right != c.right || !slices.Equal(others, c.others) {
			t.Errorf("%s: %v has the majority, %v differ", c.name, right, others)
		}
	}
}

// Two nodes differ after entry 600. Every second round asks about entry 512, after which they agree.
func TestComparison_ReportsADifferenceUntilItIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		at := func(index, sum uint64) storage.Checkpoint { return checkpointAt(index, 1, sum) }
		servers, own, logged := []raft.Server{{ID: "n1"}, {ID: "n2"}}, &Checkpoints{}, &bytes.Buffer{}
		own.Add(at(512, 1))
		own.Add(at(700, 1))
		c := &comparison{self: "n1", own: own, servers: func() []raft.Server { return servers },
			logger: slog.New(slog.NewTextHandler(logged, nil)), compared: func(storage.Checkpoint) {}}
		wrong := map[uint64]storage.Checkpoint{512: at(512, 1), 700: at(700, 2)}
		right := map[uint64]storage.Checkpoint{512: at(512, 1), 700: at(700, 1)}
		round := func(other map[uint64]storage.Checkpoint) { // other is what n2 answers; nil: nothing
			time.Sleep(comparePeriod)
			c.ask("n2", &raft.AppendEntriesRequest{})
			if s, ok := other[c.asked.Index]; ok {
				c.add("n2", s)
			}
		}
		expect := func(other map[uint64]storage.Checkpoint, want ...fs.NodeID) {
			t.Helper()
			for range 4 {
				round(other)
				if got := c.differing(); !slices.Equal(got, want) {
					t.Errorf("in the round about entry %d %v differ, not %v", c.asked.Index, got, want)
				}
			}
		}
		round(wrong)
		round(wrong)
		expect(wrong, "n1", "n2")
		expect(nil, "n1", "n2")
		if n := strings.Count(logged.String(), "differs"); n != 1 {
			t.Errorf("the difference was logged %d times", n)
		}
		round(right)
		round(right)
		expect(right)
		round(wrong)
		round(wrong)
		expect(wrong, "n1", "n2")
		servers = servers[:1] // n2 is removed: there are no more heartbeats, and so no more rounds
		if got := c.differing(); len(got) > 0 {
			t.Errorf("%v differ, and only n1 is left", got)
		}
	})
}
