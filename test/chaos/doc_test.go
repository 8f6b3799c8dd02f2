// Package chaos tests that nothing that was synced is lost, whatever fails: the power of all machines
// at once, again and again, or single nodes, mounts, disks, links and bits; and whatever operators do.
//
// Writers number their records, and note outside the cluster which ones were acknowledged. After the
// failures a checker compares the notes with what a new mount shows. DESIGN.md describes both.
package chaos

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/tier"
)

var (
	cycles = flag.Int("cycles", 0, "number of power cuts, of rounds with random faults, or of flipped bits in each kind of file; 0: a few")
	seed   = flag.Uint64("seed", 0, "repeat the faults of a run that has printed this seed; 0: TEST_SEED chooses")
	only   = flag.String("fault", "", "inject only faults, or damage only kinds of files, whose names contain this")
)

// jobEnv is an environment variable that makes this test binary write or check files in a mount. The
// test itself must not touch a mount, which may hang.
const jobEnv = "DFS_CHAOS_JOB"

func TestMain(m *testing.M) {
	if job := os.Getenv(jobEnv); job != "" {
		if err := runJob(job, os.Args[1:]); err != nil {
			fmt.Fprintf(os.Stderr, "%s: %v\n", job, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	tier.E2E.Package()
	os.Exit(harness.Main(m))
}

func runJob(job string, args []string) error {
	mount, notes := args[0], args[1]
	if job == "write" {
		pause, err := time.ParseDuration(args[2])
		if err != nil {
			return err
		}
		return writeUntilEOF(mount, notes, pause)
	}
	switch job {
	case "metadata":
		return metadataJob(mount, notes)
	case "open":
		return openJob(mount, notes)
	}
	found, err := check(mount, notes)
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(found)
}
