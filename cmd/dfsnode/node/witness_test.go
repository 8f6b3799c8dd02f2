package node

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/state"
)

func TestWitness_WarnsOnceAndAsksAgainWhenTheLevelAllows(t *testing.T) {
	var w roleWatch
	var lines strings.Builder
	log := slog.New(slog.NewTextHandler(&lines, nil))
	s := &fs.Status{Node: "w", Level: state.LevelWitnesses - 1, Nodes: []fs.NodeStatus{{NodeInfo: fs.NodeInfo{ID: "w"}, Member: true}}}
	for range 2 {
		if w.differs(s, true, log) {
			t.Error("it asks for a role that the cluster cannot record")
		}
	}
	if strings.Count(lines.String(), "it needs feature level 16, and the cluster has level 15") != 1 {
		t.Errorf("the log is %q", &lines)
	}
	if s.Level++; !w.differs(s, true, log) || w.differs(s, false, log) {
		t.Error("of a server, only one with --witness should ask")
	}
	if s.Nodes[0].Witness = true; w.differs(s, true, log) || !w.differs(s, false, log) {
		t.Error("of a witness, only one without --witness should ask")
	}
}

type repackAll struct{}

func (repackAll) Repack(context.Context, []state.MappedExtent) (uint64, error) { return 1, nil }

func TestCompaction_PausesWhileAWitnessStandsIn(t *testing.T) {
	s := &fs.Status{Nodes: []fs.NodeStatus{{NodeInfo: fs.NodeInfo{Witness: true, State: fs.NodeAlive}}}}
	files := sparingWitness{repackAll{}, func(context.Context) (*fs.Status, error) { return s, nil }}
	if _, err := files.Repack(t.Context(), nil); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("while the witness takes blobs: %v", err)
	}
	s.Nodes[0].Load.ReadOnly = true
	if used, err := files.Repack(t.Context(), nil); used != 1 || err != nil {
		t.Errorf("while it is not needed: %d, %v", used, err)
	}
}
