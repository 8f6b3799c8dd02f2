package sessions

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"dfs/test/harness"
)

func TestAwayMount_DeliversItsWorkAndKeepsBothSidesOfAConflict(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, "--session-timeout", "2s")
	a, b := c.Mount("--flush-age=1m"), c.Mount()
	a.Sh(time.Minute, "echo old | tee updated contested; sync updated contested; echo 1 >kept; echo 1 >>updated")
	a.Signal(syscall.SIGSTOP)
	b.Sh(time.Minute, `ls -l; test ! -e kept; test "$(cat updated)" = old`)
	a.Signal(syscall.SIGCONT)
	a.Sh(time.Minute, "sync kept updated")
	b.Sh(time.Minute, `test "$(cat kept updated | xargs)" = "1 old 1"`)

	changeBehindTheBack(a, b)
	a.Sh(time.Minute, `if sync contested; then exit 1; fi; sync updated d/new; grep contested.conflict- .dfs/status`)
	b.Sh(time.Minute, `test "$(cat d/* updated* contested contested.conflict-* | xargs)" = "new 2 theirs old mine"`)
	if !a.Logged("contested.conflict-") {
		t.Error("the log does not name the conflict copy")
	}
}

// changeBehindTheBack lets b change one of the files to which a has unsynced changes.
func changeBehindTheBack(a, b *harness.Mount) {
	a.Sh(time.Minute, "cat contested") // a mount can keep only the old content whose extents it knows
	a.Sh(time.Minute, "exec 3>>contested 4>updated; mkdir d; echo new >d/new; echo mine >&3; echo 2 >&4")
	a.Signal(syscall.SIGSTOP)
	b.Sh(time.Minute, "echo theirs >contested")
	a.Signal(syscall.SIGCONT)
}

func TestAwayMount_SavesTheWorkThatTheClusterRefuses(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, "--session-timeout", "2s")
	a, b := c.MountThatSaves("--flush-age=1m"), c.Mount()
	a.Sh(time.Minute, "echo old | tee updated contested; echo 1 >>updated; sync updated contested")
	changeBehindTheBack(a, b)
	a.Sh(time.Minute, fmt.Sprintf(`until grep -q 'files are saved in' .dfs/status; do sleep 0.05; done
		states() { %s rescue $1 %q | awk '/ bytes: / { print $1 }' | sort | xargs; }
		test "$(states ls)" = "conflict new newer"; test ! -e d/new
		test "$(states apply)" = "conflict new newer"; test -z "$(states apply)"
		rm %[2]q/*/*/APPLIED; test "$(states apply)" = "conflict newer same"`,
		harness.Program(t, "dfs"), a.RescueDir))
	b.Sh(time.Minute, `test "$(cat d/* updated updated.rescued-* contested contested.rescued-* | xargs)" = "new old 1 2 theirs old mine"`)
}
