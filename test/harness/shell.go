package harness

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"
)

// MountPoint creates a directory for a test that mounts by itself. What is still mounted there at
// the end is detached.
func MountPoint(t testing.TB) string {
	t.Helper()
	dir := testDir(t)
	t.Cleanup(func() { detach(t, dir) })
	return dir
}

// Address returns the address of a host. It creates the host's namespace if necessary.
func (f *Fabric) Address(host string) string {
	f.t.Helper()
	return f.host(host)
}

// Shell runs a script on a host, with env added, and waits for its end.
func (f *Fabric) Shell(host, script string, env ...string) Result {
	f.t.Helper()
	f.host(host)
	return Command{Argv: f.Within(host, []string{"sh", "-ec", script}), Env: env, Timeout: time.Minute}.Exec()
}

// StartProgram starts any program in the background. Output returns what it prints.
func (c *Cluster) StartProgram(name string, argv ...string) *Process {
	c.t.Helper()
	return start(c.t, name, filepath.Join(c.Dir, name+".log"), nil, argv...)
}

// LogDir creates a directory. If the test fails, it prints the end of each file *.log there.
func LogDir(t testing.TB) string {
	t.Helper()
	dir := testDir(t)
	t.Cleanup(func() { showLogs(t, dir) })
	return dir
}

// Start starts any program in the background, with env added. Its output is appended to the file log.
func Start(t testing.TB, log string, env []string, argv ...string) *Process {
	t.Helper()
	return start(t, filepath.Base(log), log, env, argv...)
}

// StartShell starts a program on a host, given as a line of shell, with env added.
func (f *Fabric) StartShell(host, line string, env ...string) *Process {
	f.t.Helper()
	f.host(host)
	dir := LogDir(f.t)
	return start(f.t, host, filepath.Join(dir, host+".log"), env,
		f.Within(host, []string{"sh", "-c", fmt.Sprintf("exec %s", line)})...)
}
