package blobrpc

import (
	"bytes"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/mem"

	"dfs/blob/blobpb"
)

// stageMessage is a StageRequest whose data gRPC sends directly from the caller's slice, without a
// copy. Until gRPC has released the slice the caller must not change it; see waitReleased. Only the
// goroutine that makes the call uses a stageMessage.
type stageMessage struct {
	req  *blobpb.StageRequest // all fields but data
	data []byte
	// sent is called when gRPC has written some of data to the connection; see blob.WithProgress.
	sent   func(bytes int)
	pieces *pieces // nil: gRPC does not use data
}

const (
	// releaseTimeout limits the wait for gRPC to release the data of a failed call. gRPC does so as
	// soon as it closes the stream. The limit only makes sure that a bug there cannot block the
	// caller for ever.
	releaseTimeout = 5 * time.Second
	// pieceBytes is the size of the pieces in which gRPC gets the data. gRPC releases a piece when
	// it has written it to the connection, so the pieces show the progress. A connection buffers
	// only little unsent data (cluster sets TCP_NOTSENT_LOWAT).
	pieceBytes = 64 << 10
)

func (m *stageMessage) buffers() mem.BufferSlice {
	if mem.IsBelowBufferPoolingThreshold(len(m.data)) {
		// gRPC never releases buffers that are this small. A copy is cheap.
		return mem.BufferSlice{mem.SliceBuffer(bytes.Clone(m.data))}
	}
	m.pieces = &pieces{sent: m.sent, released: make(chan struct{})}
	// The last piece gets the remainder, too. A piece for the remainder alone could be too small to
	// be released.
	n := max(len(m.data)/pieceBytes, 1)
	m.pieces.inUse.Store(int32(n))
	list := make(mem.BufferSlice, n)
	for i := range list {
		from, to := i*pieceBytes, (i+1)*pieceBytes
		if i == n-1 {
			to = len(m.data)
		}
		piece := m.data[from:to:to]
		list[i] = mem.NewBuffer(&piece, m.pieces)
	}
	return list
}

// waitReleased waits until gRPC does not use the data any more: after a failed call it may still be
// sending it. It returns false if that takes longer than releaseTimeout.
func (m *stageMessage) waitReleased() bool {
	if m.pieces == nil {
		return true
	}
	select {
	case <-m.pieces.released:
		return true
	case <-time.After(releaseTimeout):
		return false
	}
}

// pieces counts the pieces of a message that gRPC still uses. It implements mem.BufferPool, because
// gRPC releases a buffer by returning it to its pool.
type pieces struct {
	sent     func(bytes int)
	inUse    atomic.Int32
	released chan struct{} // closed when gRPC has released all pieces
}

// Get implements mem.BufferPool. gRPC does not call it.
func (p *pieces) Get(n int) *[]byte {
	b := make([]byte, n)
	return &b
}

// Put implements mem.BufferPool: gRPC has released a piece.
func (p *pieces) Put(piece *[]byte) {
	if p.sent != nil {
		p.sent(len(*piece))
	}
	if p.inUse.Add(-1) == 0 {
		close(p.released)
	}
}
