package harness

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// workDir returns the directory for all programs and mounts of this test binary. leftovers and
// sweep only look there, so that they never touch other people's processes and mounts.
var workDir = sync.OnceValues(func() (string, error) { return os.MkdirTemp("", "dfs-test-") })

// programsEnv is an environment variable that names a directory with the three commands. It saves
// linking them for each package, and serves machines without Go.
const programsEnv = "HARNESS_PROGRAMS"

// programs builds the three commands once. It builds them without the race detector, as users get
// them, even if the tests run with it.
var programs = sync.OnceValues(func() (string, error) {
	dir, err := workDir()
	if err != nil {
		return "", err
	}
	bin := filepath.Join(dir, "bin")
	if built := os.Getenv(programsEnv); built != "" {
		// Processes are recognized by the path of the copy. Another process writes it: a child of this
		// one could inherit the descriptor for a moment, and then the program would fail with ETXTBSY.
		const script = `mkdir -p "$0" && cp dfsnode dfsmount dfs "$0"`
		return bin, Command{Argv: []string{"sh", "-c", script, bin}, Dir: built}.Exec().Failure()
	}
	cmd := exec.Command("go", "build", "-trimpath", "-ldflags", "-s -w", "-o", bin+"/", "./cmd/dfsnode",
		"./cmd/dfsmount", "./cmd/dfs")
	cmd.Dir = moduleRoot()
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the commands: %w\n%s", err, out)
	}
	return bin, nil
})

// moduleRoot returns the root of the repository. It starts from the working directory, which is
// that of the test's package.
func moduleRoot() string {
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "."
	}
	return filepath.Dir(strings.TrimSpace(string(out)))
}

// Main runs the tests of a package. It fails if something is left behind. If the tests are
// interrupted, Main removes what they have started. Usage:
//
//	func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }
func Main(m *testing.M) int {
	if request := os.Getenv(endSessionEnv); request != "" {
		return endSessionMain(request)
	}
	interrupted := make(chan os.Signal, 1)
	signal.Notify(interrupted, os.Interrupt, syscall.SIGTERM)
	go func() {
		fmt.Fprintf(os.Stderr, "harness: %s; removing processes, mounts and network namespaces\n", <-interrupted)
		if dir, err := workDir(); err == nil {
			sweep(dir)
		}
		os.Exit(1)
	}()
	code := m.Run()
	dir, err := workDir()
	if err != nil {
		fmt.Fprintln(os.Stderr, "harness:", err)
		return 1
	}
	if left := leftovers(dir); len(left) > 0 {
		fmt.Fprintf(os.Stderr, "harness: left behind:\n\t%s\n", strings.Join(left, "\n\t"))
		code = max(code, 1)
	}
	sweep(dir)
	return code
}
