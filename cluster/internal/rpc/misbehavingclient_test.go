package rpc

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"dfs/cluster/internal/clustertest"
	"dfs/cluster/internal/endpoint"
	"dfs/test/must"
)

// badClient is a gRPC client with a valid certificate that tries to use up the server's memory. It
// obeys HTTP/2's flow control, because the server enforces that.
type badClient struct {
	t      *testing.T
	conn   net.Conn
	frames *http2.Framer
	closed chan struct{} // the server has closed the connection

	mu      sync.Mutex // guards the fields below, and writes to conn
	changed sync.Cond  // signals that a frame has arrived or the connection has ended
	ended   bool
	initial int64            // window of a new stream
	window  int64            // of the connection
	windows map[uint32]int64 // of each stream, minus initial
	next    uint32           // id of the next stream
	headers *hpack.Encoder
	// headerBlock receives the output of headers.
	headerBlock bytes.Buffer
	reset       int // streams that the server has reset
	answered    int // streams that the server has ended with a reply
}

func newBadClient(t *testing.T, d *Dialer, addr string) *badClient {
	t.Helper()
	conn, err := d.dial(clustertest.Context(t, 5*time.Second), ProtocolGRPC, addr)
	if err != nil {
		t.Fatal(err)
	}
	r := &badClient{t: t, conn: conn, frames: http2.NewFramer(conn, conn), closed: make(chan struct{}),
		initial: 65535, window: 65535, windows: make(map[uint32]int64), next: 1}
	r.changed.L = &r.mu
	r.headers = hpack.NewEncoder(&r.headerBlock)
	if _, err := io.WriteString(conn, http2.ClientPreface); err != nil {
		t.Fatal(err)
	}
	if err := r.frames.WriteSettings(); err != nil {
		t.Fatal(err)
	}
	go r.read()
	t.Cleanup(func() {
		endpoint.Drop(conn)
		<-r.closed
	})
	return r
}

// read handles the server's frames. It answers pings, so that the server does not take the client
// for dead.
func (r *badClient) read() {
	defer close(r.closed)
	defer func() {
		r.mu.Lock()
		r.ended = true
		r.changed.Broadcast()
		r.mu.Unlock()
	}()
	for {
		f, err := r.frames.ReadFrame()
		if err != nil {
			return
		}
		r.mu.Lock()
		switch f := f.(type) {
		case *http2.SettingsFrame:
			if v, ok := f.Value(http2.SettingInitialWindowSize); ok {
				r.initial = int64(v)
			}
			if !f.IsAck() {
				_ = r.frames.WriteSettingsAck() // after an error, the next read fails
			}
		case *http2.PingFrame:
			if !f.IsAck() {
				_ = r.frames.WritePing(true, f.Data) // as above
			}
		case *http2.WindowUpdateFrame:
			if f.StreamID == 0 {
				r.window += int64(f.Increment)
			} else {
				r.windows[f.StreamID] += int64(f.Increment)
			}
		case *http2.RSTStreamFrame:
			r.reset++
		case *http2.HeadersFrame:
			if f.StreamEnded() {
				r.answered++
			}
		}
		r.changed.Broadcast()
		r.mu.Unlock()
	}
}

// open begins a call and returns its stream's id, or 0 if the server has closed the connection.
func (r *badClient) open(method string) uint32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	id := r.next
	r.next += 2
	r.headerBlock.Reset()
	for _, f := range [][2]string{{":method", "POST"}, {":scheme", "http"}, {":path", method}, {":authority", "x"},
		{"content-type", "application/grpc"}, {"te", "trailers"}} {
		if err := r.headers.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]}); err != nil {
			r.t.Error(err)
		}
	}
	if r.frames.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: r.headerBlock.Bytes(),
		EndHeaders: true}) != nil {
		return 0
	}
	return id
}

// send sends data on a stream. It waits while flow control allows no more, and gives up when the
// connection ends.
func (r *badClient) send(id uint32, data []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(data) > 0 && !r.ended {
		n := min(int64(len(data)), 16<<10, r.window, r.initial+r.windows[id])
		if n <= 0 {
			r.changed.Wait()
			continue
		}
		r.window -= n
		r.windows[id] -= n
		if r.frames.WriteData(id, false, data[:n]) != nil {
			return
		}
		data = data[n:]
	}
}

// finish tells the server that the request is complete.
func (r *badClient) finish(id uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	_ = r.frames.WriteData(id, true, nil) // the test notices if the connection has ended
}

// await waits until ok returns true. ok may read the client's fields.
func (r *badClient) await(limit time.Duration, what string, ok func() bool) {
	r.t.Helper()
	must.Happen(r.t, limit, what, func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return ok()
	})
}

// awaitDisconnect waits until the server closes the connection.
func (r *badClient) awaitDisconnect(limit time.Duration) {
	r.t.Helper()
	select {
	case <-r.closed:
	case <-time.After(limit):
		r.t.Fatalf("the server has not closed the connection within %s", limit)
	}
}

// message returns a gRPC message with this length in its header, which may be wrong, and these
// bytes.
func message(length int, data []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(length)), data...)
}
