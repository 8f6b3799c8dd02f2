package vfs

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
)

// BenchmarkSequentialWrite measures this package alone: store and metadata are in memory.
func BenchmarkSequentialWrite(b *testing.B) {
	w := newWorld(b, memleader.Config{})
	m := w.mount(b, Config{FlushAge: time.Second})
	h := m.create("f")
	p := pattern(1, 1<<20)
	b.SetBytes(int64(len(p)))
	for i := 0; b.Loop(); i++ {
		h.mustWrite(b, p, uint64(i%1024)<<20)
	}
	h.mustFlush(b)
}

func BenchmarkSequentialRead(b *testing.B) {
	w := newWorld(b, memleader.Config{})
	m := w.mount(b, Config{})
	h := m.create("f")
	const size = 256
	for i := range size {
		h.mustWrite(b, pattern(i, 1<<20), uint64(i)<<20)
	}
	h.mustFlush(b)
	p := make([]byte, 1<<20)
	b.SetBytes(int64(len(p)))
	for i := 0; b.Loop(); i++ {
		if _, err := h.Read(ctxT(b), p, uint64(i%size)<<20); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkSmallFile(b *testing.B) {
	w := newWorld(b, memleader.Config{})
	m := w.mount(b, Config{})
	h := m.create("f")
	p := pattern(1, 2000)
	for b.Loop() {
		h.mustWrite(b, p, 0)
		h.mustFlush(b)
	}
}

// BenchmarkUnpack makes small files as tar does. The operations are served from memory; the flushes
// include the leader's work, which runs in the same process.
func BenchmarkUnpack(b *testing.B) {
	w := newWorld(b, memleader.Config{})
	m := w.mount(b, Config{})
	ctx, p := ctxT(b), pattern(1, 2000)
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		a, h, err := m.Create(ctx, Caller{}, fs.RootIno, fmt.Sprint(i), 0o600, syscall.O_WRONLY)
		check(err)
		_, err = h.Write(ctx, p, 0)
		check(err)
		_, err = m.Setattr(ctx, a.Ino, fs.Setattr{Set: fs.SetMode, Mode: 0o644})
		check(err)
		check(h.Flush(ctx))
		h.Release()
		_, err = m.Setattr(ctx, a.Ino, fs.Setattr{Set: fs.SetAtime | fs.SetMtime, Atime: 1, Mtime: 1})
		check(err)
		_, err = m.Getattr(ctx, a.Ino)
		check(err)
		if i%512 == 511 {
			check(m.Sync(ctx))
		}
	}
}
