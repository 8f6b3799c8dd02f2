package testbed

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// startTimeout limits each wait for a program to become ready, or to end.
const startTimeout = time.Minute

// process is a program that runs in the background.
type process struct {
	cmd  *exec.Cmd
	log  string        // file with its output
	done chan struct{} // closed when it has ended
}

// command returns a command that the environment does not configure. It has its own process group, so
// that Ctrl-C reaches only the benchmark, which then ends it. The kernel kills it if the benchmark dies.
func command(argv []string) *exec.Cmd {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(s string) bool { return strings.HasPrefix(s, "DFS_") })
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	return cmd
}

func startProcess(log string, argv []string) (*process, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer out.Close() // the child has its own descriptor
	p := &process{cmd: command(argv), log: log, done: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = out, out
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		_ = p.cmd.Wait() // most are killed
		close(p.done)
	}()
	return p, nil
}

func (p *process) kill() {
	if p.cmd.Process.Signal(syscall.Signal(0)) == nil {
		_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) // with the worker of a mount; fails if both have just ended
	}
	<-p.done
}

// wait waits until the process has ended by itself.
func (p *process) wait(ctx context.Context) error {
	select {
	case <-p.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(startTimeout):
		return p.failure(fmt.Errorf("the process has not ended within %s", startTimeout))
	}
}

// await calls ready until it returns nil. It gives up when the process ends, or after startTimeout.
func (p *process) await(ctx context.Context, ready func() error) error {
	timeout := time.After(startTimeout)
	for pause := 5 * time.Millisecond; ; pause = min(pause*5/4, 250*time.Millisecond) {
		err := ready()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return ctx.Err()
		case <-p.done:
			return p.failure(fmt.Errorf("the process has ended: %w", err))
		case <-timeout:
			return p.failure(fmt.Errorf("after %s: %w", startTimeout, err))
		}
	}
}

// awaitLog waits until the process has printed a text so many times.
func (p *process) awaitLog(ctx context.Context, text string, times int) error {
	return p.await(ctx, func() error {
		log, err := os.ReadFile(p.log)
		if n := strings.Count(string(log), text); err == nil && n < times {
			return fmt.Errorf("the log has %q %d times, not %d", text, n, times)
		}
		return err
	})
}

// failure adds the end of the log to an error, because Close deletes the log.
func (p *process) failure(err error) error {
	log, _ := os.ReadFile(p.log) // without it, err must do
	lines := strings.Split(strings.TrimSpace(string(log)), "\n")
	return fmt.Errorf("%w; %s ends with:\n%s", err, filepath.Base(p.log), strings.Join(lines[max(0, len(lines)-5):], "\n"))
}

// output runs a short command, and returns its standard output.
func output(argv ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := command(argv)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), nil
}

// installed returns an error unless all programs are on the PATH.
func installed(packages string, programs ...string) error {
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%s is not on the PATH (Debian: apt-get install %s)", program, packages)
		}
	}
	return nil
}
