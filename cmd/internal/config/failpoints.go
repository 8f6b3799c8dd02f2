package config

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"dfs/fs"
)

// failpointsEnv is the environment variable with which tests make a process fail at a chosen step.
const failpointsEnv = "DFS_FAILPOINTS"

var errInjected = errors.New("injected by " + failpointsEnv)

// Failpoints reads DFS_FAILPOINTS from env. It returns nil if the variable is not set. The value is
// a comma-separated list of rules STEP=ACTION[@N]. A rule acts when the process reaches the step
// for the N-th time; without @N it acts every time. The actions are:
//
//	kill          the process kills itself with SIGKILL
//	stop          the process stops itself until it gets SIGCONT
//	error         the step returns an error
//	refuse        the step returns an error that no retry overcomes
//	sleep:100ms   the step is delayed
//
// The code that contains a step names it, for example "flush.decide.before".
func Failpoints(env []string) (fs.Faults, error) {
	for _, line := range env {
		if value, ok := strings.CutPrefix(line, failpointsEnv+"="); ok && value != "" {
			return parseFailpoints(value)
		}
	}
	return nil, nil
}

// failpoint is one rule. The mutex in parseFailpoints guards count.
type failpoint struct {
	act   func() error
	nth   int // 0: every time
	count int
}

func parseFailpoints(value string) (fs.Faults, error) {
	points := map[string]*failpoint{}
	for rule := range strings.SplitSeq(value, ",") {
		step, action, ok := strings.Cut(strings.TrimSpace(rule), "=")
		if !ok || step == "" {
			return nil, usagef("%s: %q is not STEP=ACTION", failpointsEnv, rule)
		}
		p, err := parseAction(action)
		if err != nil {
			return nil, usagef("%s: %q: %v", failpointsEnv, rule, err)
		}
		points[step] = p
	}
	var mu sync.Mutex
	return func(step string) error {
		p := points[step]
		if p == nil {
			return nil
		}
		mu.Lock()
		p.count++
		due := p.nth == 0 || p.nth == p.count
		mu.Unlock()
		if !due {
			return nil
		}
		return p.act()
	}, nil
}

func parseAction(action string) (*failpoint, error) {
	p := &failpoint{}
	action, nth, ok := strings.Cut(action, "@")
	if ok {
		if _, err := fmt.Sscanf(nth, "%d", &p.nth); err != nil || p.nth < 1 {
			return nil, fmt.Errorf("@%s: want a count from 1 up", nth)
		}
	}
	verb, arg, _ := strings.Cut(action, ":")
	switch verb {
	case "kill":
		p.act = killSelf
	case "stop":
		p.act = stopSelf
	case "error":
		p.act = func() error { return errInjected }
	case "refuse":
		p.act = func() error { return fmt.Errorf("%w: %w", errInjected, fs.ErrAccess) }
	case "sleep":
		d, err := ParseDuration(arg)
		if err != nil {
			return nil, err
		}
		p.act = func() error { time.Sleep(d); return nil }
	default:
		return nil, fmt.Errorf("want kill, stop, error, refuse or sleep:DURATION")
	}
	return p, nil
}

// killSelf ends the process as a power cut would: nothing is flushed and no further code runs.
func killSelf() error {
	if err := syscall.Kill(syscall.Getpid(), syscall.SIGKILL); err != nil {
		return err
	}
	select {}
}

// stopSelf stops the process like a machine that hangs, until it gets SIGCONT. It sends the signal
// to its own thread, so that the process has stopped before the call returns.
func stopSelf() error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	return syscall.Tgkill(syscall.Getpid(), syscall.Gettid(), syscall.SIGSTOP)
}
