package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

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
	t       *testing.T
	release *harness.Release
	full    bool     // the release has snapshots, policies, accounts, encryption, backups and a disk cache
	work    string   // directory for the backup, the cache, keys and disks
	mount   []string // flags of mounts
	old     *harness.Mount

	files, inodes, settings string // as the release has shown them
}

func fill(t *testing.T, r *harness.Release) *cluster {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root can give files to other users and make device nodes")
	}
	harness.NeedProgram(t, "setfacl", "setfattr", "curl")
	c := &cluster{t: t, release: r, full: r.Level >= 7, work: harness.MountPoint(t)}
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
	c.files, c.inodes, c.settings = c.sh(c.old, old, describe), c.inodesAt(c.old), c.settingsAt(c.old)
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

// settingsAt returns quotas, policies, accounts and the schedule, as the release's own command shows them.
func (c *cluster) settingsAt(m *harness.Mount) string {
	c.t.Helper()
	script := "$DFS quota ls | grep -E '/data/limited|1234' | tr -s ' '"
	if c.full {
		script += "; $DFS policy ls | cut -d' ' -f1; $DFS account ls; $DFS snapshot schedule"
	}
	return c.sh(m, c.release.Program(c.t, "dfs"), script)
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
	c.same("the settings", c.settingsAt(m), c.settings)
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
