package harness

import (
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// Program returns the path of a command. The first call builds the commands.
func Program(t testing.TB, name string) string {
	t.Helper()
	bin, err := programs()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(bin, name)
}

// NeedProgram skips the test if one of the programs is not installed.
func NeedProgram(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("needs %s", name)
		}
	}
}

// InstallTool builds a Go program of another module, given as PATH@VERSION, into a directory. It
// skips the test if that fails, because it needs the network.
func InstallTool(t testing.TB, dir, program string) {
	t.Helper()
	r := Command{Argv: []string{"go", "install", "-ldflags", "-s -w", program}, Env: []string{"GOBIN=" + dir},
		Timeout: 10 * time.Minute}.Exec()
	if err := r.Failure(); err != nil {
		t.Skipf("cannot fetch a program that the test needs: %v", err)
	}
}
