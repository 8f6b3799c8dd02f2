package supervisor

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/config"
	"dfs/test/must"
)

// The tests run this program as a real supervisor with fake workers. The "mount" is a socket: a
// worker answers each line with a line about itself.

const (
	superviseFlag = "--supervise"
	mountFD       = 5 // of the supervisor, which leaves it to the first worker
	waitMax       = time.Minute
)

func TestMain(m *testing.M) {
	switch append(os.Args, "")[1] {
	case superviseFlag:
		os.Exit(runSupervisor())
	case WorkerFlag:
		runFakeWorker()
	default:
		os.Exit(m.Run())
	}
}

func runSupervisor() int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	settings := Settings{}
	for _, arg := range os.Args[3:] {
		name, value, _ := strings.Cut(arg, "=")
		settings[name] = value
	}
	err := Run(ctx, Config{
		Program: "/proc/self/exe", Name: "dfsmount", Dir: os.Args[2], Settings: settings, FirstEnv: []string{"ONCE=first"},
		Env: []string{"GORACE=atexit_sleep_ms=0"}, Logger: slog.Default(), delayMin: time.Microsecond,
		Mounted: func() error {
			descriptors{mountFD}.close()
			_, err := fmt.Println("mounted")
			return err
		},
	})
	if err == nil {
		return 0
	}
	fmt.Fprintln(os.Stderr, err)
	if errors.Is(err, config.ErrUsage) {
		return 2
	}
	return 1
}

func runFakeWorker() {
	ctx, stop := context.WithCancel(context.Background())
	w, err := Attach(stop)
	if err != nil {
		panic(err)
	}
	w.Exit(fakeWork(ctx, w))
}

// fakeWork acts at each step as the setting with the name of the step says.
func fakeWork(ctx context.Context, w *Worker) error {
	at := func(step string) error {
		switch w.Settings[step] {
		case "crash":
			os.Exit(3)
		case "hang":
			time.Sleep(time.Hour)
		case "fail":
			return fmt.Errorf("%w: bad %s", config.ErrUsage, step)
		case "unknown":
			return w.conn.Load().send(message{Kind: "of a later version"})
		case "version2":
			_, err := w.conn.Load().Write(encoded(message{Protocol: 2, Kind: kindPrepared}))
			time.Sleep(time.Hour)
			return err
		}
		return nil
	}
	files := w.Inherited
	if files == nil {
		if err := at("mount"); err != nil {
			return err
		}
		files = []*os.File{os.NewFile(mountFD, "mount")}
	} else {
		if err := at("prepare"); err != nil {
			return err
		}
		if err := errors.Join(w.Prepared(ctx), at("start")); err != nil {
			return err
		}
	}
	if err := w.Serving(cmp.Or(w.Settings["version"], "1"), os.Args[2], files); err != nil {
		return err
	}
	_ = at("serve") // only for crashes
	var answering sync.WaitGroup
	answering.Go(func() { answer(files[0], w) })
	for {
		select {
		case <-w.Leave():
			if err := at("leave"); err != nil {
				w.Refuse(err)
				continue
			}
			_ = files[0].SetReadDeadline(time.Now()) // needs a descriptor that is still non-blocking
			answering.Wait()
			w.Left()
			return nil
		case <-ctx.Done():
			w.Ending()
			return at("end")
		}
	}
}

func answer(mount *os.File, w *Worker) {
	for lines := bufio.NewScanner(mount); lines.Scan(); {
		comm, _ := os.ReadFile("/proc/self/comm")
		status, _ := unix.FcntlInt(mount.Fd(), unix.F_GETFL, 0)
		flags, _ := unix.FcntlInt(mount.Fd(), unix.F_GETFD, 0)
		fmt.Fprintf(mount, "pid=%d crashes=%d a=%s b=%s once=%s comm=%s nonblock=%t cloexec=%t\n", os.Getpid(), w.Crashes,
			w.Settings["a"], w.Settings["b"], os.Getenv("ONCE"), strings.TrimSpace(string(comm)), status&unix.O_NONBLOCK != 0,
			flags&unix.FD_CLOEXEC != 0)
	}
}

// fakeMount is a running supervisor.
type fakeMount struct {
	Mount
	t      *testing.T
	cmd    *exec.Cmd
	out    *bufio.Reader
	log    string
	socket *os.File
}

