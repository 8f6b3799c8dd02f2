package torture

import (
	"encoding/binary"
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// openFile is a file that a worker has opened.
type openFile struct {
	fd       int
	append   int    // descriptor with O_APPEND
	readOnly int    // only this descriptor reads through the page cache
	mapping  []byte // shared, for reading; only of narrow and wide
	failures int    // operations in a row that have failed
}

// failuresMax is the number of failures after which a worker opens a file again. After its mount has
// lost a lock, every call on the old descriptors fails, and each would be in doubt for the checker.
const failuresMax = 2

func fileName(file int) string { return fmt.Sprint("f", file) }

func (w *worker) openContent(file int) (err error) {
	f := &openFile{}
	if f.fd, err = unix.Openat(w.top, fileName(file), unix.O_RDWR, 0); err != nil {
		return err
	}
	if f.append, err = unix.Openat(w.top, fileName(file), unix.O_RDWR|unix.O_APPEND, 0); err != nil {
		return errors.Join(err, unix.Close(f.fd))
	}
	if f.readOnly, err = unix.Openat(w.top, fileName(file), unix.O_RDONLY, 0); err != nil {
		return errors.Join(err, unix.Close(f.fd), unix.Close(f.append))
	}
	if file == narrow || file == wide {
		if f.mapping, err = unix.Mmap(f.fd, 0, slots*wideApart, unix.PROT_READ, unix.MAP_SHARED); err != nil {
			return errors.Join(err, f.close())
		}
	}
	w.files[file] = f
	return nil
}

func (w *worker) closeContent(file int) error {
	f := w.files[file]
	if f == nil {
		return nil
	}
	w.files[file] = nil
	return f.close()
}

func (f *openFile) sync() error {
	return errors.Join(unix.Fsync(f.fd), unix.Fsync(f.append))
}

func (f *openFile) close() (err error) {
	if f.mapping != nil {
		err = unix.Munmap(f.mapping)
	}
	return errors.Join(err, unix.Close(f.fd), unix.Close(f.append), unix.Close(f.readOnly))
}

func (w *worker) doContent(r *Record) error {
	if w.files[r.File] == nil {
		if err := w.openContent(r.File); err != nil {
			return err
		}
	}
	f := w.files[r.File]
	err := w.onFile(f, r)
	if err == nil {
		f.failures = 0
	} else if !errors.Is(err, syscall.EFAULT) {
		if f.failures++; f.failures == failuresMax {
			_ = w.closeContent(r.File) // it fails for the same reason
		}
	}
	return err
}

func (w *worker) onFile(f *openFile, r *Record) error {
	switch at := layouts[r.File].offset(r.Slot); r.Kind {
	case Write:
		return w.write(f.fd, r, at)
	case Append:
		return w.write(f.append, r, atTheEnd)
	case Truncate:
		if err := unix.Ftruncate(f.fd, at); err != nil {
			return err
		}
		return r.accept(f.fd)
	case Read:
		if r.Cached {
			return w.read(f.readOnly, r, r.Slot)
		}
		return w.read(f.fd, r, r.Slot)
	case ReadAll:
		return w.readAll(f.fd, r)
	case ReadMap:
		// A mount that was disconnected for longer than its session keeps mapped pages. This fstat
		// of a directory fails then, and does not ask for the file.
		if err := unix.Fstat(w.dirs[0], &unix.Stat_t{}); err != nil {
			return err
		}
		return f.readMap(r, at)
	case Size:
		var st unix.Stat_t
		err := unix.Fstat(f.fd, &st)
		r.Size = st.Size
		return err
	case Sync:
		return f.sync()
	case Reopen:
		return errors.Join(w.closeContent(r.File), w.openContent(r.File))
	}
	return fmt.Errorf("no operation on content: %s", r.Kind)
}

// atTheEnd is the offset of a write to a descriptor with O_APPEND.
const atTheEnd = -1

// write fills the slots of r with one system call.
func (w *worker) write(fd int, r *Record, at int64) (err error) {
	l := layouts[r.File]
	b := encode(w.buffer[:l.end(r.Slot+r.More)-l.offset(r.Slot)], r.Value)
	var n int
	if at == atTheEnd {
		n, err = unix.Write(fd, b)
	} else {
		n, err = unix.Pwrite(fd, b, at)
	}
	switch {
	case err != nil:
		return err
	case n == requestMax && n < len(b): // the kernel does not return the error of a later request
		return syscall.EIO
	case n != len(b):
		return fmt.Errorf("%d of %d bytes written", n, len(b))
	}
	return r.accept(fd)
}

// accept records that a change has succeeded, and syncs it if the operation says so.
func (r *Record) accept(fd int) error {
	r.Accepted = true
	if r.Op.Sync {
		return unix.Fsync(fd)
	}
	return nil
}

// read reads one slot.
func (w *worker) read(fd int, r *Record, slot int) error {
	l := layouts[r.File]
	n, err := unix.Pread(fd, w.buffer[:l.end(slot)-l.offset(slot)], l.offset(slot))
	if err != nil || n == 0 {
		return err
	}
	value, err := l.decode(w.buffer[:n], slot)
	r.Values = []uint32{value}
	return err
}

// readAll reads the whole file with one system call. If that ends with a full request, the next
// request may have failed, and only another call can tell.
func (w *worker) readAll(fd int, r *Record) (err error) {
	l := layouts[r.File]
	b := w.buffer[:min(l.offset(slotsRead-1), int64(len(w.buffer)))]
	for {
		n, err := unix.Pread(fd, b[r.Size:], r.Size)
		if err != nil {
			return err
		}
		if r.Size += int64(n); n == 0 || n%requestMax != 0 {
			break
		}
	}
	r.Values, err = l.decodeAll(b[:r.Size])
	return err
}

// readMap reads through the mapping. It returns EFAULT if the page is beyond the end of the file.
func (f *openFile) readMap(r *Record, at int64) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if recover() != nil {
			err = syscall.EFAULT
		}
	}()
	b := make([]byte, 8)
	binary.LittleEndian.PutUint64(b, atomic.LoadUint64((*uint64)(unsafe.Pointer(&f.mapping[at]))))
	value, err := layouts[r.File].decode(b, r.Slot)
	r.Values = []uint32{value}
	return err
}
