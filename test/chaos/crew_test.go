package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
)

// waitMax is how long the writers may take to go on after a failure. All system calls end soon
// after the cluster works again.
const waitMax = 2 * time.Minute

// crew is a process whose writers work in one directory of a mount.
type crew struct {
	t     *testing.T
	notes string
	stdin io.Closer // the writers stop when it is closed, or when the test has died
	ended chan error
}

// startCrew starts writers that pause after each acknowledged record.
func startCrew(t *testing.T, mount, notes string, pause time.Duration) *crew {
	t.Helper()
	cmd := exec.Command("/proc/self/exe", mount, notes, pause.String())
	cmd.Env = append(os.Environ(), jobEnv+"=write")
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	c := &crew{t: t, notes: notes, stdin: stdin, ended: make(chan error, 1)}
	go func() { c.ended <- cmd.Wait() }()
	t.Cleanup(func() { _ = cmd.Process.Kill() }) // fails if it has ended
	return c
}

// stop waits until the last system calls have returned.
func (c *crew) stop() {
	c.t.Helper()
	_ = c.stdin.Close() // fails if the process has ended
	select {
	case err := <-c.ended:
		if err != nil {
			c.t.Fatalf("the writers of %s: %v", c.notes, err)
		}
	case <-time.After(waitMax):
		c.t.Fatalf("a system call of the writers of %s hangs", c.notes)
	}
}

// read returns the notes. There are none yet if the writers have just been started.
func (c *crew) read() *notes {
	c.t.Helper()
	n, err := readNotes(c.notes)
	if errors.Is(err, os.ErrNotExist) {
		return &notes{}
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return n
}

// waitForProgress waits until more records are acknowledged.
func (c *crew) waitForProgress() {
	c.t.Helper()
	before, _, _ := c.read().count()
	must.Eventually(c.t, waitMax, func() error {
		if acked, _, _ := c.read().count(); acked < before+10 {
			return fmt.Errorf("only %d more records of %s are acknowledged", acked-before, c.notes)
		}
		return nil
	})
}

// check compares what a mount shows with the notes.
func (c *crew) check(mount string) *findings {
	c.t.Helper()
	r := harness.Command{Argv: []string{"/proc/self/exe", mount, c.notes}, Env: []string{jobEnv + "=check"},
		Timeout: waitMax}.Exec()
	if err := r.Failure(); err != nil {
		c.t.Fatalf("check: %v", err)
	}
	found := &findings{}
	if err := json.Unmarshal([]byte(r.Out), found); err != nil {
		c.t.Fatalf("check: %v", err)
	}
	return found
}
