package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"dfs/cmd/dfs/internal/admintest"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/fs/fusefs"
	"dfs/raftmeta/metarpc"
)

// sound returns an examination without problems.
func sound() *examination {
	x := &examination{Examination: diagnosis.Examination{Status: admintest.Healthy()}, Machine: &machine{OpenFiles: 1 << 20,
		DataDir: "/data", DataType: "ext4", FreeBytes: 50 << 30, Total: 100 << 30}}
	for i := range x.Status.Nodes {
		x.Nodes = append(x.Nodes, diagnosis.NodeAnswer{ID: x.Status.Nodes[i].ID, Addr: x.Status.Nodes[i].Addr,
			Status: x.Status, Took: time.Millisecond})
	}
	return x
}

func TestDoctor_FindsEachProblemAndNothingElse(t *testing.T) {
	for name, c := range map[string]struct {
		harm  func(x *examination)
		wants []string // the findings, in order
		says  string
	}{
		"nothing": {func(*examination) {}, nil, ""},
		"nobody answers": {func(x *examination) { x.Status, x.Nodes, x.Unreachable = nil, nil, errors.New("refused") },
			[]string{"unreachable"}, "refused"},
		"no cluster": {func(x *examination) { x.Status.Cluster = "" }, []string{"no-cluster"},
			"node a belongs to no cluster"},
		"no quorum": {func(x *examination) { x.Status.Quorum = false }, []string{"no-quorum"}, "NO QUORUM"},
		"a node cut off": {func(x *examination) {
			s := *x.Status
			s.Quorum = false
			x.Nodes[1].Status = &s
		}, []string{"node-cut-off"}, "node b sees no quorum, though node a does"},
		"a long timeout": {func(x *examination) {
			x.Status.Sessions[0].TimeoutMillis, x.Status.Sessions[0].IdleMillis = 60_000, 20_000
		}, nil, ""},
		"a dead node": {func(x *examination) { x.Status.Nodes[2].State = fs.NodeDead },
			[]string{"redundancy", "quorum-margin", "node-down"}, "dfs node remove c"},
		"the only replicas are down": {func(x *examination) {
			x.Down = []fs.Removal{{Node: "a", Blobs: 9}, {Node: "b", Blobs: 9, Last: 9, Alive: true},
				{Node: "c", Blobs: 9, Last: 4}}
		}, []string{"data-unavailable"}, "4 blobs have a replica on node c"},
		"a new disk": {func(x *examination) { x.Status.Nodes[2].VoteLost = true },
			[]string{"quorum-margin", "vote-lost"}, "NODE c HAS A NEW DATA DIRECTORY"},
		"no vote for it yet": {func(x *examination) { x.Status.Nodes[2].Voter = false }, []string{"quorum-margin"},
			"it votes when it has caught up"},
		"missing replicas": {func(x *examination) {
			x.Nodes[0].Status.Upkeep.Missing = 2
			x.Nodes = x.Nodes[:1]
		}, []string{"replicas-missing"}, "lacks 2 replicas"},
		"it says no more": {func(x *examination) {
			x.Status.Nodes[2].State = fs.NodeDead
			x.Nodes[2].Err = errors.New("refused")
		}, []string{"redundancy", "quorum-margin", "node-down"}, ""},
		"a suspect node": {func(x *examination) { x.Status.Nodes[2].State = fs.NodeSuspect },
			[]string{"redundancy", "quorum-margin", "node-suspect"}, "NODE c"},
		"a silent node": {func(x *examination) { x.Nodes[1].Err = errors.New("time-out") }, []string{"node-silent"},
			"node b at 127.0.0.1:7400 does not answer: time-out"},
		"a hanging node": {func(x *examination) {
			x.Nodes[1].Err = fmt.Errorf("status: %w", context.DeadlineExceeded)
		}, []string{"node-silent"}, "node b at 127.0.0.1:7400 does not answer\n"},
		"a stopped node": {func(x *examination) { x.Status.Nodes[2].State = fs.NodeLeft },
			[]string{"redundancy", "quorum-margin", "node-down"}, "NODE c was stopped"},
		"a lagging node": {func(x *examination) {
			x.Status.Commit, x.Status.Nodes[0].Applied, x.Status.Nodes[1].Applied = 5000, 5000, 5000
		}, []string{"node-lags"}, "NODE c LAGS: it still has to apply 4990"},
		"unknown is no lag": {func(x *examination) { x.Status.Commit, x.Status.Nodes[2].Applied = 10, 0 }, nil, ""},
		"differing nodes": {func(x *examination) { x.Status.Differing = []fs.NodeID{"a", "c"} },
			[]string{"metadata-differs"}, "the nodes a, c,"},
		"a full disk": {func(x *examination) { x.Status.Nodes[1].Load.ReadOnly = true }, []string{"disk-full"},
			"DISK FULL on node b"},
		"a draining node": {func(x *examination) {
			x.Status.Nodes[1].Draining, x.Status.Nodes[1].Load.ReadOnly = true, true
		}, []string{"node-drained"}, "dfs node undrain b"},
		"no place for some": {func(x *examination) { x.Status.Relocation.Stuck = 5 }, []string{"no-place"},
			"5 BLOBS SURVIVE FEWER FAILURES"},
		"a nearly full disk": {func(x *examination) { x.Status.Nodes[1].Load.DiskFreeBytes = 5 << 30 },
			[]string{"disk-nearly-full"}, "5% left"},
		"too few writable": {func(x *examination) {
			x.Status.Nodes[1].Load.ReadOnly, x.Status.Nodes[2].Load.ReadOnly = true, true
		}, []string{"writes-fail", "disk-full", "disk-full"}, "WRITES OF FILE DATA FAIL"},
		"few storing nodes": {func(x *examination) { x.Status.MinReplicas = 1 }, []string{"redundancy"}, "1 of 2 copies"},
		"two replicas":      {func(x *examination) { x.Status.Replicas = 2 }, []string{"redundancy"}, "BELOW THREE"},
		"a node of v2": {func(x *examination) { x.Status.Nodes[1].Version = "v2" }, []string{"versions"},
			"v1 on a, c, m:/mnt/x; v2 on b"},
		"a mount of v2": {func(x *examination) { x.Status.Sessions[0].Mount.Version = "v2" },
			[]string{"versions"}, "v2 on m:/mnt/x"},
		"a courteous mount that is silent": {func(x *examination) {
			x.Status.Sessions[0].IdleMillis, x.Status.Sessions[0].Mount.Courteous = 8000, true
		}, nil, ""},
		"a mount that is away": {func(x *examination) {
			m := &x.Status.Sessions[0]
			m.Away, m.IdleMillis, m.Recalls, m.RecallMillis, m.Mount.Version = true, 3600_000, 1, 3600_000, "v0"
		}, nil, ""},
		"a silent mount": {func(x *examination) { x.Status.Sessions[0].IdleMillis = 8000 }, []string{"mount-silent"},
			"/mnt/x on m, session 7, for 8s"},
		"a mount that flushes over a slow link": {func(x *examination) {
			x.Status.Sessions[0].RecallMillis, x.Status.Sessions[0].Flushing = 8000, true
		}, []string{"mount-slow"}, "/mnt/x on m, session 7, is flushing data, for 8s"},
		"a mount that gives nothing back": {func(x *examination) { x.Status.Sessions[0].RecallMillis = 8000 },
			[]string{"mount-slow"}, "does not, for 8s"},
		"a mount that flushes quickly": {func(x *examination) { x.Status.Sessions[0].RecallMillis = 2000 }, nil, ""},
		"no space for metadata": {func(x *examination) { x.Status.Nodes[1].Load.MetaFull = true },
			[]string{"metadata-full", "quorum-margin"}, "NO SPACE FOR METADATA on the disk of node b"},
		"a node's own": {func(x *examination) {
			x.Status.Sessions[0].IdleMillis, x.Status.Sessions[0].Mount.Path = 8000, "rest of b"
		}, []string{"mount-silent"}, "rest of b on m"},
		"nobody can tell": {func(x *examination) { x.Status.Sessions[0].IdleMillis = -1 }, nil, ""},
		"repair debt": {func(x *examination) { x.Status.Blobs.UnderReplicated = 5 }, []string{"under-replicated"},
			"5 BLOBS LACK REPLICAS"},
		"lost replicas": {func(x *examination) {
			x.Nodes[0].Status.Upkeep.Lost = 2
			x.Nodes = x.Nodes[:1]
		}, []string{"replica-lost"}, "2 missing or damaged replicas"},
		"mended replicas": {func(x *examination) {
			x.Nodes[0].Status.Upkeep.Healed = 2
			x.Nodes = x.Nodes[:1]
		}, []string{"replica-damaged"}, "2 replicas"},
		"a failed disk": {func(x *examination) {
			x.Nodes[0].Status.Disks = []fs.DiskStatus{{Path: "/mnt/a", State: fs.DiskFailed, Error: "input/output error"}}
			x.Nodes = x.Nodes[:1]
		}, []string{"disk-failed"}, "dfs node disk open a /mnt/a"},
		"a hanging disk": {func(x *examination) {
			x.Nodes[0].Status.Disks = []fs.DiskStatus{{Path: "/mnt/a", State: fs.DiskHangs}}
			x.Nodes = x.Nodes[:1]
		}, []string{"disk-hangs"}, "/mnt/a of node a"},
		"a disk that has failed once": {func(x *examination) {
			x.Nodes[0].Status.Disks = []fs.DiskStatus{{Path: "/mnt/a", State: fs.DiskWorks, Failures: 1}}
			x.Nodes = x.Nodes[:1]
		}, []string{"disk-unreliable"}, "dfs node disk drain --help"},
		"clocks differ": {func(x *examination) { x.Nodes[0].Offset, x.Nodes[2].Offset = time.Second, -2*time.Second },
			[]string{"clock-skew"}, "nodes c and a differ by 3s"},
		"all off alike": {func(x *examination) {
			x.Nodes[0].Offset, x.Nodes[1].Offset, x.Nodes[2].Offset = time.Hour, time.Hour, time.Hour
		}, nil, ""},
		"a slow answer": {func(x *examination) {
			x.Nodes[0].Offset, x.Nodes[0].Took = 5*time.Second, 10*time.Second
		}, nil, ""},
		"no TLS": {func(x *examination) { x.Insecure, x.Nodes[1].Addr = true, "10.0.0.2:7400" },
			[]string{"no-tls"}, "10.0.0.2"},
		"on loopback, no TLS": {func(x *examination) { x.Insecure = true }, nil, ""},
		"no FUSE":             {func(x *examination) { x.Machine.Device = "no such file" }, []string{"no-fuse"}, "no such file"},
		"few open files":      {func(x *examination) { x.Machine.OpenFiles = 1024 }, []string{"open-files"}, "1024"},
		"a dead mount":        {func(x *examination) { x.Machine.Dead = []string{"/mnt/y"} }, []string{"mount-dead"}, "/mnt/y"},
		"a hung mount": {func(x *examination) { x.Machine.Hung = []string{"/mnt/z"} }, []string{"mount-hangs"},
			"/mnt/z/.dfs/status"},
		"a mount that waits": {func(x *examination) {
			x.Machine.Mounts = []string{"/mnt/z"}
			status := "cluster: " + fusefs.WaitsPrefix + "no leader replies; calls have waited for 9s; run dfs doctor\n"
			x.Reports = map[string]mountReport{"/mnt/z": parseMountReport(status)}
		}, []string{"mount-hangs"}, "/mnt/z waits: no leader replies; calls have waited for 9s"},
		"saved files that stay": {func(x *examination) {
			x.Reports = map[string]mountReport{"/mnt/z": parseMountReport(diagnosis.UndeliveredPrefix + "the files in /r\n")}
		}, []string{"mount-saved-files"}, "/mnt/z has not delivered the files in /r"},
		"data in memory":  {func(x *examination) { x.Machine.DataType = "tmpfs" }, []string{"data-volatile"}, "power cut"},
		"unreadable data": {func(x *examination) { x.Machine.DataError = "permission denied" }, []string{"data-unreadable"}, "denied"},
		"data on NFS":     {func(x *examination) { x.Machine.DataType = "nfs" }, []string{"data-indirect"}, "nfs"},
		"no room": {func(x *examination) { x.Machine.FreeBytes = 1 << 20 }, []string{"data-space"},
			"1.0 MiB left of 100 GiB"},
		"no node here": {func(x *examination) { x.Machine.DataDir, x.Machine.FreeBytes = "", 0 }, nil, ""},
	} {
		x := sound()
		c.harm(x)
		list := diagnose(x)
		var names []string
		out := &strings.Builder{}
		for i := range list {
			names = append(names, list[i].Name)
			out.WriteString(list[i].String())
			if f := &list[i]; f.Cause == "" || f.Remedy == "" || strings.Contains(f.Cause+f.Remedy, "\n") {
				t.Errorf("%s: not one line of cause and one of remedy: %+v", name, f)
			}
		}
		if !slices.Equal(names, c.wants) || !strings.Contains(out.String(), c.says) {
			t.Errorf("%s: found %v, want %v that say %q:\n%s", name, names, c.wants, c.says, out)
		}
	}
}

