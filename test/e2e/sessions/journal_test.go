package sessions

import (
	"context"
	"flag"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"dfs/test/dice"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

var kills = flag.Int("kills", 3, "how often a mount is killed while it unpacks an archive")

// A mount is killed in the middle of its work. Another mount must find an earlier moment of it: the
// entries of the archive up to one of them, no part of a file that was renamed to its name, and
// everything that was synced.
func TestMountKilled_WhileItUnpacks(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--session-timeout", rig.ShortSession.String())
	survivor := c.Mount()
	out := t.TempDir()
	harness.Shell(t, time.Minute, out, `mkdir src && cd src
		for d in $(seq 100 139); do mkdir $d; for f in $(seq 100 199); do printf '%0300d' 0 > $d/$f; done; done
		tar -cf ../src.tar --sort=name . && cd .. && tar -tf src.tar | sed 's|/$||' > list`)
	for n := range *kills {
		m := c.Mount()
		dir := fmt.Sprint("run", n)
		m.Sh(time.Minute, "mkdir -p "+dir+"/tree "+dir+"/moved "+dir+"/synced; sync "+dir)
		harness.Shell(t, time.Minute, out, ": > synced") // the mount may be killed before the work begins
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		work := exec.CommandContext(ctx, "sh", "-c", `cd "$1/$2" || exit
			(i=0; while printf '%05000d' 0 > moved/new && mv moved/new moved/$((i % 10)); do i=$((i + 1)); done) &
			(i=0; while echo > synced/$i && sync synced/$i && echo $i; do i=$((i + 1)); done > "$3/synced") &
			tar -xf "$3/src.tar" -C tree; wait`, "sh", m.Dir, dir, out)
		if err := work.Start(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Duration(100+dice.N(1500)) * time.Millisecond)
		m.Kill()
		_ = work.Wait() // the programs fail when their filesystem is gone
		cancel()
		unpacked := survivor.Sh(time.Minute, fmt.Sprintf(`cd %s/tree
			find . | LC_ALL=C sort > %[2]s/found; head -n "$(wc -l < %[2]s/found)" %[2]s/list | cmp - %[2]s/found
			test -z "$(find . -type f ! -size 0 ! -size 300c)"; test "$(find . -type f -exec cat {} + | tr -d 0 | wc -c)" = 0
			cd ../moved; test -z "$(find . -name '[0-9]' ! -size 5000c)"; test "$(cat [0-9] | tr -d 0 | wc -c)" = 0
			cd ../synced; for i in $(cat %[2]s/synced); do cat $i; done > /dev/null
			wc -l < %[2]s/found`, dir, out))
		t.Logf("%s of the archive's 4041 entries were there", strings.TrimSpace(unpacked))
	}
}
