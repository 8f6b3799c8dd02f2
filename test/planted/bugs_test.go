package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"dfs/test/must"
)

var testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(`)

// "make planted" takes minutes. This test tells at once if a change has moved the place of a bug, or
// renamed the tests that must notice it.
func TestBugs_StillApply(t *testing.T) {
	t.Chdir("../..")
	_, err := plant(allFaults())
	must.Succeed(t, err)
	seen, tests := map[string]bool{}, map[string][]string{}
	for _, f := range allFaults() {
		if seen[f.what] {
			t.Errorf("two faults have the description %q, which is their switch", f.what)
		}
		seen[f.what] = true
		pkg := f.catcher.pkg
		if tests[pkg] == nil {
			tests[pkg] = testsIn(t, pkg)
		}
		top, _, _ := strings.Cut(f.catcher.run, "/")
		if !slices.ContainsFunc(tests[pkg], regexp.MustCompile(top).MatchString) {
			t.Errorf("%s: no test in %s matches %s; update test/planted", f.what, pkg, top)
		}
	}
}

func TestStoredPlans_EachHasItsFault(t *testing.T) {
	unpaired := map[test]bool{}
	for _, f := range allFaults() {
		if f.catcher.pkg == fixedSeeds.pkg && strings.Contains(f.catcher.run, "/Plans/") {
			unpaired[f.catcher] = true
		}
	}
	for _, file := range must.Get(os.ReadDir("../sim/testdata")) {
		plan := storedPlan(strings.TrimSuffix(file.Name(), ".plan"))
		if !unpaired[plan] {
			t.Errorf("nothing shows that %s can fail; add its fault to rare.go", file.Name())
		}
		delete(unpaired, plan)
	}
	for plan := range unpaired {
		t.Errorf("there is no plan for %v", plan)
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
