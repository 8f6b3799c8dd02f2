package metarpc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

const (
	// streams to different nodes, so that nothing is lost when one of them dies
	watchStreams = 2
	// a node that is silent for so long is given up; it sends something every second
	watchSilence = 10 * time.Second
	watchPause   = time.Second // pause between two rounds of looking for another node
)

var _ fs.Watcher = (*Client)(nil)

// Watch implements fs.Watcher. It listens to two nodes, if there are two, and returns each change
// once. The stream ends with ErrUnavailable if no node has replied for OpTimeout.
func (c *Client) Watch(ctx context.Context, r fs.WatchRequest) (fs.ChangeStream, error) {
	if err := checkWatch(toWatchRequest(r)); err != nil {
		return nil, err
	}
	if status, err := c.Status(ctx); err == nil {
		if err := c.bindTo(status.Cluster); err != nil {
			return nil, err
		}
		var nodes []fs.NodeInfo
		for i := range status.Nodes {
			nodes = append(nodes, status.Nodes[i].NodeInfo)
		}
		c.peers.learn(nodes)
	}
	w := &watch{client: c}
	w.life, w.cancel = context.WithCancel(c.base)
	first, err := w.openFirst(ctx, r)
	if err != nil {
		return nil, errors.Join(err, w.Close())
	}
	w.streams[0] = first
	w.ino, w.merge.last = first.pending.Watched, cmp.Or(r.After, first.pending.From)
	return w, nil
}

// watch is an fs.ChangeStream that merges the streams of several nodes.
type watch struct {
	client *Client
	life   context.Context // of all goroutines and streams below
	cancel context.CancelFunc
	ino    fs.Ino

	streams      [watchStreams]*watchStream
	merge        merge
	search       *watchSearch // search for another node; nil if none is running
	exhausted    bool         // all nodes have been tried since the last stream ended
	disconnected time.Time    // since when there is no stream
	loops        sync.WaitGroup
}

// watchSearch is the state of a goroutine that looks for another node.
type watchSearch struct {
	used   []string // addresses that have a stream already
	found  chan *watchStream
	failed chan struct{} // receives a value after each round in which no node replied
	end    context.CancelFunc
}

// watchStream is the stream of one node.
type watchStream struct {
	addr     string
	messages chan fs.Changes // closed when the stream ends
	pending  *fs.Changes     // the next message, if it has arrived but has not been returned yet
	end      context.CancelFunc
}

// openFirst opens a stream to the first node that replies.
func (w *watch) openFirst(ctx context.Context, r fs.WatchRequest) (*watchStream, error) {
	var first *watchStream
	err := firstReply(w.client.peers.list(), func(addr string) (again bool, err error) {
		if first, err = w.open(ctx, addr, r); err == nil {
			return false, nil
		}
		again, err = retryable(err)
		return again && ctx.Err() == nil, err
	})
	return first, err
}

// open opens a stream to a node and waits for its first message. The stream lives as long as the
// watch; until it is open, ctx can cancel it.
func (w *watch) open(ctx context.Context, addr string, r fs.WatchRequest) (*watchStream, error) {
	conn, err := w.client.cfg.Dial(addr)
	if err != nil {
		return nil, err
	}
	life, cancel := context.WithCancel(w.life)
	stop := context.AfterFunc(ctx, cancel)
	timedOut := time.AfterFunc(2*w.client.cfg.AttemptTimeout, cancel)
	rpc, err := metapb.NewClusterClient(conn).Watch(life, toWatchRequest(r), callOptions()...)
	var first *metapb.Changes
	if err == nil {
		first, err = rpc.Recv()
	}
	if err == nil && !(stop() && timedOut.Stop()) {
		err = noReply(2 * w.client.cfg.AttemptTimeout)
	}
	if err != nil {
		timedOut.Stop()
		cancel()
		return nil, err
	}
	c := fromChanges(first)
	line := &watchStream{addr: addr, messages: make(chan fs.Changes), pending: &c, end: cancel}
	w.loops.Go(func() { line.listen(life, rpc) })
	return line, nil
}

