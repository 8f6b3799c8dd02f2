package files

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/admintest"
	"dfs/cmd/dfs/internal/limits"
	"dfs/cmd/dfs/internal/remote"
	"dfs/cmd/internal/cli"
	"dfs/fs"
	"dfs/fs/rest"
)

func TestDuTable_ShowsTheLargestFirstAndQuotesNames(t *testing.T) {
	size := func(mib, files, kept uint64) fs.TreeSize {
		return fs.TreeSize{Bytes: mib << 20, Files: files, SnapshotBytes: kept}
	}
	r := &duReport{Path: "/", DiskUsage: fs.DiskUsage{
		Top: fs.UsageEntry{IsDir: true, TreeSize: size(100, 12345, 2048), More: 1200, Rest: size(10, 1200, 0),
			Entries: []fs.UsageEntry{
				{Name: "videos", IsDir: true, TreeSize: size(90, 11145, 2048),
					Entries: []fs.UsageEntry{{Name: "a\tb\x1b[2J", TreeSize: size(60, 1, 0)}}},
				{Name: "private", IsDir: true, Denied: true},
			}},
		Users: []fs.UserSize{{UID: 4000000001, TreeSize: size(100, 12345, 0)}},
	}}
	want := `
     SIZE                     FILES  SNAPSHOTS  PATH
  100 MiB  100%  ##########  12,345    2.0 KiB  /
   90 MiB   90%  #########   11,145    2.0 KiB    /videos/
   60 MiB   60%  ######           1        0 B      "/videos/a\tb\x1b[2J"
      0 B    0%                   0        0 B    /private/  (permission denied: not counted)
   10 MiB   10%  #            1,200        0 B    (1,200 more)

     SIZE                     FILES  USER
  100 MiB  100%  ##########  12,345  4000000001
`
	var out strings.Builder
	if err := (duTable{}).write(&out, r); err != nil || out.String() != want[1:] {
		t.Errorf("%v, the table is\n%s", err, &out)
	}
}

// askedUsage passes on the requests that it gets.
type askedUsage chan fs.DiskUsageRequest

func (a askedUsage) DiskUsage(_ context.Context, r fs.DiskUsageRequest) (*fs.DiskUsage, error) {
	a <- r
	return &fs.DiskUsage{Top: fs.UsageEntry{TreeSize: fs.TreeSize{Dirs: 1, Bytes: 512}}}, nil
}

func TestDu_PassesItsOptionsOverHTTP(t *testing.T) {
	asked := make(askedUsage, 1)
	c := &remote.Client{HTTP: &http.Client{Transport: &http.Transport{}}, Base: "http://" + startNode(t, rest.Config{Usage: asked}).addr}
	r := fs.DiskUsageRequest{Path: "/", Depth: 2, Limit: 3, Order: fs.OrderTrash, ByUser: true, Retained: true}
	if report, err := usageOverHTTP(t.Context(), c, &r); err != nil || report.Top.Bytes != 512 {
		t.Fatalf("%+v, %v", report, err)
	}
	got := <-asked
	if r.Dir, r.Path, r.User = fs.RootIno, "", got.User; got != r {
		t.Errorf("the node was asked for %+v, want %+v", got, r)
	}
}

func TestDu_WorksWithEachCertificateAndRefusesBadInput(t *testing.T) {
	t.Parallel()
	ca := admintest.NewCA(t)
	addr, dir := admintest.StartTLSCluster(t, ca)
	n := &node{t: t, addr: addr}
	root := &cobra.Command{Use: "dfs"}
	root.AddCommand(limits.QuotaCommand(admin.NewOptions(root, nil)))
	admintest.MustRun(t, root, "quota", "ls", "--addr", addr, "--tls-dir", dir) // waits for the leader
	for _, dir := range []string{dir, admintest.Issued(t, ca, pki.RoleAdmin), admintest.Issued(t, ca, pki.RoleMount)} {
		var r duReport
		out := n.mustDfs("du", "--json", "--by-user", "--sync", "--addr", addr, "--tls-dir", dir)
		if err := json.Unmarshal([]byte(out), &r); err != nil || r.Path != "/" || r.Top.Dirs != 1 || len(r.Users) != 1 {
			t.Errorf("with %s: %v, %s", dir, err, out)
		}
	}
	if out := n.mustDfs("du", "-sh", "--addr", addr, "--tls-dir", dir); strings.Count(out, "\n") != 2 {
		t.Errorf("du -sh prints more than a head and the total:\n%s", out)
	}
	for _, x := range []struct {
		args string
		code int
		says string
	}{
		{"dfs:/none/", cli.ExitFailed, "count /none: no such file"},
		{"/.snapshots", cli.ExitFailed, "name one snapshot"},
		{"--depth -1", cli.ExitUsage, "want 0 to 64"},
		{"--top 10001", cli.ExitUsage, "want 0 to 10000"},
		{"--sort name", cli.ExitUsage, "use size, apparent"},
		{"--sync --token-file x", cli.ExitUsage, "cannot use --sync"},
	} {
		code, _, errs := n.dfs("", append(strings.Fields("du "+x.args), "--addr", addr, "--tls-dir", dir)...)
		if code != x.code || !strings.Contains(errs, x.says) {
			t.Errorf("dfs du %s: exit code %d, %s", x.args, code, errs)
		}
	}
}
