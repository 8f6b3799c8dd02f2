package harness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Command is a command that Exec runs in a child process.
type Command struct {
	Dir     string
	Stdin   string
	Env     []string
	Timeout time.Duration // 0: one minute
	Argv    []string
}

// Result says how a command ended.
type Result struct {
	Out  string // standard output
	Err  string // standard error
	Code int    // exit code; -1: killed
	Hung bool   // killed after its timeout
	Took time.Duration
	CPU  time.Duration // processor time, with that of the children for which it has waited

	stacks string // where it hung in the kernel
}

// Exec runs c until it ends or its timeout is over.
func (c Command) Exec() Result {
	if c.Timeout == 0 {
		c.Timeout = time.Minute
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.Timeout)
	defer cancel()
	argv := InDir(c.Dir, c.Argv...)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = append(cleanEnv(), c.Env...)
	cmd.Stdin = strings.NewReader(c.Stdin)
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	// Kill the whole process group. Otherwise the children of a shell would keep the pipes, and
	// files in the mount, open.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	var stacks string
	cmd.Cancel = func() error {
		stacks = kernelStacks(statGroup, cmd.Process.Pid)
		return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	}
	cmd.WaitDelay = 5 * time.Second
	began := time.Now()
	err := cmd.Run()
	r := Result{Out: out.String(), Err: errOut.String(), Took: time.Since(began), Hung: ctx.Err() != nil, stacks: stacks}
	if cmd.ProcessState != nil {
		r.Code = cmd.ProcessState.ExitCode()
		r.CPU = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	if exit := (*exec.ExitError)(nil); err != nil && !errors.As(err, &exit) {
		r.Code, r.Err = -1, r.Err+err.Error()
	}
	return r
}

// InDir returns a command line that runs argv in dir, unless that is empty. With exec.Cmd.Dir, the child
// would enter a mount between fork and exec. While that mount does not answer, the child would keep all
// pipes and files of the test process open, and no timeout would apply.
func InDir(dir string, argv ...string) []string {
	if dir == "" {
		return argv
	}
	return append([]string{"sh", "-c", `cd -P -- "$0" && exec "$@"`, dir}, argv...)
}

// Failure returns nil if the exit code was 0, and otherwise an error with the output.
func (r Result) Failure() error {
	if r.Code == 0 && !r.Hung {
		return nil
	}
	how := fmt.Sprintf("exit code %d", r.Code)
	if r.Hung {
		how = "hung"
	}
	return fmt.Errorf("%s after %s\n%s%s%s", how, r.Took.Round(time.Millisecond), r.Out, r.Err, r.stacks)
}

// Run runs argv and returns its standard output. If the command fails or takes longer than a
// minute, the test fails.
func Run(t testing.TB, argv ...string) string {
	t.Helper()
	return RunFor(t, time.Minute, argv...)
}

// RunFor is Run with another timeout.
func RunFor(t testing.TB, timeout time.Duration, argv ...string) string {
	t.Helper()
	r := Command{Argv: argv, Timeout: timeout}.Exec()
	if err := r.Failure(); err != nil {
		t.Fatalf("%s: %v", strings.Join(argv, " "), err)
	}
	return r.Out
}

// Shell runs a script in dir with sh -eu, and returns its standard output.
func Shell(t testing.TB, timeout time.Duration, dir, script string) string {
	t.Helper()
	r := Command{Argv: []string{"sh", "-eu", "-c", script}, Dir: dir, Timeout: timeout}.Exec()
	if err := r.Failure(); err != nil {
		t.Fatalf("in %s:\n%s\n%v", dir, script, err)
	}
	return r.Out
}
