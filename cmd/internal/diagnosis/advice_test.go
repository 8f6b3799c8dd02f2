package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
)

func (x *Examination) kill(id fs.NodeID) {
	x.member(id).State, x.answer(id).Err = fs.NodeDead, fs.ErrUnavailable
}

func (x *Examination) finding(t *testing.T, name string) Finding {
	t.Helper()
	list := x.Findings()
	i := slices.IndexFunc(list, func(f Finding) bool { return f.Name == name })
	if i < 0 {
		t.Fatalf("the findings are %q, without %s", names(list), name)
	}
	return list[i]
}

func TestAcceptance_CoversOneCauseOneSeverityAndAboutThatSize(t *testing.T) {
	healed := func(n uint64) func(*Examination) {
		return func(x *Examination) { x.answer("b").Status.Upkeep.Healed = n }
	}
	for name, c := range map[string]struct {
		finding      string
		before, then func(*Examination)
		isQuiet      bool
		isQuietIfOld bool // with an acceptance of 0.4.0
	}{
		"a little more damage": {"replica-damaged", healed(10), healed(15), true, true},
		"a dying disk":         {"replica-damaged", healed(1), healed(11), false, true},
		"an outage": {"metadata-full", func(x *Examination) { x.member("b").Load.MetaFull = true },
			func(x *Examination) { x.kill("c") }, false, false},
		"a further node": {"redundancy", func(x *Examination) { x.Status.Replicas = 4 },
			func(x *Examination) { x.kill("c") }, false, true},
		"another cause": {"redundancy", func(x *Examination) { x.Status.Replicas = 4 },
			func(x *Examination) { x.Status.MinReplicas = 1 }, false, false},
	} {
		for isOld, isQuiet := range map[bool]bool{false: c.isQuiet, true: c.isQuietIfOld} {
			x := healthy("a", "b", "c")
			x.Status.Level = state.LevelAlerts
			c.before(x)
			f := x.finding(t, c.finding)
			x.Status.Standing = fs.Standing{{Kind: fs.HistoryAccepted, Name: f.Name, Subject: f.Subject}}
			if !isOld {
				x.Status.Standing[0].Seen = f.Gravity()
			}
			if has(x.Findings(), c.finding) {
				t.Errorf("%s: it is not accepted", name)
			}
			if c.then(x); has(x.Findings(), c.finding) == isQuiet {
				t.Errorf("%s, with an old acceptance %v: the findings are %q", name, isOld, names(x.Findings()))
			}
		}
	}
}

func TestUnknown_TurnsIntoItsWorstMeaning(t *testing.T) {
	x := healthy("a", "b", "c", "d")
	x.kill("d")
	x.Status.Relocation.Counted = false
	x.Status.Standing = fs.Standing{{Kind: fs.HistoryBegan, Name: "data-uncounted", Time: x.Status.Time}}
	for _, want := range []Severity{Unknown, Critical} {
		x.Status.Time += fs.Time(unknownMax/2 + time.Second)
		if x.finding(t, "data-uncounted").Severity != want {
			t.Errorf("it is not %s", want)
		}
	}
}

func TestColdStart_WithoutServersIsCritical(t *testing.T) {
	x := witnessed()
	x.member("a").Load.ReadOnly = true
	x.member("b").State, x.answer("b").Err = fs.NodeUnknown, fs.ErrUnavailable
	x.finding(t, "writes-fail")
	x.finding(t, "node-down")
}

func TestNarrowLink_IsTheOneFindingAboutItsNode(t *testing.T) {
	x := healthy("a", "b", "c")
	x.member("c").Load.NarrowLink, x.answer("c").Err = true, fs.ErrTimeout
	if got := names(x.Findings()); !slices.Equal(got, []string{"link-narrow c"}) {
		t.Error(got)
	}
}

func TestFailedWorkOfMounts_IsAFindingUnlessAnotherExplainsIt(t *testing.T) {
	x := healthy("a", "b", "c")
	x.Status.Sessions = []fs.SessionStatus{{Activity: fs.Activity{FailedCalls: 3}}}
	x.answer("b").Status.CutOffMounts, x.answer("c").Status.CutOffMounts = []string{"h:/m"}, []string{"h:/m"}
	if got := names(x.Findings()); !slices.Equal(got, []string{"mount-cut-off h:/m", "mount-calls-fail session 0"}) {
		t.Error(got)
	}
	if x.Status.Relocation.AtRiskBytes[0] = 1; has(x.Findings(), "mount-calls-fail") {
		t.Error(names(x.Findings()))
	}
}

