package posix

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/must"
	"dfs/test/tier"
)

// waitMax is how long a test waits for a condition.
const waitMax = 10 * time.Second

const (
	testTimeout  = 4 * time.Minute // of one test; then its server is killed
	replyTimeout = 30 * time.Second
)

var oldKernel = flag.Bool("oldkernel", false, "all mounts use only what Linux 5.15 offers")

func TestMain(m *testing.M) {
	if env := os.Getenv(serverEnv); env != "" {
		os.Exit(serverMain(env))
	}
	if env := os.Getenv(childEnv); env != "" {
		os.Exit(childMain(env))
	}
	tier.Core.Package()
	// The umask must not change the modes in these tests.
	syscall.Umask(0o022)
	code := m.Run()
	if left := leftovers(); left != "" {
		fmt.Fprintln(os.Stderr, "mounts left behind:", left)
		code = 1
	}
	os.Exit(code)
}

func serverMain(env string) int {
	var opts options
	if err := json.Unmarshal([]byte(env), &opts); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	if err := serve(opts); err != nil {
		answer(&reply{Err: err.Error()})
		fmt.Fprintln(os.Stderr, "server:", err)
		return 1
	}
	return 0
}

// prefix is the prefix of the temporary directories of this run.
func prefix() string { return fmt.Sprintf("TestPosix%d-", os.Getpid()) }

// tempDir creates a temporary directory that other users can enter, unlike t.TempDir.
func tempDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", prefix())
	must.Succeed(t, err)
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	must.Succeed(t, os.Chmod(dir, 0o755))
	return dir
}

// leftovers returns the dfs mounts that this run has left behind.
func leftovers() string {
	info, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return err.Error()
	}
	var left []string
	for line := range strings.Lines(string(info)) {
		fields := strings.Fields(line)
		if strings.Contains(line, ".dfs ") && strings.HasPrefix(fields[4], filepath.Join(os.TempDir(), prefix())) {
			left = append(left, fields[4])
		}
	}
	return strings.Join(left, " ")
}

// remote is a server process.
type remote struct {
	t       *testing.T
	opts    options
	cmd     *exec.Cmd
	stdin   io.WriteCloser
	replies chan *reply
	exited  chan struct{}
	log     *buffer
	mu      sync.Mutex // one command at a time
}

// start runs a server that mounts the same, empty filesystem n times. The test has to end within
// testTimeout. Cleanup unmounts.
func start(t *testing.T, n int, opts options) *remote {
	t.Helper()
	if _, err := os.Stat("/dev/fuse"); err != nil {
		t.Skip("no FUSE here: ", err)
	}
	base := tempDir(t)
	for i := range n {
		dir := filepath.Join(base, fmt.Sprint("m", i))
		must.Succeed(t, os.Mkdir(dir, 0o755))
		opts.Dirs = append(opts.Dirs, dir)
	}
	return launch(t, opts)
}

// launch runs a server with the given options.
func launch(t *testing.T, opts options) *remote {
	t.Helper()
	r, err := tryLaunch(t, opts, nil)
	if err != nil {
		t.Fatalf("server: %v\n%s", err, r.log)
	}
	return r
}

func tryLaunch(t *testing.T, opts options, change func(*exec.Cmd)) (*remote, error) {
	t.Helper()
	opts.OldKernel = opts.OldKernel || *oldKernel
	env, err := json.Marshal(opts)
	must.Succeed(t, err)
	r := &remote{t: t, opts: opts, replies: make(chan *reply), exited: make(chan struct{}), log: &buffer{}}
	r.cmd = exec.Command("/proc/self/exe")
	r.cmd.Env = append(os.Environ(), serverEnv+"="+string(env))
	r.cmd.Stderr = r.log
	r.stdin, err = r.cmd.StdinPipe()
	must.Succeed(t, err)
	stdout, err := r.cmd.StdoutPipe()
	must.Succeed(t, err)
	if change != nil {
		change(r.cmd)
	}
	must.Succeed(t, r.cmd.Start())
	go r.listen(stdout)
	watchdog := time.AfterFunc(testTimeout, func() {
		t.Errorf("not done after %v; killing the server", testTimeout)
		r.kill()
	})
	t.Cleanup(func() {
		watchdog.Stop()
		r.stop()
	})
	return r, r.reply()
}

// listen forwards replies and waits for the process.
func (r *remote) listen(stdout io.Reader) {
	lines := json.NewDecoder(stdout)
	for {
		answer := &reply{}
		if lines.Decode(answer) != nil {
			break
		}
		r.replies <- answer
	}
	r.cmd.Wait() // how it ended shows in the replies and the log
	close(r.exited)
}

func (r *remote) reply() error {
	_, err := r.await()
	return err
}

func (r *remote) await() (*reply, error) {
	select {
	case answer := <-r.replies:
		if answer.Err != "" {
			return answer, errors.New(answer.Err)
		}
		return answer, nil
	case <-r.exited:
		return &reply{}, errors.New("the server is gone")
	case <-time.After(replyTimeout):
		return &reply{}, errors.New("the server does not answer")
	}
}

// tell sends a command to the server.
func (r *remote) tell(c command) (*reply, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := json.NewEncoder(r.stdin).Encode(c); err != nil {
		return &reply{}, err
	}
	return r.await()
}

func (r *remote) must(c command) *reply {
	r.t.Helper()
	answer, err := r.tell(c)
	must.Succeed(r.t, err)
	return answer
}

func (r *remote) stats() *reply {
	r.t.Helper()
	return r.must(command{Do: "stats"})
}

// kill kills the server.
func (r *remote) kill() {
	if err := r.cmd.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		r.t.Error("kill the server:", err)
	}
}

// stop makes the server unmount and exit. If it does not, stop kills it and detaches its mounts.
func (r *remote) stop() {
	r.stdin.Close() // its end of input is the order to leave
	late := time.After(replyTimeout)
	for done := false; !done; {
		select {
		case <-r.replies:
		case <-r.exited:
			done = true
		case <-late:
			r.t.Error("the server does not leave")
			r.kill()
		}
	}
	for _, dir := range r.opts.Dirs {
		for unix.Unmount(dir, unix.MNT_DETACH) == nil {
			if !r.t.Failed() {
				r.t.Logf("%s was still mounted", dir)
			}
		}
	}
	if r.t.Failed() {
		r.t.Logf("log of the server:\n%s", r.log)
	}
}

// dir returns the first mount point.
func (r *remote) dir() string { return r.opts.Dirs[0] }

// buffer is a bytes.Buffer that two goroutines may use.
type buffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

// want checks an errno; 0 means success.
func want(t *testing.T, what string, err error, errno syscall.Errno) {
	t.Helper()
	if errno == 0 && err != nil {
		t.Errorf("%s: %v", what, err)
	}
	if errno != 0 && !errors.Is(err, errno) {
		t.Errorf("%s: got %v, want %v", what, err, errno)
	}
}

// fdPath returns a path to an open file.
func fdPath(fd int) string { return fmt.Sprint("/proc/self/fd/", fd) }
