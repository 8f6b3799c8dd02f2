package coherence

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/test/dice"
	"dfs/test/harness"
)

// cachedPages returns how many pages of an open file are in the kernel's cache.
func cachedPages(t *testing.T, f *os.File, size int) (n int) {
	t.Helper()
	m, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(m)
	pages := make([]byte, (size+4095)/4096)
	if _, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&m[0])), uintptr(size),
		uintptr(unsafe.Pointer(&pages[0]))); errno != 0 {
		t.Fatal(errno)
	}
	for _, p := range pages {
		n += int(p & 1)
	}
	return n
}

func TestRandomReads_BringTheFileIntoThePageCache(t *testing.T) {
	harness.Parallel(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root: only mounts of root read regions of files ahead")
	}
	c := harness.StartCluster(t, 1)
	a, b := c.Mount(), c.Mount()
	data := make([]byte, 9<<20+5000)
	for i := range data {
		data[i] = byte(dice.Rand().Uint32())
	}
	if err := os.WriteFile(filepath.Join(a.Dir, "f"), data, 0o644); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(filepath.Join(b.Dir, "f"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	check := func(off int) {
		t.Helper()
		p := make([]byte, 4096)
		if _, err := f.ReadAt(p, int64(off)); err != nil || !bytes.Equal(p, data[off:off+len(p)]) {
			t.Fatalf("wrong bytes at %d: %v", off, err)
		}
	}
	const all = 8 << 20 / 4096 // the last region is too small to be worth it
	for reads := 0; cachedPages(t, f, len(data)) < all; reads++ {
		if reads > all/2 { // as many pages have been read by themselves at most
			t.Fatalf("%d of %d pages are cached", cachedPages(t, f, len(data)), all)
		}
		if reads > all/4 {
			time.Sleep(10 * time.Millisecond) // the kernel reads in the background
		}
		check(dice.N(len(data)/4096) * 4096)
	}

	// What the other mount writes is visible at once, although this one has all pages.
	for range 20 {
		off := dice.N(len(data)/4096) * 4096
		data[off]++
		w, err := os.OpenFile(filepath.Join(a.Dir, "f"), os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.WriteAt(data[off:off+1], int64(off)); err != nil {
			t.Fatal(err)
		}
		check(off)
		for range 50 { // so that regions are read while the file changes
			check(dice.N(len(data)/4096) * 4096)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
