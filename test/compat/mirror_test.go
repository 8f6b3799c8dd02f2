package compat

import (
	"fmt"
	"testing"

	"dfs/raftmeta/state"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestMirrors_AreContinuedAndPromoted(t *testing.T) {
	forEachRelease(t, releasesFrom(state.LevelMirrors), continueMirrors)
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
	mirrors, m := []*cluster{continued, promoted, plain, encrypted}, primary.MountBy(r.Program(t, "dfsmount"), nil)
	source := map[*cluster]string{continued: "dfs://" + primary.Addrs(), promoted: "dfs://" + primary.Addrs(),
		plain: "$WORK/plain", encrypted: "$WORK/encrypted --key-file $WORK/key"}
	follow := func(c *cluster) string { return "$DFS mirror follow --once " + source[c] }
	change := func(dfs string) {
		primary.sh(m, dfs, fmt.Sprintf(`head -c 300k /dev/urandom | tee -a data/log >$(mktemp -p data); sync data/* data
			$DFS backup %s; $DFS backup %s`, source[plain], source[encrypted]))
	}
	// A mirror has the policies of its source from level 16 on. isAsReleased says that the release made
	// its last round.
	tryOut := func(c *cluster, isAsReleased bool) {
		c.sh(m, today, "$DFS mirror promote")
		if r.Level >= state.LevelClasses || !isAsReleased {
			c.sh(m, today, "$DFS policy ls | grep /data")
		}
		own := c.Mount()
		c.same("the files", own.Sh(stepTime, "ls -A;"+describe+"rm log"), m.Sh(stepTime, "ls -A;"+describe))
		own.Unmount()
		c.sh(m, today, "$DFS mirror demote --undo-promotion "+source[c])
	}
	stopRound := func(c *cluster, applying bool) {
		c.sh(m, old, "sync data .; ! "+follow(c))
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

	if r == harness.NewestRelease { // the machine that runs a mirror is upgraded before the last node
		early := start()
		source[early] = source[continued]
		early.sh(m, old, follow(early))
		tryOut(early, true)
		early.sh(m, today, follow(early))
	}
	m.Unmount()
	for _, c := range append(mirrors, primary) {
		c.upgradeCold()
	}
	m = primary.Mount()
	tryOut(promoted, true)
	promoted.sh(m, today, follow(promoted))
	change(today)
	for _, c := range mirrors {
		c.sh(m, today, follow(c)+"; $DFS backup verify --mirror "+source[c])
		tryOut(c, false)
	}
}
