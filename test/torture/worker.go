package torture

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/internal/job"
)

// WorkerEnv is an environment variable that makes the process a worker. It holds a workerConfig as
// JSON.
const WorkerEnv = "DFS_TORTURE_WORKER"

type workerConfig struct {
	Dir    string // directory of the mount
	Worker int
}

// task is one task for a worker. The worker reads tasks as JSON, one per line, and answers each
// with a report.
type task struct {
	Do    string // "make", "enter", "run", "reenter", "recover", "leave", "collect", "remove", "miss"
	Round string // directory of the round
	Ops   []Op
}

type report struct {
	Records []Record
	Copies  []Copy
	Err     string // why the task failed
}

// WorkerMain is the main function of a worker. It returns when the standard input ends.
func WorkerMain(env string) int {
	var cfg workerConfig
	if err := json.Unmarshal([]byte(env), &cfg); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	buffer, err := unix.Mmap(-1, 0, bufferSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	unix.Umask(0)
	w := &worker{workerConfig: cfg, buffer: buffer}
	in, out := json.NewDecoder(bufio.NewReader(os.Stdin)), json.NewEncoder(os.Stdout)
	for {
		var t task
		if err := in.Decode(&t); errors.Is(err, io.EOF) {
			return 0
		} else if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		r := &report{}
		if err := w.execute(&t, r); err != nil {
			r.Err = err.Error()
		}
		if err := out.Encode(r); err != nil {
			return 1 // the test has ended
		}
	}
}

// bufferSize is more than the size that any file can reach.
const bufferSize = 16 << 20

type worker struct {
	workerConfig
	// buffer begins at a page, so that a request of the kernel holds requestMax bytes of it.
	buffer  []byte
	top     int       // descriptor of the directory of the round
	dirs    [dirs]int // descriptors
	files   [files]*openFile
	held    []int // descriptors; see hold
	crashed bool  // the mount has died: the worker skips all operations until it enters again
}

func (w *worker) execute(t *task, r *report) (err error) {
	switch dir := w.Dir + "/" + t.Round; t.Do {
	case "make":
		return makeRound(dir)
	case "enter":
		return w.enter(dir)
	case "run":
		for i := 0; i < len(t.Ops) && !w.crashed; i++ {
			time.Sleep(t.Ops[i].Wait)
			r.Records = append(r.Records, w.record(t.Ops[i], w.carryOut))
		}
		return nil
	case "reenter":
		_ = w.leave() // the descriptors are of a session that has ended
		return w.enter(dir)
	case "recover":
		return w.recover(dir)
	case "leave":
		return w.leave()
	case "collect":
		r.Copies, err = w.collect(dir)
		return err
	case "remove":
		return w.remove(dir)
	case "miss":
		if _, err := os.Lstat(dir); !errors.Is(err, syscall.ENOENT) {
			return fmt.Errorf("lstat of the removed directory %s has returned %v", dir, err)
		}
		return nil
	}
	return fmt.Errorf("unknown task %q", t.Do)
}

// makeRound creates the files and directories of a round, and syncs them.
func makeRound(dir string) error {
	for _, d := range []struct {
		name string
		mode uint32
	}{{"", 0o755}, {"d0", 0o777}, {"d1", 0o777 | unix.S_ISVTX}, {forest, 0o755}, {offstage, 0o777}} {
		if err := unix.Mkdir(dir+"/"+d.name, d.mode); err != nil {
			return fmt.Errorf("mkdir %s/%s: %w", dir, d.name, err)
		}
	}
	names := []string{lockName}
	for f := range files {
		names = append(names, fileName(f))
	}
	for _, name := range names {
		if err := os.WriteFile(dir+"/"+name, nil, 0o644); err != nil {
			return err
		}
	}
	for _, name := range append(names, ".") {
		f, err := os.Open(dir + "/" + name)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// enter opens the files and directories of a round. Operations use names relative to the open
// directories. So each operation depends only on one or two names, and not on a path, which no
// filesystem resolves at one moment.
func (w *worker) enter(dir string) (err error) {
	w.crashed = false
	if w.top, err = unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY, 0); err != nil {
		return fmt.Errorf("open %s: %w", dir, err)
	}
	for d := range dirs {
		if w.dirs[d], err = unix.Openat(w.top, fmt.Sprint("d", d), unix.O_RDONLY|unix.O_DIRECTORY, 0); err != nil {
			return fmt.Errorf("open d%d: %w", d, err)
		}
	}
	for f := range files {
		if err := w.openContent(f); err != nil {
			return fmt.Errorf("open f%d: %w", f, err)
		}
	}
	return nil
}

// recover opens everything again after the crash of a worker process that had no redo log, and
// takes the errors that are reported once.
func (w *worker) recover(dir string) error {
	_ = w.leave() // descriptors of files with lost changes fail until they are closed
	if err := w.enter(dir); err != nil {
		return err
	}
	for _, f := range w.files {
		_ = f.sync() // may fail
	}
	for _, fd := range w.dirs {
		_ = unix.Fsync(fd) // may fail
	}
	return job.Begin()
}

// leave closes all files and directories. An error about lost data must be reported only once, so
// the second fsync of each file must succeed.
func (w *worker) leave() error {
	w.closeHeld()
	var errs []error
	for i, f := range w.files {
		if f == nil {
			continue
		}
		if err := f.sync(); err != nil { // the records are checked later
			errs = append(errs, job.Begin())
		}
		if err := f.sync(); err != nil {
			errs = append(errs, fmt.Errorf("second fsync of f%d: %w", i, err))
		}
		_ = w.closeContent(i) // ignored, too
	}
	for _, fd := range w.dirs {
		errs = append(errs, unix.Close(fd))
	}
	return errors.Join(append(errs, unix.Close(w.top))...)
}

func (w *worker) carryOut(r *Record) error {
	switch {
	case r.Kind == Count:
		return w.count(r)
	case r.onTree():
		return w.doTree(r)
	case r.onContent():
		return w.doContent(r)
	}
	return w.doNames(r)
}

// record executes op with do, and records its times and its result.
func (w *worker) record(op Op, do func(*Record) error) Record {
	r := Record{Op: op, Worker: w.Worker, Mount: w.Worker % Mounts}
	r.Call = now()
	err := do(&r)
	r.Return = now()
	if err != nil && !errors.As(err, &r.Errno) {
		r.Wrong = err.Error()
	}
	switch r.Errno {
	case syscall.EINTR: // no signal is sent to a worker
		r.Wrong = "interrupted"
	case syscall.ENOTCONN, syscall.ECONNABORTED:
		w.crashed = true
	case syscall.EIO:
		if err := job.Begin(); err != nil {
			r.Wrong = err.Error()
		}
	}
	return r
}

// now returns the time of the machine's monotonic clock, in nanoseconds. It is the same for all
// processes.
func now() int64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t); err != nil {
		panic(err)
	}
	return t.Nano()
}