func TestRemedyForFullDisks_NamesWhatHoldsTheSpace(t *testing.T) {
	for want, change := range map[string]func(*Examination){
		`the trash has 1.0 GiB, which "dfs trash empty /"`: func(*Examination) {},
		"manual or on hold keep up to 1.0 GiB":             func(x *Examination) { x.Status.Snapshots.Held = 1 },
		`"dfs node undrain c"`: func(x *Examination) {
			x.member("c").Draining, x.member("c").Load.DiskFreeBytes = true, 1<<30
		},
	} {
		x := healthy("a", "b", "c")
		x.Status.Space.TrashBytes = 1 << 30
		for i := range x.Status.Nodes {
			x.Status.Nodes[i].Load = fs.Load{DiskTotalBytes: 2 << 30, ReadOnly: true}
		}
		change(x)
		if f := x.finding(t, "writes-fail"); !strings.Contains(f.Remedy, want) || strings.Contains(f.Remedy, theCommand) {
			t.Errorf("the remedy is %q, without %q", f.Remedy, want)
		}
		if x.Status.Space.GivesWay = true; has(x.Findings(), "writes-fail") {
			t.Error("writes that only wait count as failing")
		}
	}
}

func TestCommand_IsPrintedAsAShellTakesIt(t *testing.T) {
	x := healthy("a", "b", "c")
	x.Status.Backups = []fs.BackupStatus{{Place: "/mnt/Ann's $disk", Every: time.Minute}}
	f := x.finding(t, "backup-overdue")
	if !strings.HasSuffix(f.Remedy, `"dfs backup unwatch '/mnt/Ann'\''s $disk'"`) || f.Command[3] != "/mnt/Ann's $disk" {
		t.Errorf("%+v", f)
	}
}

func TestOneCause_GivesOneFindingForAllPolicies(t *testing.T) {
	x := healthy("a", "b", "c", "d")
	for i := range 50 {
		x.Policies = append(x.Policies, fs.Quota{Path: fmt.Sprint("/", 100+i), Policy: fs.Policy{Replicas: 4 + i%2}})
	}
	x.kill("d")
	if got := names(x.Findings()); !slices.Equal(got, []string{"node-down d", "policy-replicas /101"}) {
		t.Error(got)
	}
}

func TestPolicyOfTheRoot_ReplacesTheDefault(t *testing.T) {
	x := healthy("a", "b", "c")
	x.Status.Replicas = 2
	if got := strings.Join(x.finding(t, "redundancy").Command, " "); got != "dfs policy set / --replicas 3" {
		t.Error(got)
	}
	if x.Policies = []fs.Quota{{Path: "/", Policy: fs.Policy{Replicas: 3}}}; len(x.Findings()) > 0 {
		t.Error(x.Findings())
	}
}

func TestDiskOfTheMetadata_CountsAsItsNode(t *testing.T) {
	x := healthy("a", "b", "c", "d")
	x.kill("c")
	x.answer("a").Status.Disks[0].HasMetadata = true
	for path, want := range map[string]bool{"/1": true, "/2": false} {
		got := x.Objections(&Departure{Disks: map[fs.NodeID][]string{"a": {path}}}, blobOn(x))
		if strings.Contains(fmt.Sprint(got), "no quorum") != want {
			t.Errorf("without %s: %q", path, got)
		}
	}
}

func TestOneLostBlob_BlocksNoRestartButEachRemoval(t *testing.T) {
	x := healthy("a", "b", "c")
	x.Status.Level = state.LevelAlerts
	for _, n := range x.Nodes {
		n.Status.Upkeep, n.Status.OnlyDamaged = fs.Upkeep{Missing: 1, Lost: 1}, []fs.BlobID{{Counter: 1}}
	}
	for _, forGood := range []bool{false, true} {
		if got := x.Objections(&Departure{Nodes: []fs.NodeID{"a"}, ForGood: forGood}, blobOn(x, "a", "b", "c")); len(got) > 0 != forGood {
			t.Errorf("for good %v: %q", forGood, got)
		}
	}
}

func TestWantedSingleCopies_AreNamedWithAWayOn(t *testing.T) {
	x := healthy("a", "b", "c")
	x.Policies = []fs.Quota{{Path: "/scratch", Policy: fs.Policy{Replicas: 1}}}
	for _, c := range []struct {
		last   uint64
		allows bool
		want   string
	}{{2, false, "/scratch wants; to do without these meanwhile, give --allow-single-copies"}, {2, true, ""}, {3, true, "no other copy"}} {
		got := strings.Join(x.Objections(&Departure{Nodes: []fs.NodeID{"a"}, AllowsSingle: c.allows},
			func(fs.NodeID, fs.Doubted) (*fs.Removal, error) { return &fs.Removal{Last: c.last, Single: 2}, nil }), "; ")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestAcceptance_CoversEachCauseUntilTheClusterCanRecordOne(t *testing.T) {
	x := healthy("a", "b", "c")
	x.Status.Level, x.Status.MinReplicas = state.LevelAlerts-1, 1
	x.Status.Standing = fs.Standing{{Kind: fs.HistoryAccepted, Name: x.finding(t, "redundancy").Name}}
	if has(x.Findings(), "redundancy") {
		t.Error("it is not accepted")
	}
}
