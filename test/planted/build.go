package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"dfs/test/knob"
)

// test is what "go test -run RUN PKG" runs.
type test struct{ pkg, run string }

func (t test) String() string { return t.pkg + " " + t.run }

var fixedSeeds = test{"./test/sim", "^TestSimulation$/FixedSeeds"}

// storedPlan returns the test that runs a plan of test/sim/testdata.
func storedPlan(name string) test { return test{"./test/sim", "^TestSimulation$/Plans/^" + name + "$"} }

// inWorkout returns the test that runs the fixed seeds of a workout.
func inWorkout(name string) test {
	return test{"./test/sim", "^TestSimulation$/Workouts/^" + name + "$"}
}

// build has the test programs with all faults.
type build struct {
	dir, overlay string
	compiled     map[string]error // by package
	faultless    map[test]error   // the results of tests while all faults are off
}

func newBuild(faults []fault) (*build, error) {
	files, err := plant(faults)
	if err != nil {
		return nil, err
	}
	b := &build{compiled: map[string]error{}, faultless: map[test]error{}}
	if b.dir, err = os.MkdirTemp("", "planted-"); err != nil {
		return nil, err
	}
	if b.overlay, err = files.Write(b.dir); err != nil {
		b.remove()
		return nil, err
	}
	return b, nil
}

func (b *build) remove() { _ = os.RemoveAll(b.dir) } // a leftover is harmless

var (
	failedTest = regexp.MustCompile(`--- FAIL: (\w+)`)
	failedSeed = regexp.MustCompile(`SEED=\d+: [^:]*|\d+ of \d+ seeds`)
)

// try returns the name of a test that fails with a fault, and passes without it.
func (b *build) try(f fault) (by string, err error) {
	t := f.catcher
	if err := b.compile(t.pkg); err != nil {
		return "", err
	}
	out, err := b.run(t, f.what)
	if err == nil {
		return "", fmt.Errorf("%v passes", t)
	}
	if strings.Contains(out, "panic: test timed out") && !failedTest.MatchString(out) {
		return "", fmt.Errorf("%v hangs instead of failing", t)
	}
	by = t.run
	if t.pkg == fixedSeeds.pkg {
		by += ", " + failedSeed.FindString(out)
	} else if name := failedTest.FindStringSubmatch(out); name != nil { // a panic may leave none
		by, t.run = name[1], "^"+name[1]+"$"
	}
	if _, known := b.faultless[t]; !known {
		if out, err = b.run(t, ""); err != nil {
			err = fmt.Errorf("%v also fails without the fault: %w\n%s", t, err, out)
		}
		b.faultless[t] = err
	}
	return by, b.faultless[t]
}

func (b *build) program(pkg string) string { return filepath.Join(b.dir, pkg+".test") }

func (b *build) compile(pkg string) error {
	if _, known := b.compiled[pkg]; !known {
		out, err := exec.Command("go", "test", "-c", "-vet=off", "-overlay", b.overlay, "-o", b.program(pkg), pkg).CombinedOutput()
		if err != nil {
			err = fmt.Errorf("compile %s: %w\n%s", pkg, err, out)
		}
		b.compiled[pkg] = err
	}
	return b.compiled[pkg]
}

func (b *build) run(t test, planted string) (string, error) {
	limit := "3m"
	if t == fixedSeeds {
		limit = "30m"
	}
	cmd := exec.Command(b.program(t.pkg), "-test.failfast", "-test.timeout", limit, "-test.run", t.run)
	cmd.Dir = t.pkg
	cmd.Env = append(cmd.Environ(), knob.PlantedVariable+"="+planted, knob.OverlayVariable+"="+b.overlay,
		"RAPID_NOFAILFILE=1") // the source tree stays as it is
	out, err := cmd.CombinedOutput()
	return string(out), err
}
