// Command planted shows that the tests would notice faults. It builds them with all known faults,
// switches one after the other on, and runs the test that must fail then. "make planted" runs it.
//
// It fails if a fault is not caught, and also if its place in the code has changed.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"time"
)

// fault is a change of the code that breaks a promise.
type fault struct {
	what    string
	catcher test
	edits   []edit
}

func allFaults() []fault {
	list := slices.Clone(storageHoles)
	for _, b := range bugs {
		list = append(list, fault{b.what, test{b.pkg, b.run}, []edit{{b.file, b.code, b.bad}}})
	}
	return slices.Concat(list, pastFaults, rareFaults, observedFaults, mountFaults, blindFaults, healthFaults, workoutFaults,
		nameFaults, successionFaults, reportFaults, machineFaults, ageFaults, backupFaults, pauseFaults, acceptedFaults)
}

func main() {
	only := flag.String("only", "", "try only the faults whose description or test matches this regular expression")
	search := flag.Bool("search", false, "demand instead that the fixed seeds of the simulation find the faults in simulated.go")
	trial := flag.String("trial", "", "instead, let the simulation search new seeds for the faults in this JSON `file`")
	flag.Parse()
	if err := run(*only, *trial, *search); err != nil {
		fmt.Fprintln(os.Stderr, "planted:", err)
		os.Exit(1)
	}
}

func run(only, trial string, search bool) error {
	wanted, err := regexp.Compile(only)
	if err != nil {
		return err
	}
	if trial != "" {
		return runTrial(trial, wanted)
	}
	faults := allFaults()
	if search {
		faults = nil
		for _, f := range pastFaults {
			faults = append(faults, fault{f.what, fixedSeeds, f.edits})
		}
	}
	faults = slices.DeleteFunc(faults, func(f fault) bool { return !wanted.MatchString(f.what + " " + f.catcher.String()) })
	if len(faults) == 0 {
		return fmt.Errorf("no fault matches %q", only)
	}
	b, err := newBuild(allFaults()) // always the same, so that Go's cache has it
	if err != nil {
		return err
	}
	defer b.remove()
	caught := 0
	for _, f := range faults {
		began := time.Now()
		by, err := b.try(f)
		if err != nil {
			fmt.Printf("NOT CAUGHT  %s: %v\n", f.what, err)
			continue
		}
		caught++
		fmt.Printf("caught      %s (%s, %v)\n", f.what, by, time.Since(began).Round(time.Second))
	}
	fmt.Printf("%d of %d planted faults were caught\n", caught, len(faults))
	if caught < len(faults) {
		return errors.New("the tests have a gap")
	}
	return nil
}
