// Command compare measures this version of dfs beside other filesystems: the local disk, go-fuse's
// loopback example on it, and any others that are given as NAME=DIRECTORY. A filesystem that should
// have the machine for itself can be measured before: NAME=FILE takes what "dfs bench --json" printed.
// It prints a table, and writes a plot for docs/benchmarks.md. "make bench" runs it.
//
// dfs is the demo: three nodes and a mount on one machine, with three replicas. So its nodes, the mount
// and the workload share the processors.
//
// Each group of workloads runs on all systems before the next one, so that all of them meet the same
// moods of the machine. The table has medians of several rounds.
package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// result is a line of "dfs bench --json".
type result struct {
	Group, Name, Unit string
	Rate              float64
}

func main() {
	plot := flag.String("plot", "", "write a plot to this SVG file")
	extra := flag.String("flags", "", "flags for dfs bench, such as \"--files 500 --only tree\"")
	rounds := flag.Int("rounds", 3, "how often to run all workloads")
	flag.Usage = func() {
		fmt.Fprintln(flag.CommandLine.Output(), "usage: compare [-plot FILE] [-flags FLAGS] [-rounds N] [NAME=DIRECTORY|FILE …]")
		flag.PrintDefaults()
	}
	flag.Parse()
	if *rounds < 1 {
		fmt.Fprintln(os.Stderr, "compare: -rounds must be at least 1")
		os.Exit(2)
	}
	if err := run(*plot, strings.Fields(*extra), *rounds, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "compare:", err)
		os.Exit(1)
	}
}

func run(plot string, flags []string, rounds int, others []string) (err error) {
	systems, stop, err := start(others)
	defer func() { err = errors.Join(err, stop()) }()
	if err != nil {
		return err
	}
	t := &table{systems: systems}
	costsDir, err := os.MkdirTemp(systems[0].dir, "costs-")
	if err != nil {
		return err
	}
	// At the end, so that the nodes do not delete the data while dfs is being timed.
	defer func() { err = errors.Join(err, os.RemoveAll(costsDir)) }()
	costs, err := measureCosts(costsDir) // first, while the nodes have no garbage to collect
	if err != nil {
		return fmt.Errorf("measure the costs: %w", err)
	}
	for range rounds {
		if err := t.round(flags); err != nil {
			return err
		}
	}
	for n, s := range systems {
		t.add(n, s.saved)
	}
	t.print(os.Stdout)
	fmt.Printf("\nCosts of dfs, for the three nodes and the mount together:\n%s  memory after all workloads: %.0f MiB\n",
		costs, measure().memory/(1<<20))
	if plot == "" {
		return nil
	}
	return os.WriteFile(plot, t.svg(), 0o644)
}

// round runs all workloads once.
func (t *table) round(flags []string) error {
	for _, group := range []string{"tree", "files", "sync", "large", "git", "sql", "build"} {
		for n, s := range t.systems {
			if s.saved != nil {
				continue
			}
			results, err := bench(s.dir, group, flags)
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			t.add(n, results)
		}
	}
	return nil
}

// bench runs one group of workloads in a directory. It returns nothing if flags exclude the group.
func bench(dir, group string, flags []string) (list []result, err error) {
	for n, f := range flags {
		if f == "--only" && n+1 < len(flags) && !strings.Contains(flags[n+1], group) {
			return nil, nil
		}
	}
	c := exec.Command("bin/dfs", append(append([]string{"bench", dir, "--json"}, flags...), "--only", group)...)
	c.Stderr = os.Stderr
	out, err := c.Output()
	if err != nil {
		return nil, fmt.Errorf("dfs bench --only %s: %w", group, err)
	}
	return parse(out)
}

// parse reads what "dfs bench --json" prints.
func parse(text []byte) (list []result, err error) {
	for lines := bufio.NewScanner(bytes.NewReader(text)); lines.Scan(); {
		var r result
		if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
			return nil, err
		}
		list = append(list, r)
	}
	return list, nil
}
