package consensus

import (
	"errors"
	"net"
	"sync"
	"time"
)

// slowLinkRate is the speed for which a pacedConn allows, in bytes a second. hashicorp/raft assumes a
// fifth of it for snapshots.
const slowLinkRate = 256 << 10

// pacedConn is a dialled connection whose deadlines grow with the bytes that are written to it.
//
// hashicorp/raft gives each message TransportTimeout, whatever its size. On a slow link a large
// message would never arrive, and Raft would send the same one again and again. A deadline is not
// moved beyond messageTimeout from now, because the receiver gives up by then.
type pacedConn struct {
	net.Conn

	mu          sync.Mutex
	sent        time.Time // when a slow link would have delivered all bytes that were written
	read, write time.Time // the deadlines; zero: none
}

// SetDeadline begins a message on a connection on which all earlier ones have their replies.
func (c *pacedConn) SetDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent, c.read, c.write = time.Time{}, t, t
	return c.Conn.SetDeadline(t)
}

// SetReadDeadline begins the wait for a reply in a pipeline. Its request may still be on the way.
func (c *pacedConn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read = postpone(t, time.Until(c.sent))
	return c.Conn.SetReadDeadline(c.read)
}

// SetWriteDeadline begins a message in a pipeline, which may have to wait for earlier ones.
func (c *pacedConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.write = postpone(t, time.Until(c.sent))
	return c.Conn.SetWriteDeadline(c.write)
}

func (c *pacedConn) Write(p []byte) (int, error) {
	if err := c.allow(time.Duration(len(p)) * time.Second / slowLinkRate); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

func (c *pacedConn) allow(more time.Duration) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); c.sent.Before(now) {
		c.sent = now
	}
	c.sent, c.read, c.write = postpone(c.sent, more), postpone(c.read, more), postpone(c.write, more)
	return errors.Join(c.Conn.SetReadDeadline(c.read), c.Conn.SetWriteDeadline(c.write))
}

// postpone moves a deadline by up to d, but not beyond messageTimeout from now.
func postpone(deadline time.Time, d time.Duration) time.Time {
	if deadline.IsZero() {
		return deadline
	}
	return deadline.Add(max(min(d, messageTimeout-time.Until(deadline)), 0))
}
