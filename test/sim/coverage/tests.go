package main

import (
	"cmp"
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"dfs/test/knob"
)

// functionsIn returns the names of the functions in the files that match a pattern.
func functionsIn(pattern string) (names []string, _ error) {
	paths, _ := filepath.Glob(pattern) // the pattern is valid
	for _, path := range paths {
		tree, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, d := range tree.Decls {
			names = append(names, nameOf(d))
		}
	}
	return names, nil
}

// runTest returns the blocks that one test reaches. A test that fails reaches none.
func (b *build) runTest(t function) (marks, error) {
	program := filepath.Join(b.dir, t.pkg+".test")
	if _, err := os.Stat(program); err != nil {
		out, err := exec.Command("go", "test", "-c", "-vet=off", "-overlay", b.overlay, "-o", program, "./"+t.pkg).CombinedOutput()
		if err != nil {
			return nil, fmt.Errorf("compile the tests of %s: %w\n%s", t.pkg, err, out)
		}
	}
	return b.watch(func(path string) error {
		cmd := exec.Command(program, "-test.timeout", "1m", "-test.run", "^"+t.name+"$")
		cmd.Dir, cmd.Env = t.pkg, append(os.Environ(), knob.ReachedVariable+"="+path)
		if err := cmd.Run(); err != nil {
			fmt.Printf("--- FAIL: %s in %s: %v\n", t.name, t.pkg, err)
			return os.WriteFile(path, make([]byte, len(b.blocks)), 0o600)
		}
		return nil
	})
}

// verify leaves to each block only those of its named tests that reach it.
func (b *build) verify(blocks []*block) (err error) {
	reach := map[function]marks{}
	for _, k := range blocks {
		for _, t := range k.entry.tests {
			if reach[t] == nil {
				if reach[t], err = b.runTest(t); err != nil {
					return err
				}
			}
		}
		k.entry.tests = slices.DeleteFunc(slices.Clone(k.entry.tests), func(t function) bool { return !reach[t].has(k) })
		if len(k.entry.tests) > 0 {
			k.entry.reason = ""
		}
	}
	return nil
}

// trial is a test with the blocks that it reaches.
type trial struct {
	test function
	marks
	breadth int // how many
}

// propose runs all tests of some packages, and gives a test to each block that has no entry. It returns
// the new lines for the record. A test that reaches a block need not check it, so a person must read them.
func (b *build) propose(packages []string, blocks []*block) (string, error) {
	var trials []trial
	for _, pkg := range packages {
		names, err := functionsIn(pkg + "/*_test.go")
		if err != nil {
			return "", err
		}
		for _, name := range names {
			if !strings.HasPrefix(name, "Test") || name == "TestMain" || strings.HasPrefix(name, "TestSize_") {
				continue
			}
			t := trial{test: function{filepath.Clean(pkg), name}}
			if t.marks, err = b.runTest(t.test); err != nil {
				return "", err
			}
			t.breadth = strings.Count(string(t.marks), "\x01")
			trials = append(trials, t)
		}
	}
	slices.SortStableFunc(trials, func(a, b trial) int { return cmp.Compare(a.breadth, b.breadth) })
	open, order := map[function][]*block{}, []function(nil)
	for _, k := range blocks {
		if !k.reached && !k.passesError && k.entry.isEmpty() {
			if open[k.function] == nil {
				order = append(order, k.function)
			}
			open[k.function] = append(open[k.function], k)
		}
	}
	var lines strings.Builder
	pkg := ""
	for _, fn := range order {
		if e := cover(open[fn], trials); !e.isEmpty() {
			if fn.pkg != pkg {
				pkg = fn.pkg
				fmt.Fprintf(&lines, "\n[%s]\n", pkg)
			}
			fmt.Fprintln(&lines, fn.name, e.format(pkg))
		}
	}
	return lines.String(), nil
}

// cover chooses few tests that reach some blocks. Among equals it takes the first.
func cover(blocks []*block, trials []trial) (e entry) {
	for {
		var best function
		var gained []*block
		for _, t := range trials {
			gain := slices.DeleteFunc(slices.Clone(blocks), func(k *block) bool { return !k.entry.isEmpty() || !t.has(k) })
			if len(gain) > len(gained) {
				best, gained = t.test, gain
			}
		}
		if len(gained) == 0 {
			return e
		}
		e.tests = append(e.tests, best)
		for _, k := range gained {
			k.entry.tests = []function{best}
		}
	}
}
