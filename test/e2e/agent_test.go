package e2e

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

// An agent is a process that makes system calls on a mount for a test. It makes each call in its
// own thread. So a call that hangs blocks neither the test nor other calls, and ends when the agent
// is killed.

// request is one call. The agent reads requests as JSON from its standard input, one per line.
type request struct {
	ID     int
	Do     string // the name of the call; see calls
	Path   string
	To     string // target of a rename, or name of the new handle or mapping
	Handle string
	Flags  int
	Off    int64
	Len    int
	Data   []byte
	Steps  []request       // for "repeat": calls made one after the other, Len times
	Allow  []syscall.Errno // for a step: errors that are allowed
}

// answer is the result of a request. Times are those of the machine's wall clock, in nanoseconds.
type answer struct {
	ID           int
	Began, Ended int64
	Data         []byte
	Errno        syscall.Errno
	Err          string
}

func (a answer) ended() time.Time { return time.Unix(0, a.Ended) }

// agentEnv is an environment variable that makes this test binary an agent.
const agentEnv = "DFS_E2E_AGENT"

// agent is the test's end of the connection to an agent.
type agent struct {
	t     *testing.T
	cmd   *exec.Cmd
	in    io.Writer
	mu    sync.Mutex
	calls map[int]chan answer
	last  int
	stop  func() // kills the agent, and waits for its end
}

// newAgent starts an agent. It is killed at the end of the test, with all calls that hang.
func newAgent(t *testing.T) *agent {
	t.Helper()
	a := &agent{t: t, cmd: exec.Command("/proc/self/exe"), calls: map[int]chan answer{}}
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
	a.stop = sync.OnceFunc(func() {
		_ = a.cmd.Process.Kill() // fails if it has ended already
		<-done
		_ = a.cmd.Wait() // it was killed
	})
	t.Cleanup(a.stop)
	return a
}

// lend lets a subtest use the agent. Failures are those of the subtest.
func (a *agent) lend(t *testing.T) {
	outer := a.t
	a.t = t
	t.Cleanup(func() { a.t = outer })
}

func (a *agent) listen(lines *json.Decoder) {
	for {
		var got answer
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

// pending is a call that was started.
type pending struct {
	a *agent
	r request
	c chan answer
}

// begin starts a call and does not wait for its end.
func (a *agent) begin(r request) pending {
	a.t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.last++
	r.ID = a.last
	p := pending{a, r, make(chan answer, 1)}
	a.calls[r.ID] = p.c
	line, err := json.Marshal(r)
	if err == nil {
		_, err = a.in.Write(append(line, '\n'))
	}
	if err != nil {
		a.t.Fatalf("agent: %v", err)
	}
	return p
}

// within waits until the call ends, for at most d. ok reports whether it has ended.
func (p pending) within(d time.Duration) (answer, bool) {
	late := time.NewTimer(d)
	defer late.Stop()
	select {
	case got := <-p.c:
		p.c <- got // for the next call of within
		return got, true
	case <-late.C:
		return answer{}, false
	}
}

// waitMax is how long a call may take if nothing should delay it for longer than a leader or
// session change takes. It is generous, because it only has to detect calls that hang.
const waitMax = 60 * time.Second

// end waits until the call ends. If the call hangs, the test fails.
func (p pending) end() answer {
	p.a.t.Helper()
	got, ok := p.within(waitMax)
	if !ok {
		p.a.t.Fatalf("%s %s%s hangs", p.r.Do, p.r.Path, p.r.Handle)
	}
	return got
}

// ok waits until the call ends, and fails the test if the call has failed. It returns what was
// read.
func (p pending) ok() string {
	p.a.t.Helper()
	got := p.end()
	if got.Err != "" {
		p.a.t.Fatalf("%s %s%s: %s", p.r.Do, p.r.Path, p.r.Handle, got.Err)
	}
	return string(got.Data)
}

// do makes a call that must succeed, and returns what was read.
func (a *agent) do(r request) string {
	a.t.Helper()
	return a.begin(r).ok()
}

// agentMain is the main function of an agent.
func agentMain() int {
	var mu sync.Mutex
	out := json.NewEncoder(os.Stdout)
	w := &world{handles: map[string]int{}, maps: map[string][]byte{}}
	for lines := json.NewDecoder(os.Stdin); ; {
		var r request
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

func (w *world) call(r *request) (got answer) {
	got = answer{ID: r.ID, Began: time.Now().UnixNano()}
	data, err := call(w, r)
	got.Ended, got.Data = time.Now().UnixNano(), data
	if err != nil {
		got.Err = err.Error()
		_ = errors.As(err, &got.Errno) // stays 0 if the error has no errno
	}
	return got
}
