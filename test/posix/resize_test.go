package posix

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/fusefs"
	"dfs/test/must"
)

// A page fault reads what another mount has appended, but does not refresh the file size that the
// kernel has cached. A truncation to that old size then looks like no change to the kernel, so the
// mount must remove the appended bytes from the page cache.
func TestKernelCache_MappingShowsNothingBeyondATruncation(t *testing.T) {
	onBothKernels(t, func(t *testing.T, a, b string) {
		own, other := openFile(t, a+"/f", os.O_RDWR|os.O_CREATE), openFile(t, b+"/f", os.O_WRONLY)
		_, err := own.WriteString("own")
		must.Succeed(t, err)
		m := mapFile(t, own, 8, unix.PROT_READ)
		for range rounds(20) {
			_, err = other.WriteAt([]byte("other"), 3)
			must.Succeed(t, err)
			sink = m[0]
			if must.Succeed(t, own.Truncate(3)); string(m) != "own\x00\x00\x00\x00\x00" {
				t.Fatalf("after a truncation to 3 bytes, the mapping shows %q", m)
			}
		}
	})
}

// The mount drops the last page during the truncation. Here that page is dirty, and the kernel suspends
// write-back until the truncation returns. This must neither deadlock nor lose the changed byte.
func TestKernelCache_StoresBeforeATruncationAreKept(t *testing.T) {
	onBothKernels(t, func(t *testing.T, a, b string) {
		own, other := openFile(t, a+"/f", os.O_RDWR|os.O_CREATE), openFile(t, b+"/f", os.O_WRONLY)
		_, err := own.WriteString("own")
		must.Succeed(t, err)
		m := mapFile(t, own, 8, unix.PROT_READ|unix.PROT_WRITE)
		_, err = other.WriteAt([]byte("other"), 3)
		must.Succeed(t, err)
		m[0] = 'O'
		if must.Succeed(t, own.Truncate(3)); !bytes.Equal(m, []byte("Own\x00\x00\x00\x00\x00")) {
			t.Errorf("the mapping shows %q", m)
		}
		must.Succeed(t, own.Sync())
		wantContent(t, b+"/f", []byte("Own"))
	})
}

// AT_STATX_FORCE_SYNC makes the kernel ask the mount each time. Without it, a rare race inside the
// kernel returns the old size, which the mount cannot prevent (kernelcache/DESIGN.md, limit 10).
func TestStatDuringAnExtension_IsNotBehindARead(t *testing.T) {
	a, _ := two(t)
	must.Succeed(t, os.WriteFile(a+"/f", []byte("x"), 0o644))
	f := openFile(t, a+"/f", os.O_RDWR|os.O_APPEND) // its reads bypass the page cache
	cached := openFile(t, a+"/f", os.O_RDONLY)
	for name, extend := range map[string]func(size int64) error{
		"ftruncate": f.Truncate,
		"fallocate": func(size int64) error { return unix.Fallocate(int(f.Fd()), 0, 0, size) },
	} {
		for range rounds(1000) {
			old, err := cached.Seek(0, io.SeekEnd) // now the mount knows that the kernel's size is right
			must.Succeed(t, err)
			extended := make(chan error, 1)
			go func() { extended <- extend(old + 1) }()
			for over := false; !over; {
				over = len(extended) > 0
				if n, _ := f.ReadAt(make([]byte, 1), old); n == 1 {
					break
				}
			}
			var st unix.Statx_t
			err = unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_STATX_FORCE_SYNC, unix.STATX_BASIC_STATS, &st)
			if must.Succeed(t, errors.Join(err, <-extended)); int64(st.Size) != old+1 {
				t.Fatalf("%s: a read has seen the size %d, and then statx reports %d", name, old+1, st.Size)
			}
		}
	}
}

