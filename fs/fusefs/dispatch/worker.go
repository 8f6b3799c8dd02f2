package dispatch

import (
	"fmt"
	"io"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const (
	// payloadMin is the least space for the data of a request or answer, bytes. Extended attributes
	// and listings may be larger than MaxWrite.
	payloadMin = 128 << 10
	// headersMax is more than a request or answer has besides its data, bytes.
	headersMax = 4 << 10
)

// worker has the buffers for one request at a time.
type worker struct {
	*Server
	in, out []byte
}

func newWorker(s *Server) *worker {
	size := max(s.options.MaxWrite, payloadMin) + headersMax
	return &worker{Server: s, in: make([]byte, size), out: make([]byte, size)}
}

// answerInit waits for the first request, and answers it.
func (w *worker) answerInit() error {
	n, err := readNow(w.fd, w.in)
	if err != nil {
		return err
	}
	answer := w.handle(w.in[:n])
	w.send(answer)
	if status := statusOf(answer); !status.Ok() {
		return unix.Errno(status)
	}
	return nil
}

// work serves requests as long as this worker has the turn. After an error it still has the turn.
func (w *worker) work() error {
	for {
		n, err := w.poller.read(w.fd, w.in)
		if err == unix.EAGAIN {
			w.turn.release(reading)
			return nil
		}
		if err == nil && n == 0 {
			err = io.EOF
		}
		if err != nil {
			return fmt.Errorf("read from the FUSE device: %w", err)
		}
		if !w.serve(w.in[:n]) {
			return nil
		}
	}
}

// serve answers a request, and reports whether this worker has the turn afterwards.
func (w *worker) serve(r request) bool {
	unique := r.header().Unique
	w.turn.begin(unique)
	if r.isLarge() {
		w.turn.release(unique)
	}
	answer := w.handle(r)
	w.turn.retake(unique) // before the answer, so that the program's next request wakes no standby
	if answer != nil {
		w.send(answer)
	}
	return w.turn.finish(unique)
}

// handle passes a request to the filesystem. It returns the answer, or nil if there is none to send.
func (w *worker) handle(r request) []byte {
	n, status := w.protocol.HandleRequest([][]byte{r}, [][]byte{w.out})
	switch {
	case !status.Ok(): // go-fuse has logged why
		return answerHeader(r.header().Unique, status, 0)
	case n == 0 || statusOf(w.out) == answered:
		return nil
	}
	return w.out[:n]
}

// directReads sends the answers to READ itself, from the memory in which the filesystem has the
// data. go-fuse would first copy the data into the worker's buffer.
type directReads struct {
	fuse.RawFileSystem
	server *Server
}

// answered is the status of a request that directReads has answered. No errno has this value.
const answered fuse.Status = 1 << 20

// Read implements fuse.RawFileSystem.
func (d directReads) Read(cancel <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	result, status := d.RawFileSystem.Read(cancel, in, buf)
	vector, ok := result.(interface {
		Slices() ([][]byte, fuse.Status)
	})
	if !ok || !status.Ok() || result.Size() < largeBytes {
		return result, status
	}
	defer result.Done()
	data, status := vector.Slices()
	if !status.Ok() {
		return nil, status
	}
	d.server.send(append([][]byte{answerHeader(in.Unique, fuse.OK, result.Size())}, data...)...)
	return nil, answered
}
