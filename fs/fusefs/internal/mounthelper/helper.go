package mounthelper

import (
	"context"
	"encoding/gob"
	"errors"
	"io"
	"os/exec"
	"sync/atomic"
	"time"
)

const helperIdle = 10 * time.Second

// Helper makes system calls on the mount, in a helper process (Run). It starts the process
// when it is needed, and ends it when it has been idle for a while.
type Helper struct {
	command func() *exec.Cmd
	hello   Hello
	Pid     atomic.Uint32 // see Process.Pid; 0: none is running

	Lock    chan struct{} // a lock with timeout for the fields below
	process *Process      // nil: none is running
	used    time.Time     // when the process was last used
}

func New(command func() *exec.Cmd, hello Hello) *Helper {
	return &Helper{command: command, hello: hello, Lock: make(chan struct{}, 1)}
}

// Ask lets the process make a system call. refused is the error of that call. If the process does
// not reply in time, Ask abandons it: it may wait for a lock in the kernel, and cannot be killed
// until it has the lock. The caller holds Lock.
func (h *Helper) Ask(ctx context.Context, call *Call) (refused string, err error) {
	if h.process == nil {
		if h.process, err = Start(context.Background(), h.command(), h.hello); err != nil {
			return "", err
		}
		h.Pid.Store(h.process.Pid())
		time.AfterFunc(helperIdle, h.endIfIdle)
	}
	h.used = time.Now()
	type outcome struct {
		refused string
		err     error
	}
	reply, p := make(chan outcome, 1), h.process
	go func() {
		refused, err := p.Ask(call)
		reply <- outcome{refused, err}
	}()
	select {
	case r := <-reply:
		if r.err != nil && !errors.Is(r.err, ErrNoPath) {
			h.drop()
		}
		return r.refused, r.err
	case <-ctx.Done():
		h.Pid.Store(0)
		h.process = nil
		go p.End() // succeeds at the latest when the mount has ended
		return "", ctx.Err()
	}
}

// drop ends the process, which must be idle. The caller holds Lock.
func (h *Helper) drop() {
	if h.process != nil {
		h.Pid.Store(0)
		h.process.End()
		h.process = nil
	}
}

// endIfIdle ends the process when it has been idle for helperIdle.
func (h *Helper) endIfIdle() {
	h.Lock <- struct{}{}
	defer func() { <-h.Lock }()
	switch idle := time.Since(h.used); {
	case h.process == nil:
	case idle < helperIdle:
		time.AfterFunc(helperIdle-idle, h.endIfIdle)
	default:
		h.drop()
	}
}

// Close ends the process after the mount has ended.
func (h *Helper) Close() {
	h.Lock <- struct{}{}
	defer func() { <-h.Lock }()
	h.drop()
}

// Process is a running helper process; see Run.
type Process struct {
	cmd    *exec.Cmd
	in     io.WriteCloser
	to     *gob.Encoder
	from   *gob.Decoder
	stop   func() bool
	thread uint32
}

// Start starts a helper that is killed when ctx ends.
func Start(ctx context.Context, cmd *exec.Cmd, hello Hello) (*Process, error) {
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{cmd: cmd, in: in, to: gob.NewEncoder(in), from: gob.NewDecoder(out)}
	p.stop = context.AfterFunc(ctx, p.kill)
	r, err := exchange(p, hello)
	if err != nil {
		p.End()
		return nil, err
	}
	p.thread = r.Thread
	return p, nil
}

// Pid returns the id of the thread that makes the helper's system calls. The kernel puts this id into
// the pid field of their FUSE requests.
func (p *Process) Pid() uint32 { return p.thread }

func (p *Process) kill() { _ = p.cmd.Process.Kill() } // it may have ended already

// Ask sends a call to the helper. refused is the error of the system call, unless that is
// ErrNoPath.
func (p *Process) Ask(c *Call) (refused string, err error) {
	r, err := exchange(p, c)
	if r.NoPath {
		return "", ErrNoPath
	}
	return r.Err, err
}

func exchange[T Hello | *Call](p *Process, what T) (r result, err error) {
	late := time.AfterFunc(Timeout, p.kill)
	defer late.Stop()
	if err := p.to.Encode(what); err != nil {
		return r, err
	}
	err = p.from.Decode(&r)
	return r, err
}

// End kills the process and waits for it.
func (p *Process) End() {
	p.stop()
	p.kill()
	_ = p.in.Close() // the process has ended
	_ = p.cmd.Wait() // killed
}
