// Package dispatch reads requests from a FUSE device, and has go-fuse serve them.
//
// One worker goroutine has the token, the right to read from the device. It serves each request
// itself, so fast requests need no other thread. If a request is slow, a standby goroutine takes the
// token. See DESIGN.md.
//
// Caveat: the filesystem's Init method is not called, because there is no fuse.Server. The caller
// sends notifications to the kernel itself.
package dispatch

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/buffers"
	"dfs/fs/internal/ledger"
)

// Server serves one FUSE connection.
type Server struct {
	// Syncfs replies to SYNCFS, which go-fuse does not know. It may be set before Serve; nil: ENOSYS.
	Syncfs func(in *fuse.InHeader) fuse.Status
	// Destroy is called before the reply to DESTROY, for which umount(2) of a fuseblk mount waits. It
	// may be set before Serve, and may be nil.
	Destroy func(in *fuse.InHeader)
	// Barred reports whether the requests of a thread fail with EPERM. It may be set before Serve, and may
	// be nil.
	Barred func(thread uint32) bool
	// Answered is called after the reply to a request that may change something. It may be set
	// before Serve, and may be nil.
	Answered func(unique uint64)

	offered  uint64
	agreed   request // see Agreed
	fd       int
	options  *fuse.MountOptions
	protocol *fuse.ProtocolServer
	queue    queue
	gate     gate
	token    *token
	poller   poller // only the worker that has the token uses it
	buffers  buffers.Pool
	running  sync.WaitGroup
	ended    chan struct{} // closed when the kernel has ended the connection, or after Stop

	inherited []*ledger.Buffer // until Inherit

	spares    atomic.Int32 // goroutines in waitAsSpare
	wakeSpare chan struct{}
}

// New replies to the kernel's first request (INIT) on the device fd, which it makes non-blocking. The
// caller must call Serve, and keep fd open until that returns. options must have MaxWrite and Logger.
func New(fd int, fs fuse.RawFileSystem, options *fuse.MountOptions) (*Server, error) {
	return NewIn(ledger.Private(), fd, fs, options)
}

// NewIn is New for a server that keeps the requests without a reply in a ledger.
func NewIn(l *ledger.Ledger, fd int, fs fuse.RawFileSystem, options *fuse.MountOptions) (*Server, error) {
	s := newServer(l, fd, fs, options)
	if err := s.serveInit(); err != nil {
		return nil, fmt.Errorf("answer the kernel's INIT: %w", err)
	}
	return s, s.watch()
}

func newServer(l *ledger.Ledger, fd int, fs fuse.RawFileSystem, options *fuse.MountOptions) *Server {
	s := &Server{fd: fd, options: options,
		queue: queue{fd: fd, records: &l.Requests, buffers: &l.Buffers, open: map[uint64]openRequest{}},
		gate:  gate{waitingLocks: map[uint64]bool{}}, ended: make(chan struct{}), wakeSpare: make(chan struct{})}
	s.protocol = fuse.NewProtocolServer(directReads{fs, s}, options)
	return s
}

func (s *Server) watch() (err error) {
	if err := unix.SetNonblock(s.fd, true); err != nil {
		return fmt.Errorf("make the FUSE device non-blocking: %w", err)
	}
	if s.token, err = newToken(s.fd); err != nil {
		return fmt.Errorf("watch the FUSE device: %w", err)
	}
	return nil
}

// Offered returns the flags of the kernel's INIT request: what this kernel supports.
func (s *Server) Offered() uint64 { return s.offered }

// Serve serves requests until the filesystem is unmounted or the connection aborted, or until Stop.
// It returns when no request is in flight.
func (s *Server) Serve() {
	defer s.token.close()
	s.running.Go(s.standBy)
	<-s.ended
	s.queue.close()
	// go-fuse ignores an interrupt for a request that it has not begun yet. So they are repeated.
	for slow := s.token.slowRequests(); len(slow) > 0; slow = s.token.slowRequests() {
		for _, unique := range slow {
			s.interrupt(unique)
		}
		time.Sleep(interruptPeriod)
	}
	s.running.Wait()
}

const interruptPeriod = 10 * time.Millisecond

// MayWait says that the request with this number may take long, so that other requests do not wait
// for it. Any goroutine may call it, also repeatedly, and after the request was served.
func (s *Server) MayWait(unique uint64) { s.token.release(unique) }

// IsServing is true from before a request's handler begins until after its reply is written.
func (s *Server) IsServing(unique uint64) bool { return s.token.isInFlight(unique) }

// standBy waits for the token, starts the next standby, and works until it has lost the token. Then it
// may become a standby again.
func (s *Server) standBy() {
	for s.token.await() {
		select {
		case s.wakeSpare <- struct{}{}:
		default:
			s.running.Go(s.standBy)
		}
		s.work()
		if !s.waitAsSpare() {
			return
		}
	}
}

// sparesMax is how many former workers wait to be used again. Each request that waits for the cluster
// needs another goroutine, and a new one would first have to grow its stack several times.
const sparesMax = 64

// waitAsSpare reports whether the caller is to be the next standby.
func (s *Server) waitAsSpare() bool {
	defer s.spares.Add(-1)
	if s.spares.Add(1) > sparesMax {
		return false
	}
	select {
	case <-s.wakeSpare:
		return true
	case <-s.ended:
		return false
	}
}

func (s *Server) send(reply ...[]byte) {
	_, err := unix.Writev(s.fd, reply)
	for err == unix.EINTR {
		_, err = unix.Writev(s.fd, reply)
	}
	// ENOENT, ENODEV: the kernel does not wait for this reply any more.
	if err != nil && err != unix.ENOENT && err != unix.ENODEV {
		s.options.Logger.Printf("the kernel has refused an answer: %v", err)
	}
}
