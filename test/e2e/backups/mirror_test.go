package backups

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/dice"
	"dfs/test/e2e/internal/manual"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestManual_MirrorWorksAsPrinted(t *testing.T) {
	harness.Parallel(t)
	w := manual.NewSite(t)
	setup := manual.ReadPage(t, "tls.md")
	w.AtAuthority(strings.ReplaceAll(setup.Next("Make the certificates"), "a b c", "a b c x y z"))
	start, ops := setup.Next("Start the nodes"), setup.Next("Check the cluster")+"cd "+w.Root+"\n"
	w.StartNodes(start, manual.Nodes...)
	w.StartNodes(strings.Replace(start, "a,b,c", "x,y,z", 1), "x", "y", "z")
	for _, site := range []string{"a,b,c", "x,y,z"} {
		w.Await("ops", ops+"dfs status --addr "+site, "quorum ok", fmt.Sprint("level ", state.NewestLevel))
	}
	run := func(script string, texts ...string) {
		t.Helper()
		out := w.Run("ops", "exec 2>&1; "+ops+script)
		if must.Succeed(w.T, rig.Want(out, texts...)); strings.Contains(out, "are lost") {
			t.Errorf("%s reports a loss:\n%s", script, out)
		}
	}
	p := manual.ReadPage(t, "mirror.md")
	run("seq 100000 > numbers; dfs cp numbers dfs:/first")
	run(manual.ReadPage(t, "backup.md").Next("Drill"), "has 0 differences: compared 2 names")
	run("dfs policy set / --class ssd --old-after 30d --old-class hdd")
	run(p.Next("Start"), "the mirror has the moment", `read-only mirror of "/"`)
	run("echo snapshots: $(dfs snapshot ls --addr x,y,z | grep -c ^mirror-)", "snapshots: 1\n")
	run("dfs cp numbers dfs:/refused --addr x,y,z 2>&1 || true", "read-only")
	// No file has changed since the last round.
	run(`dfs ca revoke laptop; dfs mirror follow dfs://a,b,c --addr x,y,z --once; dfs ca revoked --addr x,y,z`, "\nlaptop ")
	run("dfs join-token --role mount --addr x,y,z || true", "a mirror takes no join tokens")
	run("dfs cp numbers dfs:/unmirrored\n"+p.Next("Drill"), "has 0 differences: compared 2 names")
	for _, n := range manual.Nodes {
		w.Nodes[n].Signal(syscall.SIGSTOP)
	}
	run(p.Next("Switch to the second site"), "promoted with the files of")
	run("dfs policy show / --addr x,y,z", "ssd", "30d", "hdd")
	run("dfs mirror promote --addr x,y,z", "nothing was changed")
	for _, n := range manual.Nodes {
		w.Nodes[n].Signal(syscall.SIGCONT)
	}
	run("dfs cp numbers dfs:/second --addr x,y,z; dfs mirror follow dfs://a,b,c --addr x,y,z 2>&1 || true", "was promoted")
	run(p.Next("The way back") + p.Next("The way back") + p.Next("The way back"))
	run(`dfs cp numbers dfs:/third; dfs mirror follow dfs://a,b,c --addr x,y,z --once
		for f in first second third; do dfs cat /$f --addr x,y,z | cmp - numbers; done
		dfs cat /.snapshots/$(dfs snapshot ls | grep -o 'before-mirror[^ ]*')/unmirrored | cmp - numbers`)
	p.WantAllUsed()

	run("dfs ca revoke only-here --force --addr x,y,z")
	w.Await("ops", ops+"dfs node remove z --force --yes --addr x,y,z")
	run(`dfs mirror follow dfs://a,b,c --addr x,y,z --once; echo revoked: $(dfs ca revoked | awk 'NR > 1 { print $1 }')`,
		"revoked: issuer laptop z\n")
}

// sortedManifest is manifest for trees whose directories have their entries in different orders.
var sortedManifest = strings.NewReplacer(
	"-printf '%i %P\\n' | sort |", "-printf '%i %P\\n' | sort -k 2 |",
	"getfattr -R -h -d -m - -e hex .", "find . | sort | xargs getfattr -h -d -m - -e hex",
	"getfacl -R -n -p .", "find . ! -type l | sort | xargs getfacl -n -p").Replace(manifest)

// mirrorOf waits until a cluster has the feature level for mirrors, and returns its record.
func mirrorOf(t *testing.T, c *harness.Cluster) (m fs.Mirror) {
	must.Eventually(t, time.Minute, func() error {
		s, err := c.Status(c.Leader())
		if err != nil || s.Level < state.LevelMirrors {
			return errors.Join(err, errors.New("the feature level is too low"))
		}
		m = s.Mirror
		return nil
	})
	return m
}

