package diagnosis

import (
	"slices"
	"testing"
	"time"

	"dfs/fs"
)

func TestEvidenceOfANode_IsAFindingOnlyWhileItHolds(t *testing.T) {
	ago := func(s *fs.Status, d time.Duration) fs.Time { return s.Time - fs.Time(d) }
	probe := func(p fs.Probe) func(*fs.Status) { return func(s *fs.Status) { s.Probes = []fs.Probe{p} } }
	returned := func(failures int, since time.Duration) func(*fs.Status) {
		return func(s *fs.Status) {
			s.Disks[0].Failures, s.Disks[0].WorkedFor, s.Disks[0].Opened = failures, time.Hour, ago(s, since)
		}
	}
	healed := func(s *fs.Status) { s.Upkeep.Healed, s.Upkeep.LastHealed = 1, ago(s, time.Minute) }
	for i, c := range []struct {
		change func(*fs.Status)
		want   []string
	}{
		{probe(fs.Probe{Part: fs.PartMetadataDisk, Took: time.Second / 2, Waiting: time.Second}), nil},
		{probe(fs.Probe{Part: fs.PartMetadataDisk, Took: 2 * time.Second}), []string{"metadata-disk-slow b"}},
		{probe(fs.Probe{Part: fs.PartMetadataDisk, Waiting: time.Minute}), []string{"metadata-disk-hangs b"}},
		{probe(fs.Probe{Part: fs.PartMetadataDisk, Error: "EIO"}), []string{"metadata-disk-failed b"}},
		{func(s *fs.Status) { s.Disks[0].SyncTime = 2 * time.Second }, []string{"disk-slow b:/1"}},
		{returned(1, time.Second), []string{"disk-unreliable b:/1"}},
		{returned(1, time.Minute), nil},
		{returned(4, time.Hour), []string{"disk-unreliable b:/1"}},
		{returned(4, 3*time.Hour), nil},
		{healed, nil},
		{func(s *fs.Status) { healed(s); s.Upkeep.LastDamaged = ago(s, time.Hour) }, []string{"replica-damaged b"}},
	} {
		x := healthy("a", "b", "c")
		c.change(x.Nodes[1].Status)
		if got := names(x.Findings()); !slices.Equal(got, c.want) {
			t.Errorf("case %d: got %q, want %q", i, got, c.want)
		}
	}
}

func TestNodeWhoseDataDirectoryHangs_CountsForNothing(t *testing.T) {
	x := healthy("a", "b", "c")
	x.Nodes[1].Status.Probes = []fs.Probe{{Part: fs.PartMetadataDisk, Waiting: time.Minute}}
	if Doubts(x.Nodes)["b"] == "" || x.canVote("b") || !x.canVote("c") {
		t.Error("its copies or its vote count")
	}
}

func TestWhatWasNotCounted_IsUnknown(t *testing.T) {
	x := healthy("a", "b", "c")
	x.Status.Nodes[2].State, x.Status.Relocation.Counted = fs.NodeDead, false
	_ = x.ReadQuotas(func(fs.QuotaID, int, bool) ([]fs.Quota, error) { return nil, fs.ErrTimeout })
	if list := x.Findings(); !has(list, "data-uncounted") || !has(list, "quotas-unknown") {
		t.Error(names(list))
	}
}

func TestMaintenance_QuietsItsEffectsUntilAnotherNodeFails(t *testing.T) {
	x := healthy("a", "b", "c")
	s := x.Status
	s.Nodes[2].State, x.Nodes[2].Err, s.Relocation.Counted, s.Blobs.UnderReplicated = fs.NodeLeft, fs.ErrTimeout, true, 5
	s.Standing = fs.Standing{{Kind: fs.HistoryAccepted, Name: fs.NameMaintenance, Subject: "c"}}
	if list := x.Findings(); len(list) > 0 {
		t.Error(names(list))
	}
	if s.Nodes[1].Load.ReadOnly = true; !has(x.Findings(), "under-replicated") {
		t.Error(names(x.Findings()))
	}
}

func TestNodesThatAnswer_AreNotCalledDeadBeforeGossipKnowsThem(t *testing.T) {
	x := healthy("a", "b", "c")
	x.Status.Nodes[2].State = fs.NodeUnknown
	if got := names(x.Findings()); !slices.Equal(got, []string{"node-unheard c"}) {
		t.Error(got)
	}
}
