package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

var testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(`)

// "make planted" takes minutes. This test tells at once if a change has moved the place of a bug, or
// renamed the tests that must notice it.
func TestBugs_StillApply(t *testing.T) {
	t.Chdir("../..")
	for _, b := range trials() {
		if _, err := writeOverlay(t.TempDir(), b.edits); err != nil {
			t.Errorf("%s: %v", b.what, err)
		}
	}
	for _, b := range bugs {
		if !slices.ContainsFunc(testsIn(t, b.pkg), regexp.MustCompile(b.run).MatchString) {
			t.Errorf("%s: no test in %s matches %s; update bugs.go", b.what, b.pkg, b.run)
		}
	}
}

func testsIn(t *testing.T, pkg string) (names []string) {
	files, err := filepath.Glob(filepath.Join(pkg, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range testFunction.FindAllSubmatch(text, -1) {
			names = append(names, string(m[1]))
		}
	}
	return names
}
