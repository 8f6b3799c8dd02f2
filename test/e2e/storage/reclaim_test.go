package storage

import (
	"fmt"
	"testing"
	"time"

	"dfs/test/harness"
)

func TestDeletedFile_FreesItsQuotaAtOnce(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	a, b := c.Mount(), c.Mount("--flush-age=1m")
	a.Sh(time.Minute, fmt.Sprintf(`mkdir -p q/mine q/theirs; DFS_ADDR=%s %s quota set /q --bytes 3MiB
		write() { dd if=/dev/urandom of=$1 bs=1M count=2 iflag=fullblock conv=fsync; }
		write q/theirs/f; rm %q; write q/mine/f; rm q/mine/f; write q/mine/g
		exec 3<q/mine/g; rm q/mine/g; if write q/mine/h; then exit 1; fi`, c.Addrs(), harness.Program(t, "dfs"), b.Path("q/theirs/f")))
}

func TestDeletedTree_FreesItsInodesAtOnce(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	c.Mount("-o", "allow_other").Sh(time.Minute, fmt.Sprintf(`mkdir q; export DFS_ADDR=%s; dfs=%s
		$dfs quota set --group 77 --inodes 1; while $dfs quota ls | grep -q counting; do sleep .1; done
		chmod 777 q; cd q; as() { setpriv --regid=77 --clear-groups "$@"; }
		for round in 1 2 3; do as mkdir a; mkdir -p a/b/c/d/e/f/g; $dfs sync .; rm -r a; done`, c.Addrs(), harness.Program(t, "dfs")))
}

func TestUndelete_LeavesOutEarlierFilesAndSearchesEarlierDirectories(t *testing.T) {
	harness.Parallel(t)
	harness.StartCluster(t, 1).Mount().Sh(time.Minute, "dfs="+harness.Program(t, "dfs")+`
		mkdir repo; touch repo/lock repo/data; rm repo/lock; rm -r repo
		$dfs undelete --all --to all repo; test "$(ls all | xargs)" = "data lock"
		$dfs undelete repo; test "$(ls repo)" = data
		mkdir -p d/e; echo first >d/e/f; rm -r d/e; mkdir d/e; rm -r d; mkdir d; rmdir d
		$dfs undelete d/e/f; grep -q first d/e/f`)
}
