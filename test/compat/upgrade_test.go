package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/raftmeta/state"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestColdUpgrade_KeepsAllData(t *testing.T) {
	forEachRelease(t, harness.Releases, func(t *testing.T, r *harness.Release) {
		c := fill(t, r)
		encrypts := r.Level >= 14
		if encrypts {
			c.sh(c.old, r.Program(t, "dfs"), `$DFS backup `+encryptedBackup)
		}
		c.old.Unmount()
		c.upgradeCold()
		m := c.Mount(c.mount...) // with the release's disk cache
		c.check(m)
		c.check(c.Mount())
		if c.full {
			c.checkBackup(m)
		}
		if encrypts {
			c.continueHistory(m)
			c.continueBackup(m, `"$WORK/backup"`)
			c.continueBackup(m, encryptedBackup)
		}
		c.finish(m)
	})
}

// checkBackup restores the release's backup into a new cluster, and adds a backup to the same place.
func (c *cluster) checkBackup(m *harness.Mount) {
	c.t.Helper()
	fresh := harness.StartCluster(c.t, 3)
	must.Succeed(c.t, fresh.Dfs(fresh.Addrs(), "restore", filepath.Join(c.work, "backup")).Failure())
	c.same("the restored files", fresh.Mount().Sh(stepTime, describe), c.files)
	c.sh(m, harness.Program(c.t, "dfs"), `$DFS backup "$WORK/backup"; $DFS backup verify "$WORK/backup"`)
}

// continueHistory gives the release's backup the names of ten months. A backup without rules deletes none.
func (c *cluster) continueHistory(m *harness.Mount) {
	c.t.Helper()
	c.sh(m, harness.Program(c.t, "dfs"), `cd "$WORK/backup/metadata"; first=$(ls | sed -n 1p)
		for month in $(seq -w 10); do cp $first 2020-$month-01T00-00-00.000Z; done
		$DFS backup "$WORK/backup"; test $(ls 2020-* | wc -l) = 10`)
}

const encryptedBackup = `"$WORK/encrypted" --key-file "$WORK/key"`

// continueBackup restores the newest backup at a place of the release, adds one, and restores that.
func (c *cluster) continueBackup(m *harness.Mount, place string) {
	c.t.Helper()
	dfs := harness.Program(c.t, "dfs")
	restore := `mkdir restored; $DFS restore ` + place + ` --path /data --to /restored/data >&2
		(cd restored` + describe + `); rm -r restored`
	c.same("the restored files", c.sh(m, dfs, restore), c.files)
	c.sh(m, dfs, `$DFS backup --keep 1 `+place+` | grep 'deleted backup'`)
	c.same("the files of the next backup", c.sh(m, dfs, restore), c.files)
}

// writer makes numbered, synced files until the file stop exists, and prints their number. It ends at
// the first error.
const writer = `
mkdir written; i=0
until test -e "$STOP"; do
	i=$((i + 1)); seq $((i % 3 * 20000 + i)) >written/new; sync written/new; mv written/new written/$i; sync written; sleep 0.05
done
echo $i`

// whileWriting does something while a mount writes. It returns a script that checks what was written.
func (c *cluster) whileWriting(m *harness.Mount, do func()) (check string) {
	c.t.Helper()
	stop, done := filepath.Join(c.work, "stop"), make(chan harness.Result, 1)
	go func() {
		done <- harness.Command{Argv: []string{"sh", "-ec", writer}, Dir: m.Dir, Env: []string{"STOP=" + stop},
			Timeout: buildTime}.Exec()
	}()
	func() {
		defer func() { must.Succeed(c.t, os.WriteFile(stop, nil, 0o600)) }() // also if the test ends
		do()
	}()
	r := <-done
	must.Succeed(c.t, r.Failure())
	return fmt.Sprintf("n=%s; test $n -gt 0; for i in $(seq $n); do seq $((i %% 3 * 20000 + i)) | cmp - written/$i; done",
		strings.TrimSpace(r.Out))
}

func TestRollingUpgrade_DoesNotDisturbAnOldMount(t *testing.T) {
	withNewestRelease(t, func(t *testing.T, r *harness.Release) {
		c := fill(t, r)
		written := c.whileWriting(c.old, func() {
			for _, n := range c.Nodes {
				// The machine of a nightly job must be upgraded only before the last node.
				c.sh(c.old, r.Program(t, "dfs"), `$DFS backup "$WORK/backup"`)
				n.Upgrade()
				c.WaitFormed(3)
			}
			c.awaitLevel(state.NewestLevel)
		})
		m := c.Mount()
		for _, m := range []*harness.Mount{c.old, m} {
			c.check(m)
			m.Sh(stepTime, written)
		}
		m.Sh(stepTime, "seq 900000 >new")
		c.old.Sh(stepTime, "seq 900000 | cmp - new")
		c.old.Unmount()
		c.old.Start(nil) // an old mount can still begin
		c.check(c.old)
		c.checkSettings(m, r.Program(t, "dfs")) // an operator's machine may be upgraded later
		c.sh(m, harness.Program(t, "dfs"), `$DFS backup verify "$WORK/backup"`)
		c.finish(m)
	})
}

func TestUpgradeThatHoldsTheLevel_CanBeTakenBack(t *testing.T) {
	withNewestRelease(t, upgradeAndTakeBack)
}

func upgradeAndTakeBack(t *testing.T, r *harness.Release) {
	c := fill(t, r)
	hold := []string{"--max-feature-level", fmt.Sprint(r.Level)}
	written := c.whileWriting(c.old, func() {
		for _, n := range c.Nodes {
			n.Flags = append(n.Flags, hold...)
			n.Upgrade()
			c.WaitFormed(3)
		}
		m := c.Mount()
		c.check(m)
		c.sh(m, harness.Program(t, "dfs"),
			"seq 900000 >new; $DFS snapshot create held; $DFS account add bob --user root; $DFS account rm bob")
		m.Unmount()
		c.awaitLevel(r.Level)
		for _, n := range c.Nodes {
			n.Flags = n.Flags[:len(n.Flags)-len(hold)]
			n.Downgrade(r)
			c.WaitFormed(3)
		}
	})
	c.old.Unmount()
	c.old.Start(nil)
	c.check(c.old)
	c.old.Sh(stepTime, written+"; seq 900000 | cmp - .snapshots/held/new")
}
