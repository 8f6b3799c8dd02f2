package coherence

import (
	"encoding/binary"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/test/harness"
)

// counter is a number in a file that is open on a mount, and possibly mapped for reading.
type counter struct {
	t       *testing.T
	fd      int
	at      int64
	mapping []byte
}

func openCounter(t *testing.T, path string, at int64) *counter {
	t.Helper()
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CREAT|unix.O_CLOEXEC, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) }) // the mount cannot be unmounted while the file is open
	return &counter{t: t, fd: fd, at: at}
}

func (c *counter) mapped() *counter {
	c.t.Helper()
	m, err := unix.Mmap(c.fd, 0, 2*4096, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = unix.Munmap(m) }) // nor while it is mapped
	c.mapping = m
	return c
}

func (c *counter) set(n uint64) error {
	_, err := unix.Pwrite(c.fd, binary.NativeEndian.AppendUint64(nil, n), c.at)
	return err
}

// load reads the counter through the mapping, without a system call.
func (c *counter) load() uint64 {
	return atomic.LoadUint64((*uint64)(unsafe.Pointer(&c.mapping[c.at])))
}

// Reading a mapped page makes no system call. So before a write on another mount returns, the page
// must be invalidated. This must also work while both mounts write to the file all the time, so
// that neither keeps a lease for long. The same is true for writes on the mount itself.
func TestMapping_ShowsEveryWriteThatHasReturned(t *testing.T) {
	c := harness.StartCluster(t, 3)
	a, b := c.Mount(), c.Mount()
	t.Run("of another mount", func(t *testing.T) { showsAll(t, a.Path("f"), b.Path("f")) })
	t.Run("of its own mount", func(t *testing.T) { showsAll(t, a.Path("g"), a.Path("g")) })
}

// showsAll reads through a mapping on one mount while another one writes.
func showsAll(t *testing.T, writer, reader string) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	ours := openCounter(t, writer, 0)
	// The kernel does not map beyond the file size that it saw last.
	if err := unix.Ftruncate(ours.fd, 2*4096); err != nil {
		t.Fatal(err)
	}
	theirs, other := openCounter(t, reader, 0).mapped(), openCounter(t, reader, 4096)
	var written atomic.Uint64
	var over atomic.Bool
	failed := make(chan error, 2)
	count := func(c *counter, done func(uint64)) {
		var err error
		for n := uint64(1); err == nil && !over.Load(); n++ {
			if err = c.set(n); err == nil {
				done(n)
			}
		}
		failed <- err
	}
	go count(ours, written.Store)
	go count(other, func(uint64) {})
	stale, loads, changes, last := 0, 0, 0, uint64(0)
	const enough = 50 // values; a busy machine may need longer for them
	for began := time.Now(); time.Since(began) < 4*time.Second || changes < enough && time.Since(began) < time.Minute; loads++ {
		least := written.Load()
		switch got := theirs.load(); {
		case got < least:
			if stale++; stale < 4 {
				t.Errorf("the mapping contains %d after the write of %d has returned", got, least)
			}
		case got != last:
			last = got
			changes++
		}
	}
	over.Store(true)
	for range 2 {
		if err := <-failed; err != nil {
			t.Error(err)
		}
	}
	t.Logf("%d reads have seen %d of %d written values; %d reads were stale", loads, changes, written.Load(), stale)
	if changes < enough {
		t.Errorf("the mapping has shown only %d different values", changes)
	}
}
