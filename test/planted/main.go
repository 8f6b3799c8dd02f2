// Command planted shows that the tests would notice bugs that lose data. It plants one bug after the
// other in a copy of a source file, and runs the tests that must fail then. "make planted" runs it.
//
// It fails if a bug is not caught, and also if its place in the code has changed.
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
	for _, b := range allBugs() {
		if !strings.Contains(b.what, only) {
			continue
		}
		planted++
		found, took, err := plant(dir, &b)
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

// source returns the file with the bug in it.
func (b *bug) source() ([]byte, error) {
	text, err := os.ReadFile(b.file)
	if err != nil {
		return nil, err
	}
	if n := strings.Count(string(text), b.code); n != 1 {
		return nil, fmt.Errorf("%s contains %q %d times, want once; update bugs.go", b.file, b.code, n)
	}
	return []byte(strings.Replace(string(text), b.code, b.bad, 1)), nil
}

// plant runs the tests with one bug, and reports whether one of them fails.
func plant(dir string, b *bug) (caught bool, took string, err error) {
	source, err := b.source()
	if err != nil {
		return false, "", err
	}
	changed := filepath.Join(dir, "changed.go")
	if err := os.WriteFile(changed, source, 0o600); err != nil {
		return false, "", err
	}
	path, err := filepath.Abs(b.file)
	if err != nil {
		return false, "", err
	}
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{path: changed}})
	if err != nil {
		return false, "", err
	}
	file := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(file, overlay, 0o600); err != nil {
		return false, "", err
	}
	cmd := exec.Command("go", "test", "-count=1", "-failfast", "-vet=off", "-timeout", "5m", "-overlay", file,
		"-run", b.run, b.pkg)
	if b.pkg == simulation {
		cmd = exec.Command("go", "run", simulation, "-overlay", file, "-from", "1", "-time", b.run, "-shrink", "0", "-out", dir)
	}
	cmd.Env = append(os.Environ(), "RAPID_NOFAILFILE=1") // the source tree stays as it is
	began := time.Now()
	out, err := cmd.CombinedOutput()
	took = time.Since(began).Round(time.Second).String()
	if m := searched.FindSubmatch(out); m != nil { // without the time to build
		took = string(m[1])
	}
	if m := failedSeed.FindSubmatch(out); m != nil {
		took += fmt.Sprintf(", seed %s, check %s", m[1], m[2])
	}
	if err == nil {
		return false, took, nil
	}
	if !strings.Contains(string(out), "--- FAIL") && !strings.Contains(string(out), "panic: ") {
		return false, "", fmt.Errorf("the tests did not run: %w\n%s", err, out)
	}
	return true, took, nil
}

var (
	searched   = regexp.MustCompile(`searched for (\S+)`)
	failedSeed = regexp.MustCompile(`SEED=(\d+): ([^:]*)`)
)
