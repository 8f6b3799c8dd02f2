package doctor

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/admintest"
	"dfs/cmd/dfs/internal/paths"
	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// inService returns an examination of three machines that follow all advice.
func inService() *examination {
	x := sound()
	x.KnowsPolicies = true
	x.Status.Level, x.Status.Time = state.NewestLevel, fs.Time(1000*24*time.Hour)
	x.Status.Backups = []fs.BackupStatus{{Place: "/b", Every: 24 * time.Hour, Complete: true, Time: x.Status.Time}}
	for i := range x.Status.Nodes {
		x.Status.Nodes[i].Addr = fmt.Sprintf("10.0.0.%d:7400", i+1)
	}
	return x
}

func setZones(x *examination, zones ...string) {
	for i, zone := range zones {
		x.Status.Nodes[i].Zone = zone
	}
}

func addNode(x *examination) *fs.NodeStatus {
	n := x.Status.Nodes[0]
	n.ID, n.Voter = "d", false
	x.Status.Nodes = append(x.Status.Nodes, n)
	return &x.Status.Nodes[3]
}

func mixClasses(x *examination) {
	for i, class := range []string{fs.ClassSSD, fs.ClassHDD, fs.ClassHDD} {
		x.Status.Nodes[i].Load.Classes = fs.NodeClasses{{Class: class, TotalBytes: 100 << 30, FreeBytes: 50 << 30}}
	}
}

func backUpByHand(x *examination, age time.Duration) {
	x.Status.Backups = []fs.BackupStatus{{Place: "/b", Complete: true, Time: x.Status.Time - fs.Time(age)}}
}

func TestAdvice_NamesEachPointAndNothingElse(t *testing.T) {
	for name, c := range map[string]struct {
		change func(x *examination)
		says   string // in the only line; empty: there is none
	}{
		"all is done":      {func(*examination) {}, ""},
		"a generated name": {func(x *examination) { x.Status.Nodes[1].ID = "b-33ddd1de" }, "b-33ddd1de"},

		"no backup":           {func(x *examination) { x.Status.Backups = nil }, "no record of a backup"},
		"a backup by cron":    {func(x *examination) { backUpByHand(x, 30*time.Hour) }, ""},
		"a level without any": {func(x *examination) { x.Status.Backups, x.Status.Level = nil, state.LevelBackups-1 }, ""},

		"three zones":           {func(x *examination) { setZones(x, "r1", "r2", "r3") }, ""},
		"one zone":              {func(x *examination) { setZones(x, "r1", "r1", "r1") }, ""},
		"two zones":             {func(x *examination) { setZones(x, "r1", "r2", "r2") }, "zone r2 has 2 of 3 voters"},
		"a forgotten zone":      {func(x *examination) { setZones(x, "r1", "r2", "") }, "only some nodes have a zone"},
		"four without a zone":   {func(x *examination) { addNode(x) }, "no node has a zone"},
		"the fourth is leaving": {func(x *examination) { addNode(x).Draining = true }, ""},
		"an unknown zone": {func(x *examination) {
			setZones(x, "r1", "r2", "")
			x.Status.Nodes[2].State = fs.NodeUnknown
		}, ""},

		"two classes":      {mixClasses, "different classes (hdd, ssd)"},
		"unknown policies": {func(x *examination) { mixClasses(x); x.KnowsPolicies = false }, ""},
		"a policy chooses": {func(x *examination) {
			mixClasses(x)
			x.Policies = []fs.Quota{{Policy: fs.Policy{Class: fs.ClassHDD}}}
		}, ""},

		"no allow_other":      {func(x *examination) { x.Machine.RootOnly = []string{"/mnt/x"} }, "only root can use /mnt/x"},
		"metrics on loopback": {func(x *examination) { x.Machine.MetricsOnLoopback = true }, "--metrics"},
		"another's port":      {func(x *examination) { x.Machine.MetricsOnLoopback, x.Machine.DataDir = true, "" }, ""},

		"no cluster": {func(x *examination) { x.Status, x.Nodes, x.Unreachable = nil, nil, errors.New("refused") }, ""},
		"no quorum":  {func(x *examination) { x.Status.Backups, x.Status.Quorum = nil, false }, ""},
		"an emergency": {func(x *examination) {
			x.Status.Backups, x.Machine.Dead = nil, []string{"/mnt/y"}
		}, ""},
		"a demo": {func(x *examination) {
			x.Status.Backups, x.Status.Nodes, x.Machine.RootOnly = nil, admintest.Healthy().Nodes, []string{"/mnt/x"}
		}, ""},
	} {
		x := inService()
		c.change(x)
		list := advise(x, diagnose(x))
		if c.says == "" && len(list) > 0 || c.says != "" && (len(list) != 1 || !strings.Contains(list[0], c.says)) {
			t.Errorf("%s: got %q, want %q", name, list, c.says)
		}
	}
}