// While a truncation is in progress, stat(2) on Linux 7.3 returns the size that the kernel has cached,
// and ignores the size in the mount's reply.
func TestStatDuringATruncation_SeesTheWriteOfAnotherMount(t *testing.T) {
	r := start(t, 2, options{FlushNever: true})
	f, err := os.Create(r.opts.Dirs[0] + "/f")
	must.Succeed(t, err)
	defer f.Close()
	must.Succeed(t, os.WriteFile(r.opts.Dirs[1]+"/f", make([]byte, 48), 0o644))
	_, err = f.Write([]byte("x")) // the truncation must flush this
	must.Succeed(t, err)
	inFlight := func(op fusefs.Op) bool { return r.must(command{Do: "stats"}).Stats.Ops[op].InFlight > 0 }
	r.must(command{Do: "fault", Step: "commit"})
	truncated, sizes := make(chan error), make(chan int64, 1)
	go func() { truncated <- f.Truncate(40) }()
	must.Happen(t, waitMax, "the truncation waits", func() bool { return inFlight(fusefs.OpSetattr) })
	go func() {
		st := unix.Stat_t{Size: -1}
		_ = unix.Fstat(int(f.Fd()), &st) // after an error the size is wrong
		sizes <- st.Size
	}()
	must.Happen(t, waitMax, "fstat waits or has returned", func() bool { return len(sizes) > 0 || inFlight(fusefs.OpGetattr) })
	r.must(command{Do: "clear"})
	must.Succeed(t, <-truncated)
	if size := <-sizes; size != 48 && size != 40 {
		t.Errorf("the size is %d", size)
	}
}

// The kernel does not limit a direct read to its size of the file. So such a read can see the new bytes
// before the kernel has the reply to the call that adds them. ftruncate(2) is tested in package
// kernelcache: its reply has attributes, so here it would sometimes meet limit 10 of that package.
func TestCachedReadDuringAnExtension_IsNotBehindADirectRead(t *testing.T) {
	onBothKernels(t, func(t *testing.T, a, _ string) {
		must.Succeed(t, os.WriteFile(a+"/source", []byte("x"), 0o644))
		source := openFile(t, a+"/source", os.O_RDONLY)
		for name, extend := range map[string]func(fd int, end int64) error{
			"fallocate": func(fd int, end int64) error { return unix.Fallocate(fd, 0, end, 1) },
			"write": func(fd int, end int64) error {
				_, err := unix.Pwrite(fd, []byte("x"), end)
				return err
			},
			"copy": func(fd int, end int64) error {
				_, err := unix.CopyFileRange(int(source.Fd()), new(int64), fd, &end, 1, 0)
				return err
			},
		} {
			t.Run(name, func(t *testing.T) { readWhileExtending(t, a+"/"+name, extend) })
		}
	})
}

// readWhileExtending adds one byte after the other to a new file, and reads each in both ways.
func readWhileExtending(t *testing.T, path string, extend func(fd int, end int64) error) {
	writer := openFile(t, path, os.O_RDWR|os.O_CREATE)
	direct, cached := openFile(t, path, os.O_RDWR|os.O_APPEND), openFile(t, path, os.O_RDONLY)
	byteAt := func(f *os.File, off int64) string {
		p := make([]byte, 1)
		n, err := unix.Pread(int(f.Fd()), p, off)
		must.Succeed(t, err)
		return string(p[:n])
	}
	for end := range int64(rounds(1000)) {
		byteAt(cached, max(end-1, 0)) // now the kernel has valid attributes, and the last page
		extended, first := make(chan error, 1), ""
		go func() { extended <- extend(int(writer.Fd()), end) }()
		for over := false; !over && first == ""; {
			over = len(extended) > 0
			first = byteAt(direct, end)
		}
		second := byteAt(cached, end)
		if must.Succeed(t, <-extended); first == "" || second != first {
			t.Fatalf("at %d a direct read gets %q, and then a cached read gets %q", end, first, second)
		}
	}
}

// The mount learns of the truncation in the background, and the kernel does not. So the file grows for
// the mount, but shrinks for the kernel.
func TestSeekEnd_SeesATruncationAndASmallerExtension(t *testing.T) {
	a, b := two(t)
	must.Succeed(t, os.WriteFile(b+"/f", make([]byte, 100), 0o644))
	f := openFile(t, a+"/f", os.O_RDONLY)
	must.Succeed(t, os.Truncate(b+"/f", 10))
	time.Sleep(1500 * time.Millisecond) // a call that waited for the mount would tell the kernel, too
	must.Succeed(t, os.Truncate(b+"/f", 20))
	if end, err := f.Seek(0, io.SeekEnd); err != nil || end != 20 {
		t.Errorf("the file ends at %d, %v; want 20", end, err)
	}
}
