package posix

import (
	"os"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/test/must"
)

// iocb is struct iocb of linux/aio_abi.h.
type iocb struct {
	_      uint64
	_, _   uint32
	opcode uint16
	_      int16
	fd     uint32
	buf, n uint64
	_      int64 // offset
	_      uint64
	_, _   uint32
}

// After an io_submit(2), unlike after a write(2), the kernel does not ask for the attributes again.
// So it must forget those that it gets while the data is being written.
func TestAsynchronousWrite_ChangesTheMtime(t *testing.T) {
	const pwrite = 1 // IOCB_CMD_PWRITE
	path := start(t, 1, options{}).dir() + "/f"
	must.Succeed(t, os.WriteFile(path, make([]byte, 4096), 0o644))
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	must.Succeed(t, err)
	defer f.Close()
	var queue uintptr
	if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, 1, uintptr(unsafe.Pointer(&queue)), 0); errno != 0 {
		t.Fatal("io_setup: ", errno)
	}
	defer unix.Syscall(unix.SYS_IO_DESTROY, queue, 0, 0)
	data := make([]byte, 512)
	mtime := func() int64 {
		st := lstat(t, path)
		return st.Mtim.Nano()
	}
	for n := range rounds(3000) {
		before := mtime()
		op := &iocb{opcode: pwrite, fd: uint32(f.Fd()), buf: uint64(uintptr(unsafe.Pointer(&data[0]))), n: uint64(len(data))}
		if _, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, queue, 1, uintptr(unsafe.Pointer(&op))); errno != 0 {
			t.Fatal("io_submit: ", errno)
		}
		if n%2 == 0 {
			mtime()
		} else {
			must.Succeed(t, os.Chmod(path, 0o600))
		}
		var event [32]byte
		errno := unix.EINTR
		for errno == unix.EINTR {
			_, _, errno = unix.Syscall6(unix.SYS_IO_GETEVENTS, queue, 1, 1, uintptr(unsafe.Pointer(&event)), 0, 0)
		}
		if errno != 0 {
			t.Fatal("io_getevents: ", errno)
		}
		if mtime() == before {
			t.Fatalf("write %d: stat shows the mtime from before", n)
		}
	}
}
