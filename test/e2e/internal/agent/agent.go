// Package agent makes system calls on mounts without a risk to the test.
//
// An agent is a process that makes system calls on a mount for a test. It makes each call in its
// own thread. So a call that hangs blocks neither the test nor other calls, and ends when the agent
// is killed.
package agent

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"
)

// Request is one call. The agent reads requests as JSON from its standard input, one per line.
type Request struct {
	ID     int
	Do     string // the name of the call; see calls
	Path   string
	To     string // target of a rename, or name of the new handle or mapping
	Handle string
	Flags  int
	Off    int64
	Len    int
	Data   []byte
	Steps  []Request       // for "repeat": calls made one after the other, Len times
	Allow  []syscall.Errno // for a step: errors that are allowed
}

// Answer is the result of a request. Times are those of the machine's wall clock, in nanoseconds.
type Answer struct {
	ID           int
	Began, Ended int64
	Data         []byte
	Errno        syscall.Errno
	Err          string
}

func (a Answer) EndTime() time.Time { return time.Unix(0, a.Ended) }

// agentEnv is an environment variable that makes this test binary an agent.
const agentEnv = "DFS_E2E_AGENT"

// Agent is the test's end of the connection to an agent.
type Agent struct {
	T     *testing.T
	cmd   *exec.Cmd
	in    io.Writer
	mu    sync.Mutex
	calls map[int]chan Answer
	last  int
	Stop  func() // kills the agent, and waits for its end
}

// Start starts an agent. It is killed at the end of the test, with all calls that hang.
func Start(t *testing.T) *Agent {
	t.Helper()
	a := &Agent{T: t, cmd: exec.Command("/proc/self/exe"), calls: map[int]chan Answer{}}
	a.cmd.Env = append(os.Environ(), agentEnv+"=1", "GOMAXPROCS=64", "GOGC=off")
	a.cmd.Stderr = os.Stderr
	in, err := a.cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := a.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	a.in = in
	if err := a.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		a.listen(json.NewDecoder(out))
	}()
	a.Stop = sync.OnceFunc(func() {
		_ = a.cmd.Process.Kill() // fails if it has ended already
		<-done
		_ = a.cmd.Wait() // it was killed
	})
	t.Cleanup(a.Stop)
	return a
}

// Lend lets a subtest use the agent. Failures are those of the subtest.
func (a *Agent) Lend(t *testing.T) {
	outer := a.T
	a.T = t
	t.Cleanup(func() { a.T = outer })
}

func (a *Agent) listen(lines *json.Decoder) {
	for {
		var got Answer
		if lines.Decode(&got) != nil {
			return
		}
		a.mu.Lock()
		c := a.calls[got.ID]
		delete(a.calls, got.ID)
		a.mu.Unlock()
		c <- got
	}
}

// Pending is a call that was started.
type Pending struct {
	A *Agent
	R Request
	c chan Answer
}

// Begin starts a call and does not wait for its end.
func (a *Agent) Begin(r Request) Pending {
	a.T.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.last++
	r.ID = a.last
	p := Pending{a, r, make(chan Answer, 1)}
	a.calls[r.ID] = p.c
	line, err := json.Marshal(r)
	if err == nil {
		_, err = a.in.Write(append(line, '\n'))
	}
	if err != nil {
		a.T.Fatalf("agent: %v", err)
	}
	return p
}

// Within waits until the call ends, for at most d. ok reports whether it has ended.
func (p Pending) Within(d time.Duration) (Answer, bool) {
	late := time.NewTimer(d)
	defer late.Stop()
	select {
	case got := <-p.c:
		p.c <- got // for the next call of within
		return got, true
	case <-late.C:
		return Answer{}, false
	}
}

// WaitMax is how long a call may take if nothing should delay it for longer than a leader or
// session change takes. It is generous, because it only has to detect calls that hang.
const WaitMax = 60 * time.Second

// End waits until the call ends. If the call hangs, the test fails.
func (p Pending) End() Answer {
	p.A.T.Helper()
	got, ok := p.Within(WaitMax)
	if !ok {
		p.A.T.Fatalf("%s %s%s hangs", p.R.Do, p.R.Path, p.R.Handle)
	}
	return got
}

// OK waits until the call ends, and fails the test if the call has failed. It returns what was
// read.
func (p Pending) OK() string {
	p.A.T.Helper()
	got := p.End()
	if got.Err != "" {
		p.A.T.Fatalf("%s %s%s: %s", p.R.Do, p.R.Path, p.R.Handle, got.Err)
	}
	return string(got.Data)
}

// Do makes a call that must succeed, and returns what was read.
func (a *Agent) Do(r Request) string {
	a.T.Helper()
	return a.Begin(r).OK()
}

// ServeIfRequested does not return if Start has started this process. TestMain must call it first.
func ServeIfRequested() {
	if os.Getenv(agentEnv) != "" {
		os.Exit(agentMain())
	}
}

// agentMain is the main function of an agent.
func agentMain() int {
	var mu sync.Mutex
	out := json.NewEncoder(os.Stdout)
	w := &world{handles: map[string]int{}, maps: map[string][]byte{}}
	for lines := json.NewDecoder(os.Stdin); ; {
		var r Request
		if err := lines.Decode(&r); err != nil {
			return 0
		}
		go func() {
			got := w.call(&r)
			mu.Lock()
			defer mu.Unlock()
			if err := out.Encode(got); err != nil {
				os.Exit(1) // the test has ended
			}
		}()
	}
}

func (w *world) call(r *Request) (got Answer) {
	got = Answer{ID: r.ID, Began: time.Now().UnixNano()}
	data, err := call(w, r)
	got.Ended, got.Data = time.Now().UnixNano(), data
	if err != nil {
		got.Err = err.Error()
		_ = errors.As(err, &got.Errno) // stays 0 if the error has no errno
	}
	return got
}

// Fails waits until the call ends. It must fail with errno.
func (p Pending) Fails(errno syscall.Errno) {
	p.A.T.Helper()
	if got := p.End(); got.Errno != errno {
		p.A.T.Errorf("%s %s%s: error %q, want %q", p.R.Do, p.R.Path, p.R.Handle, got.Err, errno)
	}
}