// killMirror starts a round, and kills the command some time after it has become the writer, or has begun
// to change files. It returns false if the command has succeeded before.
func killMirror(t *testing.T, c *harness.Cluster, args ...string) bool {
	t.Helper()
	before, late := mirrorOf(t, c).Writer, dice.N(2) == 0
	p := c.StartDfs(fmt.Sprint("mirror", dice.Rand().Uint32()), c.Addrs(), args...)
	must.Eventually(t, time.Minute, func() error {
		if m := mirrorOf(t, c); (m.Writer == before || late && !m.Applying) && p.Alive() {
			return errors.New("the command has not begun")
		}
		return nil
	})
	time.Sleep(dice.N(25 * time.Millisecond << dice.N(6)))
	p.Kill()
	code := p.Wait(time.Minute)
	if code == 1 || code == 2 {
		t.Fatalf("dfs mirror: %s", p.Output())
	}
	return code != 0
}

func TestMirror_SurvivesKillsAndABadStorage(t *testing.T) {
	for _, kind := range []string{"cluster", "bucket"} {
		t.Run(kind, func(t *testing.T) {
			harness.Parallel(t)
			harness.NeedProgram(t, "getfattr", "getfacl", "setfacl")
			from, to := harness.StartCluster(t, 1), harness.StartClusterNamed(t, "m", 3)
			mirrorOf(t, from)
			source := "dfs://" + from.Addrs()
			if kind == "bucket" {
				s3 := harness.StartS3(t)
				source, from.CommandEnv = "s3://"+harness.S3Bucket+"/dfs", s3.Env
				to.CommandEnv = append(slices.Clone(s3.Env), badStorage(t, s3))
			}
			mirrorWithKills(t, from, to, source)
		})
	}
}

// tryPromotion promotes a mirror, checks that it has one whole round, and undoes the promotion. old is the
// manifest of the moment before the round, and next that of the round.
func tryPromotion(t *testing.T, c *harness.Cluster, source string, before fs.Time, old, next string) {
	t.Helper()
	if m := mirrorOf(t, c); m.Moment == 0 && !m.Applying { // there is no whole round yet
		return
	}
	rig.Operate(t, c, 0, "mirror", "promote")
	if m := mirrorOf(t, c); m.Moment == before {
		next = old
	}
	m := c.Mount()
	if got := m.Sh(time.Minute, sortedManifest); got != next {
		t.Fatalf("the promoted mirror has no whole round:\n%s", differences(next, got))
	}
	m.Unmount()
	rig.Operate(t, c, 0, "mirror", "demote", source, "--undo-promotion")
}

func mirrorWithKills(t *testing.T, from, to *harness.Cluster, source string) {
	m, mirrored, follow := from.Mount(), to.Mount(), []string{"mirror", "follow", source, "--once"}
	m.Sh(time.Minute, "mkdir 0; echo x > link; setfattr -n user.a -v b link; head -c 9M /dev/urandom > large")
	old := ""
	for round, kills := 1, 0; kills < *backupKills; round++ {
		want := m.Sh(time.Minute, fmt.Sprintf(`n=%d; rm -rf old; mv $((n-1)) old; cp -r /usr/include/linux $n; ln link $n/
			setfacl -m d:u:$n:r $n; dd if=/dev/urandom of=large bs=300k count=1 seek=%d conv=notrunc,fsync
			`, round, dice.N(100))+sortedManifest)
		if strings.HasPrefix(source, "s3:") {
			rig.Operate(t, from, 0, "backup", source, "--keep", "2")
		}
		before := mirrorOf(t, to).Moment
		for i := 0; i < 3 && killMirror(t, to, follow...); i++ {
			kills++
			t.Logf("after %d kills: %+v", kills, mirrorOf(t, to))
			tryPromotion(t, to, source, before, old, want)
		}
		killMirror(t, to, follow...) // a promotion ends a round, and this one is to be continued
		old = want
		if round%5 == 1 {
			leader := to.Leader()
			leader.Kill()
			leader.Start()
		}
		rig.Operate(t, to, 0, follow...)
		if got := mirrored.Sh(time.Minute, sortedManifest); got != want {
			t.Fatalf("after round %d the mirror differs:\n%s", round, differences(want, got))
		}
	}
	mirrored.Sh(time.Minute, "touch new 2>&1 | grep Read-only; grep '^read-only: .* a mirror' .dfs/status")
	rig.Operate(t, to, 0, "backup", "verify", "--mirror", source)
	rig.Operate(t, to, 0, "fsck")
	late := to.Mount() // unlike mirrored, it is read-only in the kernel
	rig.Operate(t, to, 0, "mirror", "promote")
	must.Eventually(t, time.Minute, func() error {
		return rig.Want(late.Sh(time.Minute, "cat .dfs/status"), "mount again to write")
	})
}
