package rpc

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"sync"

	"google.golang.org/grpc/mem"

	"dfs/fs"
)

// The framing of HTTP/2; see RFC 9113, sections 3.4, 4.1 and 6.1.
const (
	prefaceBytes     = 24
	frameHeaderBytes = 9
	frameBytesMax    = 16 << 10
	dataFrame        = 0
)

const (
	// frameOverhead is the memory that gRPC needs to keep a frame, besides its bytes.
	frameOverhead = 64
	// framesMemoryMax limits the frames of one message. Flow control may split some of them.
	framesMemoryMax = 2 * receiveMax
)

// frameConn is the connection of a gRPC server. It reads the headers of HTTP/2's frames, because gRPC
// does not tell how much it holds of an incomplete message.
//
// Read never returns bytes of two frames. So stream is that of the frame which gRPC is handling.
type frameConn struct {
	net.Conn
	// Only gRPC's reading goroutine uses these fields. It also calls admission.tap.
	reader *bufio.Reader
	left   int // bytes until the next frame
	stream streamID

	mu     sync.Mutex
	meters map[streamID]frameMeter
}

type streamID uint32

// frameMeter gets the memory of each frame before gRPC reads the frame. It must not block. An error
// ends the connection.
type frameMeter func(bytes int64) error

func newFrameConn(conn net.Conn) *frameConn {
	return &frameConn{Conn: conn, reader: bufio.NewReaderSize(conn, ioBuffer), left: prefaceBytes,
		meters: make(map[streamID]frameMeter)}
}

func (c *frameConn) Read(p []byte) (int, error) {
	if c.left == 0 {
		if err := c.beginFrame(); err != nil {
			return 0, err
		}
	}
	n, err := c.reader.Read(p[:min(len(p), c.left)])
	c.left -= n
	return n, err
}

func (c *frameConn) beginFrame() error {
	header, err := c.reader.Peek(frameHeaderBytes)
	if err != nil {
		return err
	}
	size, kind := int(binary.BigEndian.Uint32(header)>>8), header[3]
	c.left, c.stream = frameHeaderBytes+size, streamID(binary.BigEndian.Uint32(header[5:])&^(1<<31))
	if !mem.IsBelowBufferPoolingThreshold(size) {
		size = frameBytesMax // a buffer of gRPC's pool may be that large
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if meter := c.meters[c.stream]; meter != nil && kind == dataFrame {
		return meter(int64(size + frameOverhead))
	}
	return nil
}

type streamIDKey struct{}

// withStream returns the context for the call whose headers gRPC has just read.
func (c *frameConn) withStream(ctx context.Context) context.Context {
	return context.WithValue(ctx, streamIDKey{}, c.stream)
}

// watch passes the frames of a call to meter, until stop returns.
func (c *frameConn) watch(ctx context.Context, meter frameMeter) (stop func()) {
	id := ctx.Value(streamIDKey{}).(streamID)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.meters[id] = meter
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.meters, id)
	}
}

// limitFrames limits the memory for the frames of a call's next message, until stop is called. If the
// message was not admitted, its frames beyond requestWindow count as keepalives. The connection cannot
// wait for that budget: other calls share it, and incomplete messages would wait for each other.
func (in *admission) limitFrames(ctx context.Context, method string, from caller, admitted bool) (stop func()) {
	if from.frames == nil { // a direct call
		return func() {}
	}
	budgets := in.budgetsOf(from, keepalives)
	var all, held int64
	unwatch := from.frames.watch(ctx, func(bytes int64) (err error) {
		switch all += bytes; {
		case all > framesMemoryMax:
			err = fmt.Errorf("the message has too many frames: %w", fs.ErrTooLarge)
		case admitted || all <= requestWindow:
		case budgets.tryAcquire(bytes):
			held += bytes
		default:
			err = fmt.Errorf("the memory for incomplete keepalives is used up: %w", fs.ErrUnavailable)
		}
		if err != nil {
			in.warn(from, "connection closed", "method", method, "err", err)
		}
		return err
	})
	return func() {
		unwatch()
		budgets.release(held)
	}
}
