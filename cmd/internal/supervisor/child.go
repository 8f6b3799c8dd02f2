package supervisor

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// event happens at most once. Its channel is closed then. Only one goroutine may call set.
type event chan struct{}

func (e event) set() {
	if !e.happened() {
		close(e)
	}
}

func (e event) happened() bool {
	select {
	case <-e:
		return true
	default:
		return false
	}
}

// child is the supervisor's view of a worker.
type child struct {
	*process
	conn conn

	prepared, serving, left, ending event
	gone                            event // it has ended, and all its messages have been read
	refused                         chan error

	// Valid after serving:
	version     string
	device      uint64
	servingFrom time.Time

	// Valid after gone:
	status syscall.WaitStatus
	result *message // nil: it has sent none
}

func newChild(c conn) *child {
	return &child{conn: c, prepared: make(event), serving: make(event), left: make(event), ending: make(event), gone: make(event),
		refused: make(chan error, 1)}
}

// launch is what a worker is started from.
type launch struct {
	program  int // descriptor of the executable
	settings Settings
}

// spawn starts a worker, and sends it hello with the kept descriptors.
func (s *supervisor) spawn(l launch, env []string, hello message) (*child, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("create the socket for a worker: %w", err)
	}
	defer unix.Close(pair[1]) // the worker has its own descriptor
	socket, err := newConn(pair[0])
	if err != nil {
		return nil, fmt.Errorf("create the socket for a worker: %w", err)
	}
	c := newChild(socket)
	hello.Kind, hello.Settings, hello.Crashes, hello.LastCrash = kindHello, l.settings, s.crashes, s.lastCrash
	if err = s.kept.sendTo(c.conn, hello); err == nil {
		c.process, err = s.reaper.start(l.program, pair[1], []string{s.Name, WorkerFlag, s.Dir}, overlay(s.Env, env))
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start a worker: %w", err), c.conn.Close())
	}
	go c.watch(&s.kept)
	return c, nil
}

// watch turns the messages and the end of the worker into events.
func (c *child) watch(kept *store) {
	var reader sync.WaitGroup
	reader.Go(func() { c.read(kept) })
	c.status = c.wait()
	_ = c.conn.CloseRead() // the reader gets the remaining messages, and then EOF even from a stuck worker
	reader.Wait()
	_ = c.conn.Close() // nobody receives any more
	c.gone.set()
}

func (c *child) read(kept *store) {
	for {
		m, err := c.conn.receive()
		if errors.Is(err, errProtocol) {
			c.result = &message{Error: err.Error()}
			c.kill()
		}
		if err != nil {
			return
		}
		switch m.Kind {
		case kindPrepared:
			c.prepared.set()
		case kindServing:
			if !c.serving.happened() {
				m.fds = kept.swap(m.fds)
				c.version, c.device, c.servingFrom = m.Version, m.Device, time.Now()
				c.serving.set()
			}
		case kindRefused:
			select {
			case c.refused <- cmp.Or(m.err(), errors.New("it gave no reason")):
			default: // nobody has waited for the last refusal
			}
		case kindLeft:
			c.left.set()
		case kindEnding:
			c.ending.set()
		case kindResult:
			c.result = &m
		}
		m.fds.close()
	}
}

// tell sends a message. That fails only if the worker has ended, which the event gone reports.
func (c *child) tell(m message) { _ = c.conn.send(m) }

// end kills the worker, and waits until it is gone.
func (c *child) end() {
	c.kill()
	<-c.gone
}

// err returns why the worker is gone. It is nil if the worker has reported success.
func (c *child) err() error {
	if c.result != nil {
		return c.result.err()
	}
	return fmt.Errorf("process %d %s", c.pid, describeExit(c.status))
}

// failure is err for a worker that should not have ended.
func (c *child) failure() error {
	return cmp.Or(c.err(), fmt.Errorf("process %d has ended", c.pid))
}

// takeOver lets a successor start, and waits until it serves. After an error it is gone.
func (c *child) takeOver(timeout time.Duration) error {
	c.tell(message{Kind: kindStart})
	select {
	case <-c.serving:
		return nil
	case <-c.gone:
		if c.serving.happened() {
			return nil
		}
		return c.failure()
	case <-time.After(timeout):
		c.end()
		return fmt.Errorf("process %d did not serve within %s", c.pid, timeout)
	}
}

// store holds the descriptors that the last worker has sent.
type store struct {
	mu  sync.Mutex
	fds descriptors
}

// swap stores fds, and returns the previous descriptors.
func (s *store) swap(fds descriptors) descriptors {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fds, fds = fds, s.fds
	return fds
}

func (s *store) sendTo(c conn, m message) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	m.fds = s.fds
	return c.send(m)
}
