package main

import (
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"
	"testing/fstest"

	"dfs/test/must"
	"dfs/test/tier"
)

func source(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte("package p\n" + text)} }

func TestTierOfATest_IsItsOwnOrThatOfItsPackage(t *testing.T) {
	got := must.Get(findTests(fstest.MapFS{
		"fs/a_test.go":     source("func TestA() {}; func TestB() { tier.Slow.Test(t) }; func Testify() {}"),
		"test/x/a_test.go": source("func TestC() {}; func TestD() { tier.Soak.Test(t) }"),
		"test/x/z_test.go": source("func TestMain() { child(); tier.E2E.Package() }"),
		"mnt/a_test.go":    source("func TestE() {}"),
	}))
	want := map[tier.Tier][]test{tier.Short: {{"fs", "TestA"}}, tier.Slow: {{"fs", "TestB"}},
		tier.E2E: {{"test/x", "TestC"}}, tier.Soak: {{"test/x", "TestD"}}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestTestInNoTier_IsAnError(t *testing.T) {
	for name, text := range map[string]string{
		"fs/helper_test.go":    "func helper() { tier.Slow.Test(t) }",
		"fs/subtest_test.go":   "func TestA() { t.Run(name, func() { tier.Slow.Test(t) }) }",
		"fs/unknown_test.go":   "func TestA() { tier.Weekly.Test(t) }",
		"test/e2e/x/a_test.go": "func TestA() {}",
	} {
		if _, err := findTests(fstest.MapFS{name: source(text)}); err == nil || !strings.Contains(err.Error(), "no tier") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// commandsOf returns what a target of the Makefile would run.
func commandsOf(t *testing.T, target string) string {
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip("needs make")
	}
	t.Setenv("MAKEFLAGS", "")
	return string(must.Get(exec.Command("make", "--dry-run", "-C", "../..", target).Output()))
}

// findTests puts each test into a tier, and a tier fails unless each of its tests gives a result. So no
// test can drop out while a target runs each tier.
func TestEachTier_IsRunByCheckFullOrSoak(t *testing.T) {
	full, soak := commandsOf(t, "check-full"), commandsOf(t, "soak")
	for in := range must.Get(findTests(os.DirFS("../.."))) {
		all := full
		if in == tier.Soak {
			all = soak
		}
		if !strings.Contains(all, "./test/run "+string(in)+" ") {
			t.Errorf("nothing runs the tier %s", in)
		}
	}
}

func TestChecks_RunAllThatTheyPromise(t *testing.T) {
	check := []string{"./test/run short ", "./test/run core ", "COMPAT_RELEASES=newest ", "gofmt -l", "go mod tidy",
		"protoc ", "go vet ./...", "cmd/staticcheck"}
	full := append([]string{"COMPAT_RELEASES=older ", "DFS_TEST_ENCRYPTION=1 ", " -race -run . ", ".ci/kernels",
		"HARNESS_MKFS=mkfs.xfs ", "HARNESS_MKFS=mkfs.btrfs "}, check...)
	for target, promised := range map[string][]string{"check": check, "check-full": full} {
		commands := commandsOf(t, target)
		for _, command := range promised {
			if !strings.Contains(commands, command) {
				t.Errorf("make %s does not run %q", target, command)
			}
		}
	}
}

func TestSummary_TellsEachOutcome(t *testing.T) {
	const (
		a    = `{"Package":"dfs/fs","Test":"TestA","Action":`
		said = a + `"output","Output":"    a_test.go:1: needs root\n"}`
	)
	for _, c := range []struct {
		events, want  string
		strict, green bool
	}{
		{a + `"pass"}{"Package":"dfs/fs","Test":"TestOfAnotherTier","Action":"skip"}`, "1 passed, 0 failed, 0 skipped", true, true},
		{said + a + `"skip"}`, "Skipped: needs root\n    fs TestA\n", false, true},
		{said + a + `"skip"}`, "0 passed, 0 failed, 1 skipped", true, false},
		{said + a + `"fail"}`, "Failed: fs TestA\n    needs root\n", false, false},
		{a + `"pass"}{"Package":"dfs/fs","Action":"fail"}`, "Failed: fs\n", false, false},
		{`{"Package":"dfs/fs","Action":"pass"}`, "No result: fs TestA", false, false},
	} {
		var out strings.Builder
		r := newReport(&out, []test{{"fs", "TestA"}})
		must.Succeed(t, r.read(strings.NewReader(c.events)))
		if err := r.summarize(c.strict); (err == nil) != c.green || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s gives %v and\n%s", c.events, err, &out)
		}
	}
}
