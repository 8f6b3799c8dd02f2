package dispatch

import (
	"time"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/internal/ledger"
)

// errorPause is how long a worker waits after a read has failed although the connection exists.
const errorPause = time.Second

// serveInit waits for the first request, and replies to it.
func (s *Server) serveInit() error {
	in := make([]byte, s.readBytes())
	n, err := readNow(s.fd, in[:1], in[1:])
	if err != nil {
		return err
	}
	reply := s.initialize(in[:n])
	s.send(reply)
	if status := statusOf(reply); !status.Ok() {
		return unix.Errno(status)
	}
	return nil
}

// initialize passes INIT to go-fuse, and returns the reply.
func (s *Server) initialize(sent request) []byte {
	in, out := make(request, max(len(sent), int(unsafe.Sizeof(fuse.InitIn{})))), make([]byte, sent.replyBytes())
	copy(in, sent) // an older kernel's request is shorter, and so is the reply to it
	asked := (*fuse.InitIn)(unsafe.Pointer(&in[0]))
	s.offered = asked.Flags64()
	reply := s.handle(sent, out)
	accepted := (*fuse.InitOut)(unsafe.Pointer(&out[unsafe.Sizeof(fuse.OutHeader{})]))
	asked.Flags, asked.Flags2 = asked.Flags&accepted.Flags, asked.Flags2&accepted.Flags2
	s.agreed = in[:len(sent)]
	return reply
}

// readBytes returns the size of a buffer that takes any request.
func (s *Server) readBytes() int { return max(s.options.MaxWrite, xattrMax) + headersMax }

// work serves requests as long as this goroutine has the token.
func (s *Server) work() {
	poll := func(buf *ledger.Buffer) (int, *ledger.Request, error) { return s.poller.read(&s.queue, buf) }
	for {
		m, err := s.read(poll)
		switch err {
		case nil:
			if !s.serve(m) {
				return
			}
		case unix.EAGAIN:
			s.token.release(reading)
			return
		case unix.ENODEV, unix.ECONNABORTED:
			s.token.end() // no other worker reads from now on, so this happens once
			close(s.ended)
			return
		default: // requests in flight may depend on later ones, so reading must go on
			s.options.Logger.Printf("cannot read from the FUSE device, and will try again: %v", err)
			time.Sleep(errorPause)
		}
	}
}

// read returns the request that next reads. If it fits into its record, it does not keep the large
// buffer: thousands of such requests may wait, for example for a lock.
func (s *Server) read(next func(*ledger.Buffer) (int, *ledger.Request, error)) (message, error) {
	large := s.queue.buffers.Get(s.readBytes())
	n, record, err := next(large)
	if err == nil && n > len(record.Bytes) {
		return message{buf: new(large.Bytes[:n]), record: record, large: large}, nil
	}
	defer s.queue.buffers.Put(large)
	if err != nil {
		return message{}, err
	}
	return s.newMessage(large.Bytes[:n], record), nil
}

func (s *Server) newMessage(r request, record *ledger.Request) message {
	buf := s.buffers.Get(len(r))
	copy(*buf, r)
	return message{buf: buf, record: record}
}

// free is called after the reply to a request.
func (s *Server) free(m message) {
	if h := m.header(); s.Answered != nil && !isRepeatable(h) {
		s.Answered(h.Unique)
	}
	s.queue.records.Remove(m.record)
	if m.large != nil {
		s.queue.buffers.Put(m.large)
	} else {
		s.buffers.Put(m.buf)
	}
}

// serve handles a request and frees its buffer. It reports whether this worker still has the token.
func (s *Server) serve(m message) bool {
	r := request(*m.buf)
	unique := r.header().Unique
	s.token.begin(unique)
	if len(r)+r.replyBytes() >= largeBytes {
		s.token.release(unique)
	}
	// The worker takes the token back before the reply, so that the program's next request wakes no
	// standby.
	s.respond(m, s.token.retake)
	return s.token.finish(unique)
}

// respond serves a request and frees its buffer, unless the request has to wait for the end of a pause.
// It calls handled with the request's number before it sends the reply.
func (s *Server) respond(m message, handled func(unique uint64)) {
	r := request(*m.buf)
	opcode, unique := r.header().Opcode, r.header().Unique
	for s.gate.enter(m) {
		out := s.buffers.Get(r.replyBytes())
		reply := s.handle(r, *out)
		withdrawn := opcode == opSetlkw && s.gate.isWithdrawn(unique) && statusOf(reply) == fuse.EINTR
		if handled(unique); reply != nil && !withdrawn {
			s.send(reply)
		}
		s.buffers.Put(out)
		s.gate.leave(m)
		if !withdrawn {
			s.queue.replied(opcode, unique)
			s.free(m)
			return
		}
		s.isAwaited(unique) // a signal may have come, too
	}
}

// handle passes a request to the filesystem. It returns the reply, which may lie in out, or nil if
// there is none to send.
func (s *Server) handle(r request, out []byte) []byte {
	if h := r.header(); s.Barred != nil && s.Barred(h.Pid) {
		return replyHeader(h.Unique, fuse.EPERM, 0)
	}
	if h := r.header(); h.Opcode == opSyncfs && s.Syncfs != nil {
		return replyHeader(h.Unique, s.Syncfs(h), 0)
	}
	if h := r.header(); h.Opcode == opDestroy && s.Destroy != nil {
		s.Destroy(h)
	}
	n, status := s.protocol.HandleRequest([][]byte{r}, [][]byte{out})
	switch {
	case !status.Ok(): // go-fuse has logged why
		return replyHeader(r.header().Unique, status, 0)
	case n == 0 || statusOf(out) == replied:
		return nil
	}
	return out[:n]
}

// directReads sends large replies to READ itself, from the memory in which the filesystem has the
// data. go-fuse would first copy the data into the buffer for the reply.
type directReads struct {
	fuse.RawFileSystem
	server *Server
}

// directMin is the size of the smallest reply that directReads sends, bytes.
const directMin = 32 << 10

// replied is the status of a request that directReads has served. No errno has this value.
const replied fuse.Status = 1 << 20

func (d directReads) Read(cancel <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	result, status := d.RawFileSystem.Read(cancel, in, buf)
	vector, ok := result.(interface {
		Slices() ([][]byte, fuse.Status)
	})
	if !ok || !status.Ok() || result.Size() < directMin {
		return result, status
	}
	defer result.Done()
	data, status := vector.Slices()
	if !status.Ok() {
		return nil, status
	}
	d.server.send(append([][]byte{replyHeader(in.Unique, fuse.OK, result.Size())}, data...)...)
	return nil, replied
}
