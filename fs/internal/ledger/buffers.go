package ledger

import (
	"math"
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Buffers hold the part of a FUSE request that does not fit into a Request, so that the next
// process can serve it after a crash. All buffers of a mount have one size. The zero value is
// private.
type Buffers struct {
	file   *file          // nil: the buffers are private
	newest *atomic.Uint64 // as in a Table

	mu   sync.Mutex
	free []*Buffer
}

// Buffer has room for one request.
type Buffer struct {
	Bytes []byte
	// Request is the number of the request in Bytes, Reading, or 0. It follows the link of the
	// buffer's chunk.
	Request *atomic.Uint64

	chunk []byte
}

// Reading marks the buffer into which a process is about to read. It may have a request, but not
// yet its beginning.
const Reading = math.MaxUint64

// bufferOffset is where Bytes begins in its chunk.
const bufferOffset = 64

func chunkBytesFor(size int) int {
	return (bufferOffset + size + chunkBytes - 1) / chunkBytes * chunkBytes
}

func bufferIn(chunk []byte, size int) *Buffer {
	return &Buffer{Bytes: chunk[bufferOffset:][:size], Request: (*atomic.Uint64)(unsafe.Pointer(&chunk[8])), chunk: chunk}
}

// Get returns a buffer of the mount's size, bytes.
func (b *Buffers) Get(size int) *Buffer {
	b.mu.Lock()
	defer b.mu.Unlock()
	if last := len(b.free) - 1; last >= 0 {
		defer func() { b.free = b.free[:last] }()
		return b.free[last]
	}
	if b.file == nil {
		return bufferIn(make([]byte, bufferOffset+size), size)
	}
	return bufferIn(b.file.grow(b.newest, chunkBytesFor(size)), size)
}

// Put returns a buffer.
func (b *Buffers) Put(buf *Buffer) {
	buf.Request.Store(0)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.free = append(b.free, buf)
}

// Inherited returns the buffers of earlier processes. It is called once, before Get. The caller
// puts them back.
func (b *Buffers) Inherited(size int) (all []*Buffer, _ error) {
	if b.file == nil {
		return nil, nil
	}
	b.file.mu.Lock()
	defer b.file.mu.Unlock()
	chunks, err := b.file.chain(b.newest, chunkBytesFor(size))
	for _, chunk := range chunks {
		all = append(all, bufferIn(chunk, size))
	}
	return all, err
}

func (b *Buffers) shrink() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, buf := range b.free {
		release(buf.chunk)
	}
}

// release returns the memory of a shared chunk to the kernel, except for that with its link.
func release(chunk []byte) {
	_ = unix.Madvise(chunk[unix.Getpagesize():], unix.MADV_REMOVE) // an error only wastes memory
}
