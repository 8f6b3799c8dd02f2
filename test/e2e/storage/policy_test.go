package storage

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// stored describes where the data of a file should be.
type stored struct {
	replicas int
	zone     string // empty: any
	// A good part is erasure-coded. Short blobs, and those that find no others for a stripe, are not.
	coded bool
}

// storedAs returns an error unless all blobs of a file are stored as they should be.
func storedAs(c *harness.Cluster, path string, want stored) error {
	r := c.Dfs(c.Addrs(), "explain", path, "--json")
	var e fs.Explanation
	if err := r.Failure(); err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(r.Out), &e); err != nil {
		return err
	}
	if len(e.Blobs) == 0 {
		return fmt.Errorf("%s has no blobs", path)
	}
	coded, all := 0, 0
	for _, b := range e.Blobs {
		all += int(b.Length)
		if want.coded && len(b.Replicas) == 1 && !b.Stripe.IsZero() {
			coded += int(b.Length)
		}
	}
	if want.coded {
		if coded < all/4 {
			return fmt.Errorf("%d of %d bytes of %s are erasure-coded", coded, all, path)
		}
		return nil
	}
	for _, b := range e.Blobs {
		elsewhere := slices.ContainsFunc(e.Nodes, func(n fs.NodeInfo) bool {
			return want.zone != "" && n.Zone != want.zone && slices.Contains(b.Replicas, n.ID)
		})
		if len(b.Replicas) != want.replicas || elsewhere || !b.Stripe.IsZero() {
			return fmt.Errorf("a blob of %s is on %v, in stripe %v; want %+v", path, b.Replicas, b.Stripe, want)
		}
	}
	return nil
}

// Five nodes are in two zones. Policies are set, changed and removed, while files from before and
// after that exist.
func TestPolicy_AppliesToNewAndOldFiles(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--zone", "a", "--code-after", "2s", "--sweep-interval", "1s", "--garbage-grace", "1s")
	for range 2 {
		n := c.Add()
		n.Flags = []string{"--zone", "b"}
		n.Start()
	}
	c.WaitFormed(5)
	m := c.Mount()
	dirs := []string{"one", "five", "coded", "coded/not", "near"}
	write := func(name string) {
		t.Helper()
		for _, dir := range dirs {
			m.Sh(2*time.Minute, fmt.Sprintf("mkdir -p %[1]s; head -c 8M /dev/urandom > %[1]s/%[2]s; sync %[1]s/%[2]s", dir, name))
		}
		m.Sh(time.Minute, fmt.Sprintf("sha256sum $(find . -name %[1]s) > %[1]s.sum; sync %[1]s.sum", name))
	}
	expect := func(want map[string]stored) {
		t.Helper()
		for _, dir := range dirs {
			for _, name := range []string{"old", "new"} {
				must.Eventually(t, 2*time.Minute, func() error { return storedAs(c, "/"+dir+"/"+name, want[dir]) })
			}
		}
	}
	policy := func(args ...string) {
		t.Helper()
		if r := c.Dfs(c.Addrs(), append([]string{"policy"}, args...)...); r.Failure() != nil {
			t.Fatal(args, r.Out, r.Err)
		}
	}
	write("old")
	for _, name := range []string{"", ".", "dfs:", "/one/../.."} {
		if err := rig.Dfs(c, c.Addrs(), 2, []string{"dfs policy set --help"}, "policy", "set", name, "--replicas", "1"); err != nil {
			t.Error(err)
		}
	}
	policy("set", "/one/", "--replicas", "1")
	policy("set", m.Dir+"/five", "--replicas", "5")
	policy("set", "/coded", "--code", "2+2")
	policy("set", "/coded/not", "--code", "off", "--replicas", "2")
	policy("set", "/near", "--placement", "b", "--replicas", "2")
	write("new")
	expect(map[string]stored{"one": {replicas: 1}, "five": {replicas: 5}, "coded": {coded: true},
		"coded/not": {replicas: 2}, "near": {replicas: 2, zone: "b"}})

	if err := rig.Dfs(c, c.Addrs(), 0, []string{"/coded/not   2", "2+2", "applied"}, "policy", "ls"); err != nil {
		t.Error(err)
	}
	if err := rig.Dfs(c, c.Addrs(), 0, []string{"replicas    2", "/coded/not", "off"}, "policy", "show",
		"/coded/not/deep"); err != nil {
		t.Error(err)
	}
	policy("set", "/near", "--replicas", "3")
	if err := rig.Dfs(c, c.Addrs(), 1, []string{"THE POLICY OF /near wants 3 replicas, and zone b has 2 nodes"},
		"doctor"); err != nil {
		t.Error(err)
	}

	policy("set", "/coded", "--code", "off")
	for _, dir := range []string{"/one", "/five", "/near", "/coded/not"} {
		policy("rm", dir)
	}
	expect(map[string]stored{"one": {replicas: 3}, "five": {replicas: 3}, "coded": {replicas: 3},
		"coded/not": {replicas: 3}, "near": {replicas: 3}})
	c.WaitSettled(time.Minute)
	other := c.Mount()
	other.Sh(time.Minute, "sha256sum --quiet -c old.sum new.sum")
	if r := c.Dfs(c.Addrs(), "fsck"); r.Failure() != nil {
		t.Error(r.Out, r.Err)
	}
}

