package crowd

import (
	"fmt"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// takes returns an error if a script is faster than a limit allows. A slow machine cannot cause that.
func (s *scene) takes(least time.Duration, script string) error {
	began := time.Now()
	s.sh(script)
	if took := time.Since(began); took < least {
		return fmt.Errorf("%s took only %v", script, took)
	}
	return nil
}

const awaitLimit = `; await grep -q "rate limit" .dfs/status`

func TestLimit_SlowsAMountAlsoAfterAnUpgradeAndARestart(t *testing.T) {
	harness.Parallel(t)
	s := newScene(t, harness.StartCluster(t, 1))
	s.sh("dfs limit set . --bytes 1MiB/s; dfs limit set $(hostname):$PWD/ --calls 50; await grep -q '50 calls' .dfs/status")
	must.Succeed(t, s.takes(1800*time.Millisecond, "dd if=/dev/zero of=f bs=1M count=2"), s.mount.Upgrade())
	s.Nodes[0].Stop(time.Minute)
	s.Nodes[0].Start()
	s.WaitFormed(1)
	must.Succeed(t, matches(s.sh("dfs limit ls"+awaitLimit), `1\.0 MiB +50$`),
		s.takes(1800*time.Millisecond, "dd if=f of=/dev/null bs=1M iflag=direct"),
		s.takes(time.Second, "seq 60 | xargs mkdir"))
	// At the limit, this would take longer than a script may.
	s.sh("truncate -s 200M f; cat f >/dev/null & dfs limit rm .; wait $!")
	for _, args := range [][]string{{"/nowhere", "--calls", "1"}, {"--account", "nobody", "--calls", "1"}} {
		rig.Operate(t, s.Cluster, 1, append([]string{"limit", "set"}, args...)...)
	}
}

// Readers wait for the limit with locked pages, for longer than the mount has to release a lease.
func TestLimit_DelaysNeitherOtherMountsNorAnUpgradeNorAKill(t *testing.T) {
	harness.Parallel(t)
	for name, env := range map[string][]string{"old=false": nil, "old=true": {rig.OldKernel}} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, harness.StartCluster(t, 1), env...)
			s.begin += fmt.Sprintf("other=%q\n", s.Mount().Dir)
			s.sh("truncate -s 1G $other/f; echo kept >log; dfs limit set . --bytes 64KiB" + awaitLimit + `
				exec 3>>log; flock 3; pids=
				for at in 0 100 200 300 400 500 600 700; do dd if=f of=/dev/null bs=1M skip=$at 3>&- & pids="$pids $!"; done
				dd if=/dev/zero of=g bs=1M 3>&- & writer=$!
				for round in 1 2 3; do sleep .5; echo $round | dd of=$other/f conv=notrunc,fsync; stat $other/g; done
				test $(awk '/bytes read/ {print $1}' .dfs/stats) -lt 100000000 # the readers are still limited
				kill -9 $writer; wait $writer || test ! -s g
				dfs mount upgrade .; kill -9 $pids; dfs limit rm .; wait
				echo "the lock is not lost" >&3; test $(head -c 1 f) = 3; dfs sync .`)
		})
	}
}

func TestLimit_SlowsAnAccountOnEachGateway(t *testing.T) {
	harness.Parallel(t)
	s := newScene(t, harness.StartCluster(t, 1))
	s.addGateways()
	s.sh("head -c 128K /dev/zero >$T/f; for g in rest webdav s3; do dfs limit set --account $g --bytes 64KiB; done")
	for _, g := range gateways {
		must.Eventually(t, time.Minute, func() error { return s.takes(1800*time.Millisecond, g+" f -T $T/f") })
		must.Succeed(t, s.takes(1800*time.Millisecond, g+" f"))
	}
}

func TestMountEnd_KeepsTheWorkAndFreesTheLocks(t *testing.T) {
	harness.Parallel(t)
	s := newScene(t, harness.StartCluster(t, 1))
	victim := s.Mount("--flush-age=1m")
	out := s.sh(fmt.Sprintf(`v=%q; exec 3>$v/lock; flock 3; if flock -n lock true; then exit 1; fi
		echo unsynced >$v/bucket/work; dfs mount end $v; flock -n lock cat bucket/work`, victim.Dir))
	must.Succeed(t, matches(out, `^session \d+ has ended\nunsynced$`))
	victim.Sh(time.Minute, "until cat bucket/work; do sleep .1; done")
}

func TestLimit_SlowsWarm(t *testing.T) {
	harness.Parallel(t)
	s := newScene(t, harness.StartCluster(t, 1))
	s.sh("head -c 3M /dev/urandom >f; sync f")
	s.begin += fmt.Sprintf("cd %q\n", s.MountWith(nil, "--cache-dir", t.TempDir()).Dir)
	s.sh("dfs limit set . --bytes 1MiB" + awaitLimit)
	must.Succeed(t, s.takes(1800*time.Millisecond, "dfs warm f"))
}
