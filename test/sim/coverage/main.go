// Command coverage prints the blocks of the product that no seed of the simulation reaches, each with
// the tests that the files in testdata name for it. "make sim-coverage" runs it.
//
// It marks the blocks itself, because "go build -cover" ignores the overlay that the simulation needs.
package main

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"dfs/test/internal/overlay"
	"dfs/test/knob"
	"dfs/test/sim/internal/runner"
)

var (
	ops    = flag.Int("ops", 1_000_000, "run the seeds from 1 on, for so many operations")
	with   = flag.String("with", "", "run only the seeds that have this `feature`, such as many-nodes")
	only   = flag.String("only", "", "show only the packages that match this regular `expression`")
	verify = flag.Bool("verify", false, "run the named tests, and count them only for the blocks that they reach")
	try    = flag.String("try", "", "run each test of these `packages` (as in \"fs/vfs fs/lease\"), and propose lines for testdata")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "coverage:", err)
		os.Exit(1)
	}
}

func run() error {
	shown, badFlag := regexp.Compile(*only)
	root, noRoot := overlay.Root()
	if err := errors.Join(badFlag, noRoot, os.Chdir(root)); err != nil {
		return err
	}
	if runner.SelectsWorkouts(*with) {
		return errors.New("workouts count no operations; -with needs a feature")
	}
	named, err := readRecord(filepath.Join(root, "test/sim/coverage/testdata"))
	if err != nil {
		return err
	}
	b, err := newBuild()
	if err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	reached, err := simulate(b)
	if err != nil {
		return err
	}
	blocks := slices.DeleteFunc(slices.Clone(b.blocks), func(k *block) bool { return !shown.MatchString(k.pkg) })
	for _, k := range blocks {
		if k.reached = reached.has(k); !k.reached {
			k.entry = named[k.function]
		}
	}
	if *verify {
		if err := b.verify(blocks); err != nil {
			return err
		}
	}
	proposed, err := b.propose(strings.Fields(*try), blocks)
	if err != nil {
		return err
	}
	printBlocks(blocks)
	printCounts(blocks)
	for _, pkg := range b.unlinked {
		if shown.MatchString(pkg) {
			fmt.Println("the simulation does not link", pkg)
		}
	}
	fmt.Print(proposed)
	return nil
}

// simulate returns the blocks that the seeds reach.
func simulate(b *build) (marks, error) {
	program, err := runner.Build(filepath.Join(b.dir, "sim"), b.overlay)
	if err != nil {
		return nil, err
	}
	return b.watch(func(path string) error {
		if err := os.Setenv(knob.ReachedVariable, path); err != nil {
			return err
		}
		defer os.Unsetenv(knob.ReachedVariable)
		s := program.Search(1, *with, func(s *runner.Summary) bool { return s.Calls < *ops })
		fmt.Println(s)
		for _, seed := range slices.Sorted(maps.Keys(s.Failures)) {
			fmt.Printf("--- FAIL: make sim SEED=%d: %s\n", seed, s.Failures[seed])
		}
		return nil
	})
}