// Three nodes store text: one as usual, one on a disk of its own, and one encrypted. It must take less
// space on each of them when the policy says so, and the old space again when that ends.
func TestPolicy_CompressesNewAndOldFiles(t *testing.T) {
	harness.Parallel(t)
	// On a small disk, an idle store may keep 16 MiB of garbage, and files that are half garbage.
	const diskBytes = 3 << 30
	extra := harness.NewDisk(t, diskBytes)
	c := harness.StartClusterOnDisks(t, 3, diskBytes, "--sweep-interval", "1s", "--garbage-grace", "1s")
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(strings.Repeat("1", 64)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	own, encrypted := c.Nodes[1], c.Nodes[2]
	addDisks(t, c, own, extra)
	if r := c.Dfs(c.Addrs(), "node", "disk", "drain", own.Name, filepath.Join(own.Data, "blobs")); r.Failure() != nil {
		t.Fatal(r.Out, r.Err)
	}
	encrypted.Kill()
	encrypted.Flags = []string{"--encryption-key", key}
	encrypted.Restart()
	c.WaitFormed(3)

	m := c.Mount()
	write := func(name string) {
		t.Helper()
		m.Sh(2*time.Minute, fmt.Sprintf("mkdir -p logs; seq -f 'line %%.0f of a text that compresses well' 2000000 >logs/%[1]s; sync logs/%[1]s; sha256sum logs/%[1]s >>sums; sync sums", name))
	}
	// space waits until the nodes take between least and most MiB for file data.
	space := func(when string, least, most int) {
		t.Helper()
		began := time.Now()
		for _, n := range c.Nodes {
			dirs, used := []string{filepath.Join(n.Data, "blobs")}, 0
			if n == own {
				dirs = append(dirs, filepath.Join(extra.Dir, "blobs"))
			}
			must.Eventually(t, 4*time.Minute, func() error {
				used = 0
				for _, dir := range dirs {
					r := harness.Command{Argv: []string{"du", "-sm", dir}, Timeout: time.Minute}.Exec()
					mib, err := strconv.Atoi(strings.Fields(r.Out + " x")[0])
					if err != nil {
						return err
					}
					used += mib
				}
				if used < least || used > most {
					return fmt.Errorf("%s, %s takes %d MiB; want %d to %d", when, n.Name, used, least, most)
				}
				return nil
			})
			t.Logf("%s: %s takes %d MiB after %v", when, n.Name, used, time.Since(began).Round(time.Second))
		}
	}
	policy := func(args ...string) {
		t.Helper()
		if r := c.Dfs(c.Addrs(), append([]string{"policy"}, args...)...); r.Failure() != nil {
			t.Fatal(args, r.Out, r.Err)
		}
	}
	write("old")
	space("one file", 70, 200)
	policy("set", "/logs", "--compress", "on")
	write("new")
	space("two compressed files", 3, 120) // each has 83 MiB, and 1.6 MiB when it is compressed
	policy("set", "/logs", "--compress", "off")
	space("two files", 150, 400)
	policy("set", "/logs", "--compress", "on")
	space("two compressed files again", 3, 120)
	if err := rig.Dfs(c, c.Addrs(), 0, []string{"compress    on", "/logs"}, "policy", "show", "/logs"); err != nil {
		t.Error(err)
	}
	for range 2 { // they read from random nodes
		c.Mount().Sh(time.Minute, "sha256sum --quiet -c sums")
	}
	if r := c.Dfs(c.Addrs(), "fsck"); r.Failure() != nil {
		t.Error(r.Out, r.Err)
	}
}
