package dispatch

import (
	"context"
	"fmt"
	"sync"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

// queue reads the kernel's queue of requests, and knows what has been read from it.
type queue struct {
	fd      int
	records *ledger.Table[ledger.Request]
	buffers *ledger.Buffers

	reading sync.Mutex      // held from a read until its request is recorded; taken before mu
	newest  uint64          // the highest number of a request so far
	closed  bool            // fd must not be read any more
	next    *ledger.Request // for the next request; may be nil

	mu   sync.Mutex
	open map[uint64]openRequest // those without a reply yet, by their numbers
}

// openRequest is a RELEASE, or what can delay one: a READ, or a WRITE of a mapping's pages.
type openRequest struct {
	node    uint64
	opcode  uint32
	replied chan struct{} // closed after the reply; nil: nobody waits
}

// read reads a request into buf, and returns its length and its record. The error is EAGAIN if there is
// none, and ENODEV if the connection has ended or the queue is closed.
func (q *queue) read(buf *ledger.Buffer) (int, *ledger.Request, error) {
	q.reading.Lock()
	defer q.reading.Unlock()
	return q.readLocked(buf)
}

func (q *queue) readLocked(buf *ledger.Buffer) (int, *ledger.Request, error) {
	if q.closed {
		return 0, nil, unix.ENODEV
	}
	if q.next == nil {
		q.next = q.records.Reserve()
	}
	record := q.next
	buf.Request.Store(ledger.Reading)
	n, err := readNow(q.fd, record.Bytes[:], buf.Bytes[len(record.Bytes):])
	if err != nil {
		buf.Request.Store(0)
		return 0, nil, err
	}
	q.next = nil
	copy(buf.Bytes[:n], record.Bytes[:])
	h := request(buf.Bytes).header()
	buf.Request.Store(h.Unique)
	q.track(h)
	return n, record, nil
}

// track notes a request that has been read; reading is held.
func (q *queue) track(h *fuse.InHeader) {
	q.newest = max(q.newest, h.Unique)
	if isTracked(h.Opcode) && (h.Opcode != opWrite || isWriteBack(h)) {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.open[h.Unique] = openRequest{node: h.NodeId, opcode: h.Opcode}
	}
}

func isTracked(opcode uint32) bool {
	return opcode == opRead || opcode == opWrite || opcode == opRelease
}

// replied is called when the reply to a request has been sent.
func (q *queue) replied(opcode uint32, unique uint64) {
	if !isTracked(opcode) {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if waiting := q.open[unique].replied; waiting != nil {
		close(waiting)
	}
	delete(q.open, unique)
}

// await waits for the replies to the open requests that pass a test. The second argument of the
// test is the number of all open requests.
func (q *queue) await(ctx context.Context, test func(openRequest, int) bool) error {
	var replies []chan struct{}
	q.mu.Lock()
	for unique, r := range q.open {
		if !test(r, len(q.open)) {
			continue
		}
		if r.replied == nil {
			r.replied = make(chan struct{})
			q.open[unique] = r
		}
		replies = append(replies, r.replied)
	}
	q.mu.Unlock()
	for _, replied := range replies {
		select {
		case <-replied:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (q *queue) close() {
	q.reading.Lock()
	defer q.reading.Unlock()
	q.closed = true
}

// Drain reads all requests that wait in the kernel, and serves each in a goroutine of its own. It
// returns the highest number of a request so far, and waits for none. Any goroutine may call it.
func (s *Server) Drain() uint64 {
	q := &s.queue
	q.reading.Lock()
	defer q.reading.Unlock()
	// Nothing is served before the queue is empty. Otherwise programs could refill it for ever.
	for _, m := range s.readAll() {
		s.serveAside(m)
	}
	return q.newest
}

// readAll reads the device until it is empty; reading is held.
func (s *Server) readAll() (waiting []message) {
	for {
		m, err := s.read(s.queue.readLocked)
		if err != nil { // the worker handles other errors than an empty queue
			return waiting
		}
		waiting = append(waiting, m)
	}
}

// serveAside serves a request in a goroutine of its own, without the token.
func (s *Server) serveAside(m message) {
	unique := m.header().Unique
	s.token.bypass(unique)
	s.running.Go(func() {
		s.respond(m, func(uint64) {})
		s.token.endBypass(unique)
	})
}

// AwaitReleases waits for the replies to the RELEASEs of all files of an inode that programs have
// closed before. close(2) does not wait for that. The node id of a regular file is its inode
// number.
func (s *Server) AwaitReleases(ctx context.Context, ino fs.Ino) error {
	// The kernel sends a RELEASE only when its read-ahead of the file is served, and only while
	// fewer than MaxBackground such requests are open.
	s.Drain()
	delays := func(r openRequest, open int) bool { return r.node == uint64(ino) || open >= s.options.MaxBackground }
	if err := s.queue.await(ctx, delays); err != nil {
		return err
	}
	s.Drain()
	return s.queue.await(ctx, func(r openRequest, _ int) bool { return r.node == uint64(ino) && r.opcode == opRelease })
}

// writeBackRounds bounds AwaitWriteBack, because programs may go on storing. Each round takes up to
// MaxBackground requests.
const writeBackRounds = 1024

// AwaitWriteBack waits for the replies to the WRITEs of mapped pages that the kernel has queued.
// Before Linux 6.16, syncfs(2) does not wait for them. ErrBusy: the kernel keeps sending more.
func (s *Server) AwaitWriteBack(ctx context.Context) error {
	// A reply lets the kernel queue more, perhaps just after a Drain. So two rounds must be quiet.
	for round, quiet := 0, 0; quiet < 2; round++ {
		if round == writeBackRounds {
			return fmt.Errorf("the kernel keeps writing back mapped pages: %w", fs.ErrBusy)
		}
		s.Drain()
		quiet++
		err := s.queue.await(ctx, func(r openRequest, _ int) bool {
			if r.opcode == opWrite {
				quiet = 0
			}
			return r.opcode == opWrite
		})
		if err != nil {
			return err
		}
	}
	return nil
}
