// Command run runs one tier of the tests, and ends with a summary. The Makefile calls it in the root of
// the repository:
//
//	go run ./test/run TIER [FLAGS OF GO TEST]
//
// It fails if a test of the tier gives no result. With STRICT=1 it also fails if one is skipped.
package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"

	"dfs/test/tier"
)

func main() {
	if len(os.Args) < 2 || !slices.Contains(tier.All, tier.Tier(os.Args[1])) {
		fmt.Fprintf(os.Stderr, "usage: run TIER [FLAGS OF GO TEST]; the tiers are %v\n", tier.All)
		os.Exit(2)
	}
	if err := run(tier.Tier(os.Args[1]), os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(wanted tier.Tier, flags []string) error {
	tiers, err := findTests(os.DirFS("."))
	if err != nil {
		return err
	}
	path := fmt.Sprintf("bin/test-%s.json", wanted)
	events, err := os.Create(path)
	if err != nil {
		return err
	}
	defer events.Close() // errors of writes end the run
	cmd := exec.Command("go", slices.Concat([]string{"test", "-json"}, flags, selection(wanted, tiers[wanted]))...)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	r := newReport(os.Stdout, tiers[wanted])
	err = errors.Join(r.read(io.TeeReader(out, events)), out.Close(), cmd.Wait())
	if err := cmp.Or(r.summarize(os.Getenv("STRICT") == "1"), err); err != nil {
		return fmt.Errorf("%w; %s has all output", err, path)
	}
	return nil
}

// selection returns the arguments of go test for the tests of a tier.
func selection(wanted tier.Tier, tests []test) []string {
	var names, packages []string
	for _, t := range tests {
		names, packages = append(names, t.name), append(packages, "./"+t.pkg)
	}
	slices.Sort(packages)
	slices.Reverse(packages) // the simulation, the longest job, then starts early
	packages = slices.Compact(packages)
	if wanted == tier.Short {
		return packages
	}
	return append([]string{"-run", "^(" + strings.Join(names, "|") + ")$"}, packages...)
}
