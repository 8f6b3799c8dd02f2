package supervisor

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/config"
	"dfs/cmd/internal/peercred"
)

// Everything in this file is a contract between versions: a supervisor runs the workers, and answers
// the clients, of all later versions. New fields and kinds may be added, because a receiver ignores
// those that it does not know. Nothing may be renamed, or change its type or meaning.

const (
	// protocol is the version of the messages. A receiver refuses any other.
	protocol = 1

	// WorkerFlag is the first argument of a worker.
	WorkerFlag = "--worker"
	// socketFD and programFD are the descriptors with which a worker starts: the socket to its
	// supervisor, and its executable.
	socketFD, programFD = 3, 4

	messageBytesMax = 128 << 10
	descriptorsMax  = 64
)

// controlPrefix returns how the name of the control socket of a mount begins.
func controlPrefix(device uint64) string {
	return fmt.Sprintf("@dfsmount/%d:%d/", unix.Major(device), unix.Minor(device))
}

type kind string

// The kinds of messages, with the fields that they use.
const (
	// From the supervisor to a worker:
	kindHello kind = "hello" // Settings, Previous, Upgrade, Crashes, LastCrash; the kept descriptors
	kindStart kind = "start" // the predecessor has left or died
	kindLeave kind = "leave" // Timeout
	kindStop  kind = "stop"  // unmount
	kindLog   kind = "log"   // the new standard error

	// From a worker to the supervisor:
	kindPrepared kind = "prepared"
	kindServing  kind = "serving" // Version, Device; the descriptors to keep
	kindRefused  kind = "refused" // Error; the worker does not leave
	kindLeft     kind = "left"
	kindEnding   kind = "ending" // the mount ends, so it needs no successor
	kindResult   kind = "result" // Error, Usage; the worker exits now

	// On the control socket, in this order:
	kindGreeting kind = "greeting" // KeyFD
	kindUpgrade  kind = "upgrade"  // Settings, Env, Timeout; the key and the executable
	kindUpgraded kind = "upgraded" // Error, Usage, or OldVersion, Version, Pause
)

// message is one packet. Its encoding is gob, because JSON would change paths that are not UTF-8.
type message struct {
	Protocol int
	Kind     kind

	Settings, Previous  Settings
	Env                 []string
	Upgrade             bool
	Crashes             int
	LastCrash           time.Time
	Timeout, Pause      time.Duration
	Version, OldVersion string
	Device              uint64
	KeyFD               int
	Error               string
	Usage               bool

	fds descriptors // sent beside the message
}

// Settings are the options of a mount by their names. Only workers understand them.
type Settings map[string]string

func withError(m message, err error) message {
	if err != nil {
		m.Error, m.Usage = err.Error(), errors.Is(err, config.ErrUsage)
	}
	return m
}

func (m *message) err() error {
	if m.Error == "" {
		return nil
	}
	return &remoteError{m.Error, m.Usage}
}

// remoteError is an error of another process. It leads to the same exit code here.
type remoteError struct {
	text  string
	usage bool
}

func (e *remoteError) Error() string        { return e.text }
func (e *remoteError) Is(target error) bool { return e.usage && target == config.ErrUsage }

// descriptors are plain numbers. An os.File would add /dev/fuse to Go's poller, which would wake
// this process for every request, and it can change flags that all processes share.
type descriptors []int

func (d descriptors) close() {
	for _, fd := range d {
		_ = unix.Close(fd) // nothing was written through it
	}
}

var errProtocol = errors.New("protocol error")

// conn is a socket of the type SOCK_SEQPACKET. Several goroutines may send, and one may receive.
type conn struct{ *net.UnixConn }

// newConn takes over a socket. The result is close-on-exec.
func newConn(fd int) (conn, error) {
	f := os.NewFile(uintptr(fd), "socket")
	defer f.Close() // FileConn makes a copy
	c, err := net.FileConn(f)
	if err != nil {
		return conn{}, err
	}
	u, ok := c.(*net.UnixConn)
	if !ok {
		return conn{}, errors.Join(fmt.Errorf("descriptor %d is not a Unix socket", fd), c.Close())
	}
	return conn{u}, nil
}

// send sends m. The caller keeps its descriptors.
func (c conn) send(m message) error {
	m.Protocol = protocol
	var packet bytes.Buffer
	if err := gob.NewEncoder(&packet).Encode(m); err != nil {
		return err
	}
	var rights []byte
	if len(m.fds) > 0 {
		rights = unix.UnixRights(m.fds...)
	}
	_, _, err := c.WriteMsgUnix(packet.Bytes(), rights, nil)
	return err
}

// receive returns the next message. The caller owns its descriptors, which are close-on-exec.
func (c conn) receive() (m message, err error) {
	packet, control := make([]byte, messageBytesMax), make([]byte, unix.CmsgSpace(4*descriptorsMax))
	n, controlBytes, flags, _, err := c.ReadMsgUnix(packet, control)
	if errors.Is(err, unix.ECONNRESET) { // the peer has ended with unread messages; its own still follow
		n, controlBytes, flags, _, err = c.ReadMsgUnix(packet, control)
	}
	if err != nil {
		return message{}, err
	}
	if n == 0 {
		return message{}, io.EOF
	}
	fds := parseRights(control[:controlBytes])
	err = gob.NewDecoder(bytes.NewReader(packet[:n])).Decode(&m)
	switch {
	case flags&(unix.MSG_TRUNC|unix.MSG_CTRUNC) != 0:
		err = fmt.Errorf("%w: a message is too long, or has too many descriptors", errProtocol)
	case err != nil:
		err = fmt.Errorf("%w: %w", errProtocol, err)
	case m.Protocol != protocol:
		err = fmt.Errorf("%w: the other process speaks version %d of the supervisor's protocol, and this one version %d; "+
			"unmount and mount again", errProtocol, m.Protocol, protocol)
	}
	if err != nil {
		fds.close()
		return message{}, err
	}
	m.fds = fds
	return m, nil
}

// expect returns the next message of one kind, and skips others.
func (c conn) expect(k kind) (message, error) {
	for {
		m, err := c.receive()
		if err != nil || m.Kind == k {
			return m, err
		}
		m.fds.close()
	}
}

func parseRights(control []byte) (fds descriptors) {
	messages, _ := unix.ParseSocketControlMessage(control) // the kernel's format is always valid
	for _, m := range messages {
		if rights, err := unix.ParseUnixRights(&m); err == nil {
			fds = append(fds, rights...)
		}
	}
	return fds
}

func (c conn) peer() (*unix.Ucred, error) { return peercred.Of(c.UnixConn) }
