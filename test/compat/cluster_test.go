package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/harness"
	"dfs/test/must"
)

const (
	stepTime  = 2 * time.Minute
	buildTime = 10 * time.Minute
)

// files makes all kinds of files that a release can store.
const files = `
mkdir -p data/small data/acl data/limited data/packed data/coded data/double; cd data
for i in $(seq 40); do head -c $((i * i * 9)) /dev/urandom >small/$i; done
: >empty; head -c 9M /dev/urandom >large; sync large
dd if=/dev/urandom of=large bs=1k seek=4000 count=300 conv=notrunc status=none
head -c 5M /dev/urandom >cut; sync cut; truncate -s 1234567 cut
truncate -s 20M sparse; dd if=/dev/urandom of=sparse bs=64k seek=150 count=2 conv=notrunc status=none
ln large hard; ln -s small/9 link; ln -s /nowhere dangling; mkfifo fifo; mknod device c 1 3
echo a >'ü 日本'; echo b >"$(printf 'not\377utf8')"
setfattr -n user.colour -v blue large; setfacl -m u:1234:rwx,d:g:4321:rx acl; echo inherited >acl/f
chown 1234:4321 small/5; chmod 4750 small/5; touch -d '1999-01-02 03:04:05.123456789' small/6
head -c 3M /dev/urandom >limited/used; find . -type f -exec sync {} +; sync .
$DFS quota set /data/limited --bytes 5MiB --inodes 50; $DFS quota set --user 1234 --bytes 1GiB
`

// features switches on what came with feature levels 1 to 7. The snapshot has a file of its own.
const features = `
$DFS policy set /data/packed --compress on; $DFS policy set /data/coded --code 2+1 --replicas 2; $DFS policy set /data/double --replicas 2
cd data; seq 900000 >packed/text; head -c 16M /dev/urandom >coded/archive; head -c 1M /dev/urandom >double/f
seq 300000 >deleted; cp --reflink=auto large clone; sync packed/text coded/archive double/f deleted clone
$DFS snapshot create kept; $DFS snapshot schedule --hourly 3
rm deleted; sync . # the release's backup lacks changes that are not synced
$DFS account add alice --directory /data/acl >"$WORK/secret"
until $DFS status | grep -q erasure-coded; do sleep 0.2; done
`

// describe prints everything about the files that must survive, apart from what a restore changes.
const describe = `
cd data; export LC_ALL=C
find . \( -type d -printf '%p %M %U %G %T@\n' \) -o -printf '%p %M %n %U %G %s %T@ %l\n' | sort
find . -type f -print0 | sort -z | xargs -0 sha256sum
find . ! -type l -print0 | sort -z | xargs -0 getfattr -d -m - -e hex
`

// cluster is a cluster that a release has formed and filled.
type cluster struct {
	*harness.Cluster
	t     *testing.T
	full  bool     // the release has snapshots, policies, accounts, encryption, backups and a disk cache
	work  string   // directory for the backup, the cache, keys and disks
	mount []string // flags of mounts
	old   *harness.Mount

	files, inodes string // as the release has shown them
}

func fill(t *testing.T, r *harness.Release) *cluster {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root can give files to other users and make device nodes")
	}
	harness.NeedProgram(t, "setfacl", "setfattr", "curl")
	c := &cluster{t: t, full: r.Level >= 7, work: harness.MountPoint(t)}
	c.Cluster = r.StartCluster(t, 3, c.configure)
	if c.full {
		c.mount = []string{"--cache-dir", filepath.Join(c.work, "cache")}
	}
	old := r.Program(t, "dfs")
	c.old = c.MountBy(r.Program(t, "dfsmount"), nil, c.mount...)
	c.sh(c.old, old, files)
	if c.full {
		c.sh(c.old, old, features+`$DFS backup "$WORK/backup"`)
	}
	c.old.Unmount() // so that the description comes from the cluster, and fills the disk cache
	c.old.Start(nil, c.mount...)
	c.files, c.inodes = c.sh(c.old, old, describe), c.inodesAt(c.old)
	return c
}

// configure gives each node another kind of store.
func (c *cluster) configure(n *harness.Node) {
	if !c.full {
		return
	}
	n.Flags = []string{"--code-after", "1s"}
	switch n.Name {
	case "n1":
		key := filepath.Join(c.work, "key")
		must.Succeed(c.t, os.WriteFile(key, []byte(strings.Repeat("5a", 32)), 0o600))
		n.Flags = append(n.Flags, "--encryption-key", key)
	case "n2":
		n.Flags = append(n.Flags, "--compress")
	case "n3":
		for range 2 {
			n.Flags = append(n.Flags, "--store", harness.NewDisk(c.t, 1<<30).Dir)
		}
	}
}

// sh runs a script in a mount. In it, $DFS runs the program dfs for this cluster.
func (c *cluster) sh(m *harness.Mount, dfs, script string) string {
	c.t.Helper()
	return m.Sh(stepTime, fmt.Sprintf("DFS='%s --addr %s' WORK=%s\n%s", dfs, c.Addrs(), c.work, script))
}

