package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/harness"
)

func TestManual_MirrorWorksAsPrinted(t *testing.T) {
	harness.Parallel(t)
	w := newTLSWorld(t)
	setup := readPage(t, "tls.md")
	w.atAuthority(strings.ReplaceAll(setup.next("Make the certificates"), "a b c", "a b c x y z"))
	start, ops := setup.next("Start the nodes"), setup.next("Check the cluster")+"cd "+w.root+"\n"
	w.startNodes(start, tlsNodes...)
	w.startNodes(strings.Replace(start, "a,b,c", "x,y,z", 1), "x", "y", "z")
	for _, site := range []string{"a,b,c", "x,y,z"} {
		w.await("ops", ops+"dfs status --addr "+site, "quorum ok", fmt.Sprint("level ", state.NewestLevel))
	}
	run := func(script string, texts ...string) {
		t.Helper()
		out := w.run("ops", "exec 2>&1; "+ops+script)
		if w.must(want(out, texts...)); strings.Contains(out, "are lost") {
			t.Errorf("%s reports a loss:\n%s", script, out)
		}
	}
	p := readPage(t, "mirror.md")
	run("seq 100000 > numbers; dfs cp numbers dfs:/first")
	run(readPage(t, "backup.md").next("Drill"), "has 0 differences: compared 2 names")
	run(p.next("Start"), "the mirror has the moment", `read-only mirror of "/"`)
	run("echo snapshots: $(dfs snapshot ls --addr x,y,z | grep -c ^mirror-)", "snapshots: 1\n")
	run("dfs cp numbers dfs:/refused --addr x,y,z 2>&1 || true", "read-only")
	run("dfs cp numbers dfs:/unmirrored\n"+p.next("Drill"), "has 0 differences: compared 2 names")
	for _, n := range tlsNodes {
		w.nodes[n].Signal(syscall.SIGSTOP)
	}
	run(p.next("Switch to the second site"), "promoted with the files of")
	run("dfs mirror promote --addr x,y,z", "nothing was changed")
	for _, n := range tlsNodes {
		w.nodes[n].Signal(syscall.SIGCONT)
	}
	run("dfs cp numbers dfs:/second --addr x,y,z; dfs mirror follow dfs://a,b,c --addr x,y,z 2>&1 || true", "was promoted")
	run(p.next("The way back") + p.next("The way back") + p.next("The way back"))
	run(`dfs cp numbers dfs:/third; dfs mirror follow dfs://a,b,c --addr x,y,z --once
		for f in first second third; do dfs cat /$f --addr x,y,z | cmp - numbers; done
		dfs cat /.snapshots/$(dfs snapshot ls | grep -o 'before-mirror[^ ]*')/unmirrored | cmp - numbers`)
	p.wantAllUsed()
}

// sortedManifest is manifest for trees whose directories have their entries in different orders.
var sortedManifest = strings.NewReplacer(
	"-printf '%i %P\\n' | sort |", "-printf '%i %P\\n' | sort -k 2 |",
	"getfattr -R -h -d -m - -e hex .", "find . | sort | xargs getfattr -h -d -m - -e hex",
	"getfacl -R -n -p .", "find . ! -type l | sort | xargs getfacl -n -p").Replace(manifest)

// mirrorOf waits until a cluster has the feature level for mirrors, and returns its record.
func mirrorOf(t *testing.T, c *harness.Cluster) (m fs.Mirror) {
	harness.Eventually(t, time.Minute, func() error {
		s, err := c.Status()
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
	before, late := mirrorOf(t, c).Writer, rand.N(2) == 0
	p := c.StartDfs(fmt.Sprint("mirror", rand.Uint32()), c.Addrs(), args...)
	harness.Eventually(t, time.Minute, func() error {
		if m := mirrorOf(t, c); (m.Writer == before || late && !m.Applying) && p.Alive() {
			return errors.New("the command has not begun")
		}
		return nil
	})
	time.Sleep(rand.N(25 * time.Millisecond << rand.N(6)))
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

func mirrorWithKills(t *testing.T, from, to *harness.Cluster, source string) {
	m, mirrored, follow := from.Mount(), to.Mount(), []string{"mirror", "follow", source, "--once"}
	m.Sh(time.Minute, "mkdir 0; echo x > link; setfattr -n user.a -v b link; head -c 9M /dev/urandom > large")
	for round, kills := 1, 0; kills < *backupKills; round++ {
		want := m.Sh(time.Minute, fmt.Sprintf(`n=%d; rm -rf old; mv $((n-1)) old; cp -r /usr/include/linux $n; ln link $n/
			setfacl -m d:u:$n:r $n; dd if=/dev/urandom of=large bs=300k count=1 seek=%d conv=notrunc,fsync
			`, round, rand.N(100))+sortedManifest)
		if strings.HasPrefix(source, "s3:") {
			operate(t, from, 0, "backup", source, "--keep", "2")
		}
		for i := 0; i < 3 && killMirror(t, to, follow...); i++ {
			kills++
			t.Logf("after %d kills: %+v", kills, mirrorOf(t, to))
		}
		if round%5 == 1 {
			leader := to.Leader()
			leader.Kill()
			leader.Start()
		}
		operate(t, to, 0, follow...)
		if got := mirrored.Sh(time.Minute, sortedManifest); got != want {
			t.Fatalf("after round %d the mirror differs:\n%s", round, differences(want, got))
		}
	}
	mirrored.Sh(time.Minute, "touch new 2>&1 | grep Read-only; grep '^read-only: .* a mirror' .dfs/status")
	operate(t, to, 0, "backup", "verify", "--mirror", source)
	operate(t, to, 0, "fsck")
	late := to.Mount() // unlike mirrored, it is read-only in the kernel
	operate(t, to, 0, "mirror", "promote")
	harness.Eventually(t, time.Minute, func() error {
		return want(late.Sh(time.Minute, "cat .dfs/status"), "mount again to write")
	})
}