// Without a quorum no node can be removed, so the advice must not suggest that.
func TestDoctor_WithoutAQuorumNamesTheVotersThatMustComeBack(t *testing.T) {
	x := sound()
	x.Nodes = nil
	x.Status.Quorum, x.Status.Leader = false, ""
	x.Status.Nodes[0].State = fs.NodeDead
	x.Status.Nodes[1].VoteLost = true
	out := &strings.Builder{}
	for _, f := range diagnose(x) {
		out.WriteString(f.String())
	}
	for _, want := range []string{"start the nodes that are down, with the data that they had (a)", "1 of 3 voters",
		"b cannot vote", "NODE b HAS LOST ITS DATA", "dfs recover"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("it does not say %q:\n%s", want, out)
		}
	}
	if strings.Contains(out.String(), "dfs node remove") {
		t.Errorf("it advises a removal, which needs a quorum:\n%s", out)
	}
}

func TestDoctor_UsesTheMostInformativeStatus(t *testing.T) {
	view := func(node, leader fs.NodeID, term uint64, quorum bool) *fs.Status {
		return &fs.Status{Cluster: "c", Node: node, Leader: leader, Term: term, Quorum: quorum}
	}
	cutOff, oldLeader := view("a", "", 9, false), view("o", "o", 3, true)
	follower, leader, other := view("b", "c", 4, true), view("c", "c", 4, true), view("x", "x", 99, true)
	other.Cluster = "another"
	for _, c := range []struct {
		first *fs.Status
		rest  []*fs.Status
		want  *fs.Status
	}{
		{cutOff, nil, cutOff}, {cutOff, []*fs.Status{cutOff, follower}, follower},
		{follower, []*fs.Status{cutOff, oldLeader, leader, follower}, leader},
		{cutOff, []*fs.Status{nil, leader, oldLeader}, leader}, {follower, []*fs.Status{other}, follower},
		{&fs.Status{Node: "new"}, []*fs.Status{cutOff}, cutOff},
	} {
		var nodes []diagnosis.NodeAnswer
		for _, s := range c.rest {
			n := diagnosis.NodeAnswer{Status: s}
			if s == nil {
				n.Err = errors.New("refused")
			}
			nodes = append(nodes, n)
		}
		if got := survey.BestStatus(c.first, nodes); got != c.want {
			t.Errorf("%+v: took %+v", c.first, got)
		}
	}
}

