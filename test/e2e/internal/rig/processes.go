package rig

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"dfs/test/harness"
)

func IsStopped(pid int) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return err == nil && bytes.Contains(status, []byte("\nState:\tT"))
}

// InBackground starts a blocking call and returns a channel for its result.
func InBackground(call func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- call() }()
	return done
}

func MustEnd(t *testing.T, what string, done <-chan error, within time.Duration) {
	t.Helper()
	select {
	case err := <-done:
		if err != nil {
			t.Errorf("%s: %v", what, err)
		}
	case <-time.After(within):
		t.Fatalf("%s: the call did not return within %v", what, within)
	}
}

// StartOnCue starts a shell in dir. It runs before at once, and after when cue is called. ended gets
// its result.
func StartOnCue(t *testing.T, dir, before, after string) (p *os.Process, cue func(), ended <-chan error) {
	t.Helper()
	argv := harness.InDir(dir, "bash", "-euc", before+"\necho; read -r\n"+after)
	cmd := exec.Command(argv[0], argv[1:]...)
	var said bytes.Buffer
	cmd.Stderr = &said
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill() }) // it has ended, unless the test has failed
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatalf("%s: %v: %s", before, cmd.Wait(), &said)
	}
	result := make(chan error, 1)
	go func() {
		err := cmd.Wait()
		if err != nil {
			err = fmt.Errorf("%w: %s", err, &said)
		}
		result <- err
	}()
	return cmd.Process, func() { _, _ = in.Write([]byte("\n")) }, result // if the shell has ended, ended says why
}

// ProcessFunc defines a shell function that prints the process that serves a mount.
const ProcessFunc = `process() { sed -n 's/^process: //p' "$1/.dfs/status"; }
`

// RunAsNobody runs a command as a user without any rights.
func RunAsNobody(argv ...string) harness.Result {
	return harness.Command{Argv: append([]string{"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"}, argv...),
		Timeout: 30 * time.Second}.Exec()
}