func TestAdvice_IsPrintedButIsNoProblem(t *testing.T) {
	x := inService()
	x.Status.Backups, x.Machine.RootOnly = nil, []string{"/mnt/\x1b[2J"}
	list, out := diagnose(x), &strings.Builder{}
	must.Succeed(t, writeFindings(out, x, list))
	if text := out.String(); len(list) > 0 || !strings.HasPrefix(text, "no problems found") ||
		!strings.Contains(text, "\n  - the cluster has no record of a backup") || strings.Contains(text, "\x1b") {
		t.Errorf("findings %v, and it prints:\n%s", list, text)
	}
}

func TestDoctor_WithOnlyAMountsCertificateAdvisesOnItsMachine(t *testing.T) {
	defer func(old string) { paths.Mountinfo = old }(paths.Mountinfo)
	paths.Mountinfo = os.DevNull // the mounts of other tests must not be probed
	a := &admin.Options{}
	a.Timeout = time.Minute
	a.Addr, a.TLS.Dir = "127.0.0.1:1", admintest.Issued(t, admintest.NewCA(t), pki.RoleMount)
	x, out := must.Get(examine(t.Context(), a, t.TempDir())), &strings.Builder{}
	x.Machine.RootOnly = []string{"/mnt/x"}
	list := diagnose(x)
	must.Succeed(t, writeFindings(out, x, list))
	if text := out.String(); list[0].Name != "refused" || !strings.Contains(text, "only root can use /mnt/x") ||
		!strings.Contains(text, "on the operator's machine") || strings.Contains(text, "--role admin") {
		t.Errorf("it prints:\n%s", text)
	}
}

func TestRootOnlyMounts_AreThoseOfRootWithoutAllowOther(t *testing.T) {
	defer func(old string) { paths.Mountinfo = old }(paths.Mountinfo)
	paths.Mountinfo = t.TempDir() + "/mountinfo"
	admintest.WriteFile(t, paths.Mountinfo, `62 29 0:51 / /mnt/root rw - fuseblk.dfs a rw,user_id=0,group_id=0,default_permissions
63 29 0:52 / /mnt/all rw - fuse.dfs a rw,user_id=0,group_id=0,default_permissions,allow_other
64 29 0:53 / /mnt/own rw - fuse.dfs a rw,user_id=1000,group_id=1000
65 29 0:54 / /mnt/y rw - fuse.sshfs a rw,user_id=0,group_id=0
`)
	if got, err := rootOnlyMounts(); !slices.Equal(got, []string{"/mnt/root"}) || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestPort_IsOnlyOnLoopbackWhileItListensThere(t *testing.T) {
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	port := uint64(l.Addr().(*net.TCPAddr).Port)
	open := isOnlyOnLoopback(port)
	must.Succeed(t, l.Close())
	if !open || isOnlyOnLoopback(0) {
		t.Errorf("the open port: %v; a port without a listener: %v", open, isOnlyOnLoopback(0))
	}
}