// startSupervisor starts a supervisor with settings of the form NAME=VALUE.
func startSupervisor(t *testing.T, settings ...string) *fakeMount {
	t.Helper()
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	must.Succeed(t, err)
	ours, theirs := os.NewFile(uintptr(pair[0]), "ours"), os.NewFile(uintptr(pair[1]), "theirs")
	defer theirs.Close()
	m := &fakeMount{t: t, socket: ours, log: filepath.Join(t.TempDir(), "log")}
	log, err := os.Create(m.log)
	must.Succeed(t, err)
	defer log.Close()
	m.Mount = Mount{Dir: "/proc", Owner: uint32(os.Geteuid())} // any other device than that of this program
	m.Device, _, err = deviceOf(unix.AT_FDCWD, m.Dir)
	must.Succeed(t, err)
	m.cmd = exec.Command("/proc/self/exe", append([]string{superviseFlag, m.Dir}, settings...)...)
	m.cmd.Stderr, m.cmd.ExtraFiles = log, []*os.File{mountFD - 3: theirs}
	m.cmd.Env = []string{"GORACE=atexit_sleep_ms=0"}
	out, err := m.cmd.StdoutPipe()
	must.Succeed(t, err)
	m.out = bufio.NewReader(out)
	m.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must.Succeed(t, m.cmd.Start())
	t.Cleanup(func() {
		if m.cmd.ProcessState == nil {
			_ = syscall.Kill(-m.cmd.Process.Pid, syscall.SIGKILL) // with its workers; they may have ended
		}
		_ = m.cmd.Wait()
		_ = ours.Close()
		if t.Failed() {
			t.Log(m.logged())
		}
	})
	return m
}

func mounted(t *testing.T, settings ...string) *fakeMount {
	t.Helper()
	m := startSupervisor(t, settings...)
	if line, err := m.out.ReadString('\n'); line != "mounted\n" {
		t.Fatalf("not mounted: %q, %v", line, err)
	}
	return m
}

func (m *fakeMount) logged() string {
	text, _ := os.ReadFile(m.log) // it exists
	return string(text)
}

// call is a system call on the mount. It returns what the worker says about itself.
func (m *fakeMount) call() (pid int, about string) {
	m.t.Helper()
	must.Succeed(m.t, m.socket.SetDeadline(time.Now().Add(waitMax)))
	_, err := m.socket.WriteString("call\n")
	must.Succeed(m.t, err)
	line, err := bufio.NewReader(m.socket).ReadString('\n')
	must.Succeed(m.t, err)
	first, about, _ := strings.Cut(strings.TrimSpace(line), " ")
	pid, err = strconv.Atoi(strings.TrimPrefix(first, "pid="))
	must.Succeed(m.t, err)
	return pid, about
}

// kill kills a worker, and waits until the supervisor has reaped it.
func (m *fakeMount) kill(pid int) {
	m.t.Helper()
	must.Succeed(m.t, syscall.Kill(pid, syscall.SIGKILL))
	for end := time.Now().Add(waitMax); syscall.Kill(pid, 0) == nil; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			m.t.Fatalf("process %d is still there", pid)
		}
	}
}

// awaitEnd waits until no process holds the mount any more, and returns the supervisor's exit code.
func (m *fakeMount) awaitEnd() int {
	m.t.Helper()
	must.Succeed(m.t, m.socket.SetDeadline(time.Now().Add(waitMax)))
	_, err := io.ReadAll(m.socket)
	must.Succeed(m.t, err)
	_ = m.cmd.Wait() // the exit code says all
	return m.cmd.ProcessState.ExitCode()
}

// connect connects to the control socket of this supervisor. All fake mounts have one device number.
func (m *fakeMount) connect() conn {
	m.t.Helper()
	c, _, err := dial(m.Device, func(peer *unix.Ucred) bool { return int(peer.Pid) == m.cmd.Process.Pid })
	must.Succeed(m.t, err)
	m.t.Cleanup(func() { _ = c.Close() })
	return c
}

func (m *fakeMount) upgrade(r Request) (message, error) {
	m.t.Helper()
	program, err := openProgram(cmp.Or(r.Program, "/proc/self/exe"))
	must.Succeed(m.t, err)
	defer unix.Close(program)
	reply, err := ask(m.connect(), int32(m.cmd.Process.Pid), program, r)
	return reply, cmp.Or(err, reply.err())
}
