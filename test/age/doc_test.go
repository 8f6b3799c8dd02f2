// Package age lets a cluster grow old in 40 minutes, and checks that it costs no more than a young
// one beside it. "make age" runs it, and DESIGN.md explains it.
package age

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"

	"dfs/test/age/internal/team"
	"dfs/test/harness"
	"dfs/test/tier"
)

var (
	days = flag.Int("days", 60, "number of days, of half a minute each; at least 60")
	plot = flag.String("plot", "", "write the plot to this SVG file")
)

// jobEnv is an environment variable that makes this test binary "do" or "check" a task. The test itself
// must not touch a mount, which may hang.
const jobEnv = "AGE_JOB"

func TestMain(m *testing.M) {
	if job := os.Getenv(jobEnv); job != "" {
		if err := runJob(job, os.Args[1], os.Args[2], os.Args[3], os.Args[4]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	tier.Soak.Package()
	os.Exit(harness.Main(m))
}

func runJob(job, name, number, mountA, mountB string) error {
	n, err := strconv.Atoi(number)
	if err != nil {
		return err
	}
	task := team.Tasks[slices.IndexFunc(team.Tasks, func(t team.Task) bool { return t.Name == name })]
	day := team.Day{Number: n, A: mountA, B: mountB}
	if job == "check" {
		return task.Check(day)
	}
	return task.Do(day)
}