func (c *cluster) inodesAt(m *harness.Mount) string {
	c.t.Helper()
	return m.Sh(stepTime, `find data -printf '%p %i %C@\n' | LC_ALL=C sort`)
}

// checkSettings checks that a program dfs shows the quotas, policies, accounts and the schedule that
// the scripts files and features have set.
func (c *cluster) checkSettings(m *harness.Mount, dfs string) {
	c.t.Helper()
	answer := func(command string) []byte { return []byte(c.sh(m, dfs, "$DFS "+command+" --json")) }
	type border struct {
		Path   string
		Limits fs.Limits
		Used   struct{ Bytes uint64 }
		Policy fs.Policy
	}
	var quotas []struct {
		ID fs.QuotaID
		border
	}
	must.Succeed(c.t, json.Unmarshal(answer("quota ls"), &quotas))
	var got []string
	for _, q := range quotas {
		if q.Path == "/data/limited" {
			got = append(got, fmt.Sprint("directory ", q.Limits, " uses ", q.Used.Bytes>>20, " MiB"))
		}
		if q.ID == (fs.QuotaID{User: true, Number: 1234}) {
			got = append(got, fmt.Sprint("user ", q.Limits))
		}
	}
	want := []string{fmt.Sprint("directory ", fs.Limits{Bytes: 5 << 20, Inodes: 50}, " uses 3 MiB"),
		fmt.Sprint("user ", fs.Limits{Bytes: 1 << 30})}
	if c.full {
		var policies []border
		var accounts []struct{ Name, Directory string }
		var schedule struct{ Hourly int }
		must.Succeed(c.t, json.Unmarshal(answer("policy ls"), &policies), json.Unmarshal(answer("account ls"), &accounts),
			json.Unmarshal(answer("snapshot schedule"), &schedule))
		for _, p := range policies {
			if strings.HasPrefix(p.Path, "/data/") && p.Policy != (fs.Policy{}) {
				got = append(got, fmt.Sprint(p.Path, p.Policy))
			}
		}
		got = append(got, fmt.Sprint("accounts ", accounts), fmt.Sprint("hourly ", schedule.Hourly))
		want = append(want, fmt.Sprint("/data/packed", fs.Policy{Compress: fs.PolicyOn}),
			fmt.Sprint("/data/coded", fs.Policy{Code: "2+1", Replicas: 2}), fmt.Sprint("/data/double", fs.Policy{Replicas: 2}),
			"accounts [{alice /data/acl}]", "hourly 3")
	}
	slices.Sort(got)
	slices.Sort(want)
	c.same("the settings", strings.Join(got, "\n"), strings.Join(want, "\n"))
}

func (c *cluster) same(what, got, want string) {
	c.t.Helper()
	if got != want {
		c.t.Errorf("%s differ:\n%s\nwant\n%s", what, got, want)
	}
}

// check compares all that the release has stored with what a mount shows.
func (c *cluster) check(m *harness.Mount) {
	c.t.Helper()
	c.same("the files", m.Sh(stepTime, describe), c.files)
	c.same("the inodes", c.inodesAt(m), c.inodes)
	c.checkSettings(m, harness.Program(c.t, "dfs"))
	if c.full {
		c.sh(m, "", `seq 300000 | cmp - .snapshots/kept/data/deleted
			curl -fsS -u "alice:$(cat "$WORK/secret")" `+c.Nodes[0].URL("/v1/fs/f")+` | grep -qx inherited`)
	}
}

// finish checks that the quota still holds, and that today's fsck finds nothing.
func (c *cluster) finish(m *harness.Mount) {
	c.t.Helper()
	c.sh(m, harness.Program(c.t, "dfs"), `dd if=/dev/zero of=data/limited/more bs=1M count=4 conv=fsync 2>&1 | grep -qi quota`)
	must.Eventually(c.t, stepTime, func() error { return c.Dfs(c.Addrs(), "fsck").Failure() })
}

// upgradeCold upgrades all nodes at once, and waits for the newest feature level.
func (c *cluster) upgradeCold() {
	c.t.Helper()
	c.UpgradeCold()
	c.awaitLevel(state.NewestLevel)
}

// upgradeUnder upgrades the nodes, and returns the mount to go on with. A mount of the newest release
// stays, and sees a rolling upgrade. An older one gives way to today's.
func (c *cluster) upgradeUnder(r *harness.Release, m *harness.Mount) *harness.Mount {
	c.t.Helper()
	if r != harness.NewestRelease {
		m.Unmount()
		c.upgradeCold()
		return c.Mount()
	}
	for _, n := range c.Nodes {
		n.Upgrade()
		c.WaitFormed(len(c.Nodes))
	}
	c.awaitLevel(state.NewestLevel)
	return m
}

// awaitLevel waits until all nodes have a feature level.
func (c *cluster) awaitLevel(level uint64) {
	c.t.Helper()
	for _, n := range c.Nodes {
		must.Eventually(c.t, stepTime, func() error {
			s, err := c.Status(n)
			if err == nil && s.Level != level {
				err = fmt.Errorf("%s has feature level %d, want %d", n.Name, s.Level, level)
			}
			return err
		})
	}
}
