package s3server

import (
	"crypto/tls"
	"net"
	"slices"
	"time"
)

// A client is disconnected if it sends nothing, or receives less than writeMax bytes, for idleMax. It
// would otherwise keep one of the connectionsMax, an open file, and the space of its upload.
const (
	idleMax  = time.Minute
	writeMax = 64 << 10
)

// idleListener accepts idleConns.
type idleListener struct {
	net.Listener
	idle time.Duration
	tls  *tls.Config // nil: plaintext
}

func (l idleListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c = idleConn{c, l.idle}
	if l.tls != nil {
		c = tls.Server(c, l.tls)
	}
	return c, nil
}

// idleConn closes itself if a read or write waits too long. It leaves the deadlines to the library,
// which sets and clears them.
type idleConn struct {
	net.Conn
	idle time.Duration
}

func (c idleConn) Read(p []byte) (int, error) { return c.timed(c.Conn.Read, p) }

func (c idleConn) Write(p []byte) (written int, _ error) {
	for chunk := range slices.Chunk(p, writeMax) {
		n, err := c.timed(c.Conn.Write, chunk)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

func (c idleConn) timed(transfer func([]byte) (int, error), p []byte) (int, error) {
	timer := time.AfterFunc(c.idle, func() { _ = c.Close() }) // the transfer then fails
	defer timer.Stop()
	return transfer(p)
}
