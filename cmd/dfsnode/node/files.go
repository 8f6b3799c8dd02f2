package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/cmd/dfsmount/mount"
	"dfs/fs"
	"dfs/fs/vfs"
)

const (
	filesConnect  = 10 * time.Second // to find the leader and open the session
	filesOp       = 30 * time.Second // for one operation on the cluster
	filesCloseMax = 3 * time.Second  // to flush uploads when the node stops
)

// filesSession is the session of the HTTP front end with the cluster.
// The first request opens it, so that an unused front end is not listed as a mount.
type filesSession struct {
	n      *Node
	lock   chan struct{}                                // capacity 1; held while opening or closing
	open   func(context.Context) (*mount.Client, error) // openSession; nil while the node is starting
	client *mount.Client
	closed bool
}

// acquire takes the lock, or fails when ctx ends.
func (s *filesSession) acquire(ctx context.Context) error {
	select {
	case s.lock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", fs.ErrUnavailable, ctx.Err())
	}
}

// get returns the session's filesystem, and opens the session if needed. The timeout includes the
// wait for the lock. Otherwise requests that queue up while there is no cluster would each wait for
// all the attempts before them.
func (s *filesSession) get(ctx context.Context) (*vfs.FS, error) {
	ctx, cancel := context.WithTimeout(ctx, filesConnect)
	defer cancel()
	if err := s.acquire(ctx); err != nil {
		return nil, err
	}
	defer func() { <-s.lock }()
	switch {
	case s.closed:
		return nil, fs.ErrClosed
	case s.open == nil:
		return nil, errStarting
	case s.client != nil:
		return s.client.FS, nil
	}
	c, err := s.open(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", fs.ErrUnavailable, err)
	}
	s.client = c
	return c.FS, nil
}

// enable lets requests open the session from now on. Close ends the session before it stops the
// services that the session needs.
func (s *filesSession) enable(ctx context.Context) error {
	if err := s.acquire(ctx); err != nil {
		return err
	}
	s.open = s.openSession
	<-s.lock
	s.n.onClose("REST session", s.close)
	return nil
}

// openSession opens a session like a mount, but uses this node's connections and its own disk.
func (s *filesSession) openSession(ctx context.Context) (*mount.Client, error) {
	n := s.n
	return mount.Open(ctx, mount.Config{
		Hosts: n.transport.Addr(), Dir: fs.RestPath + string(n.dir.ID), WritePolicy: n.cfg.Placement,
		ReadPolicy: "p2c", Zone: n.cfg.Zone, DirtyMax: 64 << 20, FlushAge: time.Second, ConnectTimeout: filesConnect,
		OpTimeout: filesOp, Insecure: n.cfg.Insecure,
	}, mount.Deps{Version: n.deps.Version, Faults: n.deps.Faults, Logger: n.log, Dialer: n.transport.Dialer,
		OpenStore:    n.openPeer,
		WriteThrough: true}) // a write is durable before the client gets the reply
}

func (s *filesSession) close() error {
	ctx, cancel := context.WithTimeout(context.Background(), filesCloseMax)
	defer cancel()
	if err := s.acquire(ctx); err != nil {
		return err
	}
	defer func() { <-s.lock }()
	s.closed = true
	if s.client == nil {
		return nil
	}
	err := s.client.Close(ctx)
	if errors.Is(err, fs.ErrUnavailable) || errors.Is(err, fs.ErrFenced) {
		s.n.log.Warn("unfinished uploads are lost; they were never acknowledged", "err", err)
		return nil
	}
	return err
}