func TestDoctorJSON_IsAlwaysAList(t *testing.T) {
	data, err := json.Marshal(diagnose(sound()))
	if err != nil || string(data) != "[]" {
		t.Errorf("%s, %v", data, err)
	}
}

func TestMountPoints_AreReadFromMountinfo(t *testing.T) {
	defer func(old string) { paths.Mountinfo = old }(paths.Mountinfo)
	paths.Mountinfo = t.TempDir() + "/mountinfo"
	admintest.WriteFile(t, paths.Mountinfo, `62 29 0:51 / /mnt/x rw,nosuid - fuse.dfs 127.0.0.1 rw,user_id=0
62 29 0:51 / /mnt/a\040b rw - fuse.dfs a rw
62 29 0:51 / /mnt/y rw - fuse.sshfs a rw
62 29 0:51 /

`)
	if got, err := localMounts(); strings.Join(got, ",") != "/mnt/x,/mnt/a b" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestHangingMounts_DoNotBlockTheDoctor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		forever := make(chan struct{})
		began := time.Now()
		dead, hung := probeMounts([]string{"/hung", "/dead", "/well", "/hung2"}, func(dir string) error {
			switch dir {
			case "/dead":
				return syscall.ENOTCONN
			case "/well":
				return nil
			}
			<-forever
			return nil
		})
		if !slices.Equal(dead, []string{"/dead"}) || !slices.Equal(hung, []string{"/hung", "/hung2"}) ||
			time.Since(began) != probeMountMax {
			t.Errorf("dead %v, hung %v after %v", dead, hung, time.Since(began))
		}
		close(forever)
	})
}

// hangs is a connection to a node that accepts requests and never answers.
type hangs struct{ grpc.ClientConnInterface }

func (hangs) Invoke(ctx context.Context, _ string, _, _ any, _ ...grpc.CallOption) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestNodeThatHangs_LeavesTimeForTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := metarpc.NewClient(metarpc.Config{Peers: []string{"a:1"}, OpTimeout: 10 * time.Second,
			Dial: func(string) (grpc.ClientConnInterface, error) { return hangs{}, nil }})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()                                                // never fails
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second) // shorter than the timeout of one attempt
		defer cancel()
		began := time.Now()
		nodes := survey.AskMembers(ctx, c, admintest.Healthy())
		if took := time.Since(began); len(nodes) != 3 || nodes[0].Err == nil || took > 2*time.Second || ctx.Err() != nil {
			t.Errorf("%d nodes after %v, %v", len(nodes), took, nodes)
		}
	})
}
