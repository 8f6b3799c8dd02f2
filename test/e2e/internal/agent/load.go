package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// load is a workload on two mounts. One agent runs it for both, so that it knows what one mount has
// acknowledged when it reads through the other. Each worker continues until it is told to stop, or
// until it finds an error.
type load struct {
	stop    atomic.Bool
	workers []*worker
	all     sync.WaitGroup
}

// worker repeats the same operations. A gap is the time between two operations that need the
// leader.
type worker struct {
	mount int // 0 or 1
	name  string
	mu    sync.Mutex
	last  time.Time
	worst time.Duration
	count int
	err   error
}

// WorkerReport is what an agent reports about a worker since the last report.
type WorkerReport struct {
	Mount int
	Name  string
	Gap   time.Duration // the longest gap, including the current one
	Count int           // number of all operations
	Err   string
}

// done records that an operation has ended.
func (w *worker) done() {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.worst = max(w.worst, now.Sub(w.last))
	w.last = now
	w.count++
}

// startLoad starts the workload in the directories a and b, which are the same directory on two
// mounts.
func startLoad(a, b string) (*load, error) {
	l := &load{}
	for _, dir := range []string{"shared", "private0", "private1"} {
		if err := os.Mkdir(a+"/"+dir, 0o755); err != nil {
			return nil, err
		}
	}
	l.work(0, "private", func(w *worker) error { return private(w, a+"/private0", b+"/private0") })
	l.work(1, "private", func(w *worker) error { return private(w, b+"/private1", a+"/private1") })
	l.counter(0, a, b)
	l.counter(1, b, a)
	l.names(0, a, b)
	l.names(1, b, a)
	return l, nil
}

func (l *load) work(mount int, name string, step func(*worker) error) {
	w := &worker{mount: mount, name: name, last: time.Now()}
	l.workers = append(l.workers, w)
	l.all.Go(func() {
		for !l.stop.Load() {
			if err := step(w); err != nil {
				w.mu.Lock()
				w.err = err
				w.mu.Unlock()
				return
			}
		}
	})
}

// private writes and fsyncs files in a directory that nobody else uses. Now and then it reads them
// through the other mount.
func private(w *worker, mine, others string) error {
	i := w.count
	name, data := fmt.Sprintf("f%d", i%16), fmt.Appendf(nil, "%d %0*d", i, i%9000, i)
	if err := writeSynced(mine+"/tmp", data); err != nil {
		return err
	}
	w.done()
	if err := os.Rename(mine+"/tmp", mine+"/"+name); err != nil {
		return err
	}
	from := mine
	if i%16 == 0 {
		from = others
	}
	got, err := os.ReadFile(from + "/" + name)
	if err == nil && string(got) != string(data) {
		err = fmt.Errorf("%s: read %[3]d bytes that are not the %[2]d bytes that were synced", name, len(data), len(got))
	}
	return err
}

func writeSynced(path string, data []byte) (err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

// counter makes one mount increment a number in a file, and the other read it. The reader must
// never see less than was written before its read began.
func (l *load) counter(mount int, mine, others string) {
	name := fmt.Sprintf("/shared/counter%d", mount)
	var written, begun atomic.Int64
	ready := make(chan struct{})
	l.work(mount, "counter", func(w *worker) error {
		n := written.Load() + 1
		begun.Store(n)
		f, err := os.OpenFile(mine+name, os.O_CREATE|os.O_WRONLY, 0o644)
		if err != nil {
			return err
		}
		_, err = f.WriteAt(fmt.Appendf(nil, "%012d", n), 0)
		if n%4 == 0 && err == nil {
			err = f.Sync()
		}
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
		written.Store(n)
		if n == 1 {
			close(ready)
		}
		w.done()
		return nil
	})
	l.work(1-mount, "reader", func(w *worker) error {
		<-ready
		least := written.Load()
		data, err := os.ReadFile(others + name)
		if err != nil {
			return err
		}
		n, err := strconv.ParseInt(string(data), 10, 64)
		if most := begun.Load(); err == nil && (n < least || n > most) {
			err = fmt.Errorf("%s contains %d, want at least %d, written before the read, and at most %d, begun before its end", others+name, n, least, most)
		}
		w.done()
		return err
	})
}

// names makes one mount create and delete a name, and the other check it after each step.
func (l *load) names(mount int, mine, others string) {
	name := fmt.Sprintf("/shared/name%d", mount)
	l.work(mount, "names", func(w *worker) error {
		if err := os.WriteFile(mine+name, nil, 0o644); err != nil {
			return err
		}
		w.done()
		if err := unix.Access(others+name, unix.F_OK); err != nil {
			return fmt.Errorf("%s was created, but the other mount returns: %w", others+name, err)
		}
		if err := os.Remove(mine + name); err != nil {
			return err
		}
		w.done()
		if err := unix.Access(others+name, unix.F_OK); !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("%s was deleted, but the other mount returns: %v", others+name, err)
		}
		return nil
	})
}

// tell returns what the workers have done since the last call.
func (l *load) tell() ([]byte, error) {
	var list []WorkerReport
	for _, w := range l.workers {
		w.mu.Lock()
		s := WorkerReport{Mount: w.mount, Name: w.name, Gap: max(w.worst, time.Since(w.last)), Count: w.count}
		if w.err != nil {
			s.Err, s.Gap = w.err.Error(), 0
		}
		w.worst = 0
		w.mu.Unlock()
		list = append(list, s)
	}
	return json.Marshal(list)
}

// end stops the workers and waits for them.
func (l *load) end() ([]byte, error) {
	l.stop.Store(true)
	l.all.Wait()
	return l.tell()
}
