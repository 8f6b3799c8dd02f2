// Package drills lets each part of a node fail in each way, and checks that the cluster stays safe, names
// the fault, and recovers by itself. "make drills" runs it, and DESIGN.md explains it.
package drills

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"dfs/test/harness"
	"dfs/test/tier"
)

// isolated is set in the environment when the tests have a mount namespace of their own.
const isolated = "DRILLS_ISOLATED"

func TestMain(m *testing.M) {
	tier.Core.Package()
	if unshare, err := exec.LookPath("unshare"); err == nil && os.Getenv(isolated) == "" && os.Geteuid() == 0 {
		err := syscall.Exec(unshare, append([]string{unshare, "--mount"}, os.Args...), append(os.Environ(), isolated+"=1"))
		fmt.Fprintln(os.Stderr, "drills:", err)
		os.Exit(1)
	}
	os.Exit(harness.Main(m))
}
