package access

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
)

func TestDebugProfile_IsForAdministratorsOnly(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setpriv")
	if os.Geteuid() != 0 {
		t.Skip("only root can switch to another user")
	}
	c := harness.StartCluster(t, 1)
	m, dfs := c.Mount(), harness.Program(t, "dfs")
	gateway := c.StartDfs("webdav", c.Addrs(), "serve", "webdav", "--listen", harness.FreeAddr(t))
	gateway.WaitPrinted(time.Minute, "serving")
	node := fmt.Sprint(c.Nodes[0].PID())
	for process, runs := range map[string]string{node: "dfs/raftmeta.", m.Dir + "/": "dfs/fs/fusefs", fmt.Sprint(gateway.PID()): "gateways.serve"} {
		if stacks := harness.Run(t, dfs, "debug", "profile", process, "-", "--kind", "goroutine"); !strings.Contains(stacks, runs) {
			t.Errorf("no goroutine of %s runs %s", process, runs)
		}
	}
	for kind, unit := range map[string]string{"cpu": "samples", "heap": "inuse_space", "mutex": "contentions"} {
		harness.Shell(t, time.Minute, t.TempDir(),
			fmt.Sprintf("%s debug profile %s out --kind %s --duration 50ms; gzip -d <out >raw; grep -q %s raw", dfs, node, kind, unit))
	}
	// The user may not be allowed to search the directories above the program.
	r := harness.Command{Argv: []string{"sh", "-c", `exec 3<"$0" setpriv --reuid=65534 /dev/fd/3 debug profile $1 - --kind heap`, dfs, node}}.Exec()
	if r.Code == 0 || r.Out != "" || !strings.Contains(r.Err, "offers profiles to this user") {
		t.Errorf("another user gets exit code %d, %d bytes and %q", r.Code, len(r.Out), r.Err)
	}
}
