package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
)

func TestSpaceComesBack_AfterRemoval(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--garbage-grace", "5s")
	m := c.Mount()
	m.SwitchTrashOff(".") // the subject is the space of files that are gone for good
	const written = 300 << 20
	// empty is the disk usage of each node without blobs. It does not grow later, because the log
	// file is preallocated.
	empty := map[string]int64{}
	for _, n := range c.Nodes {
		empty[n.Name] = diskUse(t, n.Data)
	}
	m.Sh(3*time.Minute, "for i in 1 2 3; do head -c 100M /dev/urandom > f$i; done; sync f1 f2 f3")
	c.WaitSettled(2 * time.Minute) // fsync promises only two replicas
	for _, n := range c.Nodes {
		if used := diskUse(t, n.Data) - empty[n.Name]; used < written {
			t.Errorf("%s uses only %d bytes, although %d bytes were written with three replicas", n.Name, used, written)
		}
	}
	m.Sh(time.Minute, "rm f1 f2 f3")
	began := time.Now()
	harness.Eventually(t, 5*time.Minute, func() error {
		for _, n := range c.Nodes {
			if used := diskUse(t, n.Data) - empty[n.Name]; used > written/4 {
				return errorf("%s still uses %d MiB more than when it was empty", n.Name, used>>20)
			}
		}
		return nil
	})
	t.Logf("the space was free again after %s", time.Since(began).Round(time.Second))
	c.WaitSettled(time.Minute)
}

// diskUse returns the disk usage according to du, including value logs.
func diskUse(t *testing.T, dir string) int64 {
	t.Helper()
	// Files may disappear while du runs. It then prints an error and returns another exit code,
	// which does not matter.
	r := harness.Command{Argv: []string{"du", "-s", "-B1", dir}, Timeout: time.Minute}.Exec()
	n, err := strconv.ParseInt(strings.Split(r.Out, "\t")[0], 10, 64)
	if err != nil {
		t.Fatalf("du: %v: %v", err, r.Failure())
	}
	return n
}

func errorf(format string, args ...any) error { return fmt.Errorf(format, args...) }
