// Command planted shows that the tests would notice bugs that lose data. It plants one bug after the
// other in a copy of a source file, and runs the tests that must fail then. "make planted" runs it.
//
// It fails if a bug is not caught, and also if its place in the code has changed.
package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

func main() {
	only := flag.String("only", "", "plant only the bugs whose description contains this text")
	flag.Parse()
	if err := run(*only); err != nil {
		fmt.Fprintln(os.Stderr, "planted:", err)
		os.Exit(1)
	}
}

func run(only string) error {
	dir, err := os.MkdirTemp("", "planted-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // a leftover is harmless
	planted, caught := 0, 0
	for _, b := range trials() {
		if !strings.Contains(b.what, only) {
			continue
		}
		planted++
		overlay, err := writeOverlay(dir, b.edits)
		if err != nil {
			return fmt.Errorf("%s: %w", b.what, err)
		}
		found, took, err := b.test(overlay)
		if err != nil {
			return fmt.Errorf("%s: %w", b.what, err)
		}
		verdict := "NOT CAUGHT"
		if found {
			caught++
			verdict = "caught"
		}
		fmt.Printf("%-10s  %s (%s)\n", verdict, b.what, took)
	}
	fmt.Printf("%d of %d planted bugs were caught\n", caught, planted)
	if caught < planted {
		return errors.New("the tests have a gap")
	}
	return nil
}

// edit replaces code, which must occur exactly once in a file.
type edit struct{ file, code, bad string }

// trial is a bug, and the test that must notice it in a build with an overlay.
type trial struct {
	what  string
	edits []edit
	test  func(overlay string) (caught bool, details string, err error)
}

func trials() (list []trial) {
	for _, b := range bugs {
		list = append(list, trial{b.what, []edit{{b.file, b.code, b.bad}}, b.test})
	}
	for _, f := range pastFaults {
		list = append(list, trial{"sim: " + f.mendedBy + " " + f.what, f.edits, search})
	}
	return list
}

// writeOverlay writes edited copies of source files into dir, and returns the file for "go build -overlay".
func writeOverlay(dir string, edits []edit) (string, error) {
	copies := map[string]string{}
	for i, e := range edits {
		text, err := os.ReadFile(cmp.Or(copies[e.file], e.file))
		if err != nil {
			return "", err
		}
		if n := strings.Count(string(text), e.code); n != 1 {
			return "", fmt.Errorf("%s contains %q %d times, want once; update test/planted", e.file, e.code, n)
		}
		copies[e.file] = filepath.Join(dir, fmt.Sprint(i, ".go"))
		if err := os.WriteFile(copies[e.file], []byte(strings.Replace(string(text), e.code, e.bad, 1)), 0o600); err != nil {
			return "", err
		}
	}
	path := filepath.Join(dir, "overlay.json")
	text, err := json.Marshal(struct{ Replace map[string]string }{copies})
	return path, errors.Join(err, os.WriteFile(path, text, 0o600))
}

// test reports whether one of the bug's tests fails.
func (b bug) test(overlay string) (caught bool, took string, err error) {
	cmd := exec.Command("go", "test", "-count=1", "-failfast", "-vet=off", "-timeout", "5m", "-overlay", overlay,
		"-run", b.run, b.pkg)
	cmd.Env = append(os.Environ(), "RAPID_NOFAILFILE=1") // the source tree stays as it is
	began := time.Now()
	out, err := cmd.CombinedOutput()
	if err != nil && !strings.Contains(string(out), "--- FAIL") && !strings.Contains(string(out), "panic: ") {
		return false, "", fmt.Errorf("the tests did not run: %w\n%s", err, out)
	}
	return err != nil, time.Since(began).Round(time.Second).String(), nil
}
