package crowd

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
)

func TestTop_NamesUsersProgramsAndAccounts(t *testing.T) {
	harness.Parallel(t)
	s := newScene(t, harness.StartCluster(t, 1))
	s.addGateways()
	const work = `as 4711 dd if=/dev/zero of=bucket/f bs=64k count=4 status=none; head -c 100K /dev/zero >$T/f
		for g in rest webdav s3; do $g $g -T $T/f; $g $g; done; dfs top --once --interval 500ms `
	const data = `[\d.]+ [KM]iB +`
	must.Eventually(t, time.Minute, func() error {
		return matches(s.sh(work), `0 B +`+data+`4711 +dd +- .*:/`, data+data+`root +- +rest .*:rest of`,
			data+data+`root +- +webdav .*serve webdav`, data+data+`root +- +s3 .*serve s3`)
	})
	must.Eventually(t, time.Minute, func() error { return matches(s.sh(work+"--by user"), data+`root\n.* 4711$`) })
}

func TestActivity_CountsNeitherMissingNamesNorWaitsForLocks(t *testing.T) {
	harness.Parallel(t)
	s := newScene(t, harness.StartCluster(t, 1))
	out := s.sh(`touch orders.db; exec 3<orders.db; flock 3; flock orders.db true 3<&- &
		waits() { dfs lock ls | grep waiting; }; await waits
		test ! -e missing; touch bucket/f; rmdir bucket 2>/dev/null || true; printf 12345 >last
		reported() { dfs mount ls --json >$T/list; grep -q '"WriteBytes": 5' $T/list && grep -q '"InFlight": 0' $T/list; }
		await reported; cat $T/list; flock -u 3; wait`)
	must.Succeed(t, matches(out, `waiting .* /orders\.db$`, `"Errors": 1,`))
}

func TestListings_AreSortedAndCountAllOperations(t *testing.T) {
	harness.Parallel(t)
	s := newScene(t, harness.StartCluster(t, 1))
	s.sh(`cd bucket; seq 300 | xargs mkdir; dfs sync .; test $(dfs tx ls --limit 1000 | awk '{n += $5} END {print n}') -ge 300
		dfs ls dfs:/bucket --http ` + s.Nodes[0].URL("") + ` >$T/names; test -s $T/names; LC_ALL=C sort -c $T/names`)
}

func TestTrace_ShowsRootAllCallsAndUsersTheirOwn(t *testing.T) {
	harness.Parallel(t)
	s := newScene(t, harness.StartCluster(t, 1))
	s.sh(`trace() { out=$T/$1; u=$2; shift 2; setpriv --reuid=$u /proc/self/fd/5 trace . "$@" 5<"$D" >$out 2>$out.err &
			pids="$pids $!"; await grep -qs tracing $out.err; }
		pids=; trace root 0; trace user 4711; trace sums 0 --summary
		as 4711 dd if=/dev/zero of=bucket/own bs=100 count=3 status=none; as 4711 mv bucket/own "bucket/$(printf '\033')x"
		as 4712 mkdir bucket/private; rmdir bucket 2>/dev/null || true
		kill $pids; wait`)
	all, own := s.sh("cat $T/root"), s.sh("cat $T/user")
	ofUser := []string{`ms +dd\[\d+\] +write +ok +/bucket/own +100 bytes`, `mv\[\d+\] +rename +ok +/bucket/own -> "/bucket/\\x1bx"`}
	must.Succeed(t, matches(all, ofUser...), matches(own, ofUser...),
		matches(all, `lookup +ENOENT +/bucket/private`, `rmdir +ENOTEMPTY +/bucket$`),
		matches(s.sh("cat $T/sums"), `^dd +write +3 +0 +300 B .* /bucket/own$`, `^rmdir +rmdir +1 +1 `))
	if strings.Contains(own, "private") || strings.Contains(own, "rmdir") {
		t.Errorf("a user sees the calls of others:\n%s", own)
	}
}

func TestActivity_CountsWarmAndReadsFromSnapshots(t *testing.T) {
	harness.Parallel(t)
	s := newScene(t, harness.StartCluster(t, 1))
	s.sh("head -c 64K /dev/urandom >f; head -c 128K /dev/urandom >g; dfs snapshot create s")
	s.begin += fmt.Sprintf("cd %q\n", s.MountWith(nil, "--cache-dir", t.TempDir()).Dir)
	s.sh(`dfs warm f; cat .snapshots/s/g >/dev/null
		reported() { dfs mount ls --json >$T/list; grep -q '"ReadBytes": 196608' $T/list; }; await reported`)
}
