// Package buffers reuses the memory of messages and of file data.
package buffers

import (
	"math/bits"
	"sync"
)

// Shared is the pool of this process.
var Shared Pool

// Pool implements gRPC's mem.BufferPool. gRPC's own pool clears each buffer before its next use, up
// to 1 MiB for a message of 33 KiB. The zero value is ready to use.
type Pool struct {
	// byBits has a pool for each power of two. A buffer's capacity is a little more than that,
	// because the largest messages are a chunk of data of such a size, and some other fields.
	byBits [33]sync.Pool
}

const smallest = 11 // bits; gRPC does not return buffers up to 1 KiB

// headRoom lets a buffer return to the same pool although the first bytes were cut off, such as the
// fields before the data of a message.
const headRoom = 1 << 10

func capacity(bits int) int { return 1<<bits + 1<<bits/16 }

// Get returns a buffer of n bytes with any content.
func (p *Pool) Get(n int) *[]byte {
	size := max(bits.Len(uint(n)), smallest)
	for size > smallest && n <= capacity(size-1) {
		size--
	}
	if b, ok := p.byBits[size].Get().(*[]byte); ok {
		*b = (*b)[:n]
		return b
	}
	b := make([]byte, n, capacity(size)+headRoom)
	return &b
}

// Put takes a buffer that nobody uses any more. It need not come from Get.
func (p *Pool) Put(b *[]byte) {
	size := bits.Len(uint(cap(*b))) - 1
	if size >= smallest && cap(*b) < capacity(size) {
		size--
	}
	if size >= smallest {
		p.byBits[size].Put(b)
	}
}