// listen forwards the node's messages until the stream ends.
func (l *watchStream) listen(life context.Context, rpc grpc.ServerStreamingClient[metapb.Changes]) {
	defer close(l.messages)
	for {
		silence := time.AfterFunc(watchSilence, l.end)
		m, err := rpc.Recv()
		silence.Stop()
		if err != nil {
			l.end()
			return
		}
		select {
		case l.messages <- fromChanges(m):
		case <-life.Done():
			return
		}
	}
}

// Recv implements fs.ChangeStream.
func (w *watch) Recv(ctx context.Context) (fs.Changes, error) {
	for {
		if c, ok := w.merge.next(w.pending(), w.exhausted || w.full()); ok {
			return c, nil
		}
		if !w.full() && w.search == nil {
			w.startSearch()
		}
		if err := w.wait(ctx); err != nil {
			return fs.Changes{}, err
		}
	}
}

// pending returns the next message of each stream, nil if it has not arrived yet.
func (w *watch) pending() (list []**fs.Changes) {
	for _, l := range w.streams {
		if l != nil {
			list = append(list, &l.pending)
		}
	}
	return list
}

func (w *watch) full() bool { return !slices.Contains(w.streams[:], nil) }

// wait waits for a message, for the end of a stream, or for a result of the search.
func (w *watch) wait(ctx context.Context) error {
	var limit <-chan time.Time
	if w.streams == [watchStreams]*watchStream{} {
		limit = time.After(time.Until(w.disconnected.Add(w.client.cfg.OpTimeout)))
	}
	var found chan *watchStream
	var failed chan struct{}
	if w.search != nil {
		found, failed = w.search.found, w.search.failed
	}
	select {
	case c, ok := <-w.messages(0):
		w.received(0, c, ok)
	case c, ok := <-w.messages(1):
		w.received(1, c, ok)
	case line := <-found:
		w.search.end()
		w.search = nil
		w.streams[slices.Index(w.streams[:], nil)] = line
	case <-failed:
		w.exhausted = true
	case <-limit:
		return fmt.Errorf("watch: no node has answered for %v: %w", w.client.cfg.OpTimeout, fs.ErrUnavailable)
	case <-ctx.Done():
		return ctx.Err()
	case <-w.life.Done():
		return fmt.Errorf("watch: %w", fs.ErrClosed)
	}
	return nil
}

// messages returns the channel for a stream's next message. It is nil if the stream already has a
// pending one.
func (w *watch) messages(i int) <-chan fs.Changes {
	if l := w.streams[i]; l != nil && l.pending == nil {
		return l.messages
	}
	return nil
}

func (w *watch) received(i int, c fs.Changes, ok bool) {
	if ok {
		w.streams[i].pending = &c
		return
	}
	w.streams[i], w.exhausted, w.disconnected = nil, false, time.Now()
	if w.search != nil { // its list of used addresses is out of date
		w.search.end()
		w.search = nil
	}
}

// startSearch starts a goroutine that looks for another node. The new stream continues after the
// last returned change.
func (w *watch) startSearch() {
	ctx, cancel := context.WithCancel(w.life)
	w.search = &watchSearch{found: make(chan *watchStream), failed: make(chan struct{}), end: cancel}
	for _, l := range w.streams {
		if l != nil {
			w.search.used = append(w.search.used, l.addr)
		}
	}
	search, r := w.search, fs.WatchRequest{Ino: w.ino, After: w.merge.last}
	w.loops.Go(func() {
		for !w.round(ctx, search, r) {
			select {
			case search.failed <- struct{}{}:
			case <-ctx.Done():
				return
			}
			select {
			case <-time.After(watchPause):
			case <-ctx.Done():
				return
			}
		}
	})
}

// round tries all nodes that have no stream, and hands over the first that replies. It returns true
// if the search is over.
func (w *watch) round(ctx context.Context, search *watchSearch, r fs.WatchRequest) bool {
	for _, addr := range w.client.peers.list() {
		if slices.Contains(search.used, addr) {
			continue
		}
		line, err := w.open(ctx, addr, r)
		if err != nil {
			w.client.cfg.Logger.Debug("cannot watch the changes of a node; trying the next one", "addr", addr, "err", err)
			continue
		}
		select {
		case search.found <- line:
		case <-ctx.Done():
			line.end()
		}
		return true
	}
	return ctx.Err() != nil
}

// Close implements fs.ChangeStream.
func (w *watch) Close() error {
	w.cancel()
	w.loops.Wait()
	return nil
}
