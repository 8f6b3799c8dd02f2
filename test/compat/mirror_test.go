package compat

import (
	"fmt"
	"slices"
	"testing"

	"dfs/raftmeta/state"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestMirrors_AreContinuedAndPromoted(t *testing.T) {
	withoutMirrors := func(r *harness.Release) bool { return r.Level < state.LevelMirrors }
	forEachRelease(t, slices.DeleteFunc(slices.Clone(harness.Releases), withoutMirrors), continueMirrors)
}

// continueMirrors has a release make mirrors of one cluster, and leave each in another state.
func continueMirrors(t *testing.T, r *harness.Release) {
	harness.NeedProgram(t, "getfattr")
	work, old, today := t.TempDir(), r.Program(t, "dfs"), harness.Program(t, "dfs")
	start := func() *cluster {
		c := &cluster{Cluster: r.StartCluster(t, 1, nil), t: t, work: work}
		c.awaitLevel(r.Level)
		return c
	}
	primary, continued, promoted, plain, encrypted := start(), start(), start(), start(), start()
	mirrors, m := []*cluster{continued, promoted, plain, encrypted}, primary.Mount()
	source := map[*cluster]string{continued: "dfs://" + primary.Addrs(), promoted: "dfs://" + primary.Addrs(),
		plain: "$WORK/plain", encrypted: "$WORK/encrypted --key-file $WORK/key"}
	follow := func(c *cluster) string { return "$DFS mirror follow --once " + source[c] }
	change := func(dfs string) {
		primary.sh(m, dfs, fmt.Sprintf("head -c 300k /dev/urandom | tee -a data/log >$(mktemp -p data); $DFS backup %s; $DFS backup %s",
			source[plain], source[encrypted]))
	}
	tryOut := func(c *cluster) {
		c.sh(m, today, "$DFS mirror promote")
		if must.Get(c.Status()).Level >= state.LevelClasses {
			c.sh(m, today, "$DFS policy ls | grep /data")
		}
		own := c.Mount()
		c.same("the files", own.Sh(stepTime, "ls -A;"+describe+"rm log"), m.Sh(stepTime, "ls -A;"+describe))
		own.Unmount()
		c.sh(m, today, "$DFS mirror demote --undo-promotion "+source[c])
	}
	stopRound := func(c *cluster, applying bool) {
		c.sh(m, old, "! "+follow(c))
		if record := must.Get(c.Status()).Mirror; record.Next == 0 || record.Applying != applying {
			t.Fatalf("the release has left %+v", record)
		}
	}

	primary.sh(m, old, "mkdir data; umask 077; head -c 32 /dev/urandom | base64 >$WORK/key")
	primary.sh(m, old, "sync .; $DFS policy set /data --compress on")
	change(old)
	for _, c := range mirrors {
		c.sh(m, old, follow(c))
	}
	change(old)
	if r.Level < state.LevelMirrorChecks {
		primary.sh(m, old, "mv $WORK/plain/blobs $WORK/away")
		stopRound(plain, false)
		primary.sh(m, old, "mv $WORK/away $WORK/plain/blobs")
	} else { // the release leaves no round behind if the blobs are missing
		plain.sh(m, old, "$DFS quota set / --bytes 700KiB")
		stopRound(plain, false)
		plain.sh(m, old, "$DFS quota rm /")
	}
	for _, c := range []*cluster{continued, promoted} {
		id := must.Get(c.Status()).Cluster
		m.Sh(stepTime, "mv data/tmp.* .; mv tmp.* data")
		if r.Level < state.LevelMirrorChecks { // the release cannot apply this name
			m.Sh(stepTime, "mkdir .dfs-mirror-"+id)
			stopRound(c, true)
			continue
		}
		m.Sh(stepTime, fmt.Sprintf("touch data/%[1]s.a data/%[1]s.b; chown 5 data/%[1]s.*", id))
		c.sh(m, old, "$DFS quota set --user 5 --inodes 1")
		stopRound(c, true)
		c.sh(m, old, "$DFS quota rm --user 5")
	}

	tryOut(promoted) // with today's command and the release's nodes
	promoted.sh(m, today, follow(promoted))
	for _, c := range append(mirrors, primary) {
		c.Nodes[0].Upgrade()
		c.awaitLevel(state.NewestLevel)
	}
	change(today)
	for _, c := range mirrors {
		c.sh(m, today, follow(c)+"; $DFS backup verify --mirror "+source[c])
		tryOut(c)
	}
}
