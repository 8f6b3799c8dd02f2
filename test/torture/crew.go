package torture

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"time"
)

// taskTimeout is how long workers may take for one task. As long as the filesystem works as
// promised, no call hangs for that long.
const taskTimeout = 2 * time.Minute

// ErrHang says that a worker process has not finished its operations within taskTimeout. The history
// then lacks these operations, so the consistency check may report violations that are none.
var ErrHang = fmt.Errorf("no answer within %s", taskTimeout)

// Crew is a group of worker processes. Each runs this program with WorkerEnv set. Only one
// goroutine may use a Crew.
type Crew struct {
	workers [Workers]*workerProcess
}

type workerProcess struct {
	cmd     *exec.Cmd
	in      io.WriteCloser
	reports chan *report
	ended   error         // result of the process; valid when reports is closed
	idle    chan struct{} // closed when the last task has been finished
	hangs   bool          // it gets no more tasks
}

// NewCrew starts the workers on the mounts. The main function of this program must call
// WorkerMain if WorkerEnv is set.
func NewCrew(mounts [Mounts]string) (*Crew, error) {
	c := &Crew{}
	for w := range Workers {
		m, err := startWorker(workerConfig{Dir: mounts[w%Mounts], Worker: w})
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		c.workers[w] = m
	}
	return c, nil
}

// startWorker starts one worker process.
func startWorker(cfg workerConfig) (*workerProcess, error) {
	env, err := json.Marshal(cfg)
	if err != nil {
		return nil, err
	}
	m := &workerProcess{cmd: exec.Command("/proc/self/exe"), reports: make(chan *report), idle: make(chan struct{})}
	close(m.idle)
	m.cmd.Env = append(os.Environ(), WorkerEnv+"="+string(env))
	m.cmd.Stderr = os.Stderr
	if m.in, err = m.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := m.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := m.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start worker %d: %w", cfg.Worker, err)
	}
	go m.listen(out)
	return m, nil
}

// listen forwards the reports of the worker until the process ends.
func (m *workerProcess) listen(out io.Reader) {
	defer close(m.reports)
	for lines := json.NewDecoder(bufio.NewReader(out)); ; {
		r := &report{}
		if err := lines.Decode(r); err != nil {
			m.ended = errors.Join(m.cmd.Wait(), err)
			return
		}
		m.reports <- r
	}
}

// do gives the worker a task and waits for the report.
func (m *workerProcess) do(t task) (*report, error) {
	if m.hangs {
		return nil, ErrHang
	}
	if err := json.NewEncoder(m.in).Encode(t); err != nil {
		return nil, err
	}
	select {
	case r, ok := <-m.reports:
		switch {
		case !ok:
			return nil, fmt.Errorf("the worker process has ended: %w", m.ended)
		case r.Err != "":
			return r, errors.New(r.Err)
		}
		return r, nil
	case <-time.After(taskTimeout):
		m.hangs = true
		return nil, ErrHang
	}
}

// shift is one task for each of some workers.
type shift struct {
	reports [Workers]*report
	errs    [Workers]error
	over    sync.WaitGroup
}

// start gives the chosen workers a task each. A worker begins it after those that it got before.
func (c *Crew) start(chosen func(worker int) bool, taskFor func(worker int) task) *shift {
	s := &shift{}
	for w, m := range c.workers {
		if !chosen(w) {
			continue
		}
		earlier, idle := m.idle, make(chan struct{})
		m.idle = idle
		s.over.Go(func() {
			defer close(idle)
			<-earlier
			t := taskFor(w)
			if s.reports[w], s.errs[w] = m.do(t); s.errs[w] != nil {
				s.errs[w] = fmt.Errorf("worker %d: %s: %w", w, t.Do, s.errs[w])
			}
		})
	}
	return s
}

// wait waits until all workers have finished, and returns their records.
func (s *shift) wait() ([]Record, error) {
	s.over.Wait()
	var all []Record
	for _, r := range s.reports {
		if r != nil {
			all = append(all, r.Records...)
		}
	}
	return all, errors.Join(s.errs[:]...)
}

// Close ends the workers. A worker that hangs in a mount ends when the mount answers or is gone.
func (c *Crew) Close() error {
	var errs []error
	for w, m := range c.workers {
		if m == nil {
			continue
		}
		errs = append(errs, m.in.Close())
		select {
		case <-m.reports:
		case <-time.After(10 * time.Second):
			errs = append(errs, fmt.Errorf("worker %d hangs and was killed", w), m.cmd.Process.Kill())
		}
	}
	return errors.Join(errs...)
}
