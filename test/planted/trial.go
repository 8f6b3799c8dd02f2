package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/test/knob"
)

var searchTime = flag.Duration("time", 2*time.Minute, "how long a trial searches for one fault, on one processor")

// readFaults reads the file of a blind trial, which test/sim/DESIGN.md describes. Each edit replaces
// code by bad:
//
//	[{"what": "...", "edits": [{"file": "...", "code": "...", "bad": "..."}]}]
func readFaults(path string) (faults []fault, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var list []struct {
		What  string
		Edits []struct{ File, Code, Bad string }
	}
	if err := json.Unmarshal(text, &list); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	for n, in := range list {
		if in.What == "" || len(in.Edits) == 0 {
			return nil, fmt.Errorf(`%s: fault %d needs "what" and "edits"`, path, n+1)
		}
		f := fault{what: in.What}
		for _, e := range in.Edits {
			f.edits = append(f.edits, edit{e.File, e.Code, e.Bad})
		}
		faults = append(faults, f)
	}
	return faults, nil
}

// runTrial prints which of the wanted faults in a file the simulation finds on new seeds.
func runTrial(path string, wanted *regexp.Regexp) error {
	faults, err := readFaults(path)
	if err != nil {
		return err
	}
	b, err := newBuild(faults)
	if err != nil {
		return err
	}
	defer b.remove()
	if out, err := exec.Command("go", "build", "-o", b.searcher(), fixedSeeds.pkg).CombinedOutput(); err != nil {
		return fmt.Errorf("build the simulation: %w\n%s", err, out)
	}
	if out, err := b.simulate("", "-ops", "1"); err != nil { // so that no search waits for the compiler
		return fmt.Errorf("run the simulation without a fault: %w\n%s", err, out)
	}
	var searches errgroup.Group
	searches.SetLimit(runtime.GOMAXPROCS(0))
	var tried, found atomic.Int32
	for _, f := range faults {
		if !wanted.MatchString(f.what) {
			continue
		}
		tried.Add(1)
		searches.Go(func() error {
			by, err := b.search(f)
			switch {
			case err != nil:
				fmt.Printf("NO RESULT  %s: %v\n", f.what, err)
				return errors.New("some searches have no result")
			case by == "":
				fmt.Printf("NOT FOUND  %s\n", f.what)
			default:
				found.Add(1)
				fmt.Printf("found      %s (%s)\n", f.what, by)
			}
			return nil
		})
	}
	err = searches.Wait()
	fmt.Printf("the simulation has found %d of %d faults\n", found.Load(), tried.Load())
	return err
}

var searchFailure = regexp.MustCompile(`(?s)--- FAIL: make sim SEED=(\d+): ([^:\n]*).*searched for (\S+)`)

// search returns the check that fails with a fault, or "" if none does. Its seed must pass without it.
func (b *build) search(f fault) (by string, err error) {
	out, err := b.simulate(f.what, "-time", searchTime.String())
	m := searchFailure.FindStringSubmatch(out)
	if m == nil {
		if err != nil && !strings.Contains(out, "reached too seldom") {
			return "", fmt.Errorf("%w\n%s", err, out)
		}
		return "", nil
	}
	seed, check, after := m[1], m[2], m[3]
	if out, err := b.simulate("", "-seed", seed); err != nil {
		return "", fmt.Errorf("seed %s also fails without the fault: %w\n%s", seed, err, out)
	}
	return fmt.Sprintf("%s, after %s", check, after), nil
}

func (b *build) searcher() string { return filepath.Join(b.dir, "sim") }

func (b *build) simulate(planted string, args ...string) (string, error) {
	cmd := exec.Command(b.searcher(), append(args, "-overlay", b.overlay, "-shrink", "0", "-out", b.dir)...)
	cmd.Env = append(cmd.Environ(), knob.PlantedVariable+"="+planted, "GOMAXPROCS=1")
	out, err := cmd.CombinedOutput()
	return string(out), err
}
