package supervisor

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"dfs/cmd/internal/peercred"

	"golang.org/x/sys/unix"
)

// control is the supervisor's end of the control socket. Its methods accept a nil receiver.
type control struct {
	listener *net.UnixListener
	key      int // descriptor of an empty memfd; see admit
	queue    chan *request
	cancel   context.CancelFunc
	running  sync.WaitGroup
}

// request is an upgrade that a client has asked for. Its receiver owns program, and must answer.
type request struct {
	message
	program int
	reply   chan message
}

func (r *request) answer(m message) { r.reply <- m }

const requestTimeout = time.Minute // for a client to send its request

// listen opens the control socket of the mount with a device number. The socket is abstract, so it
// leaves nothing behind, and the end of its name is random, so nobody can take the name first.
func listen(device uint64) (*control, error) {
	key, err := unix.MemfdCreate("dfsmount-key", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create the key of the control socket: %w", err)
	}
	listener, err := net.ListenUnix("unixpacket", &net.UnixAddr{Name: controlPrefix(device) + rand.Text()})
	if err != nil {
		return nil, errors.Join(err, unix.Close(key))
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &control{listener: listener, key: key, queue: make(chan *request), cancel: cancel}
	c.running.Go(func() { c.accept(ctx) })
	return c, nil
}

func (c *control) requests() <-chan *request {
	if c == nil {
		return nil
	}
	return c.queue
}

func (c *control) close() {
	if c == nil {
		return
	}
	c.cancel()
	_ = c.listener.Close() // it has no data
	c.running.Wait()
	descriptors{c.key}.close()
}

func (c *control) accept(ctx context.Context) {
	for socket := peercred.Accept(ctx, c.listener); socket != nil; socket = peercred.Accept(ctx, c.listener) {
		client := conn{socket}
		c.running.Go(func() {
			defer client.Close()
			defer context.AfterFunc(ctx, func() { _ = client.CloseRead() })()
			reply := c.serve(ctx, client)
			reply.Kind = kindUpgraded
			_ = client.send(reply) // fails if the client has given up
		})
	}
}

// serve reads the request of a client, and returns the reply.
func (c *control) serve(ctx context.Context, client conn) message {
	err := errors.Join(client.SetReadDeadline(time.Now().Add(requestTimeout)),
		client.send(message{Kind: kindGreeting, KeyFD: c.key}))
	if err != nil {
		return withError(message{}, err)
	}
	m, err := client.expect(kindUpgrade)
	if err == nil {
		err = c.admit(&m)
	}
	if err != nil {
		m.fds.close()
		return withError(message{}, err)
	}
	r := &request{message: m, program: m.fds[1], reply: make(chan message, 1)}
	append(descriptors{m.fds[0]}, m.fds[2:]...).close()
	select {
	case c.queue <- r:
		return <-r.reply
	case <-ctx.Done():
		descriptors{r.program}.close()
		return withError(message{}, errEnding)
	}
}

// admit checks a request. A request makes this process run any program, so the user id of the client
// is not enough: root in a container that shares only the network can connect, too. The client must
// have opened the key in /proc/PID/fd. The kernel allows that only to a process that sees this one,
// and has at least its privileges.
func (c *control) admit(m *message) error {
	if len(m.fds) < 2 || m.Timeout <= 0 {
		return fmt.Errorf("%w: a request needs the key, a program and a timeout", errProtocol)
	}
	var ours, theirs unix.Stat_t
	if err := errors.Join(unix.Fstat(c.key, &ours), unix.Fstat(m.fds[0], &theirs)); err != nil {
		return err
	}
	if ours.Dev != theirs.Dev || ours.Ino != theirs.Ino {
		return fmt.Errorf("the request has the wrong key: %w", os.ErrPermission)
	}
	return nil
}
