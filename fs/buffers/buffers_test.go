package buffers

import "testing"

func TestPool_ReturnsBuffersThatAreLargeEnough(t *testing.T) {
	var p Pool
	for _, n := range []int{0, 1, 1 << 10, 2 << 10, 2<<10 + 1, 64 << 10, 64<<10 + 300, 1 << 20, 1<<20 + 300,
		1<<21 - 1, 4<<20 + 64<<10} {
		b := p.Get(n)
		if len(*b) != n || cap(*b) > max(4<<10, 2*n) {
			t.Errorf("a buffer of %d bytes has %d, and a capacity of %d", n, len(*b), cap(*b))
		}
		p.Put(b)
	}
	for n := range 20_000 { // buffers from elsewhere
		foreign := make([]byte, n)
		p.Put(&foreign)
		if b := p.Get(n); len(*b) != n {
			t.Fatalf("a buffer of %d bytes has %d", n, len(*b))
		}
	}
}
