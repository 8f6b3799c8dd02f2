package agent

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/test/internal/job"
)

// world holds the files and mappings that an agent has opened.
type world struct {
	mu      sync.Mutex
	handles map[string]int
	maps    map[string][]byte
	load    *load
	locker  atomic.Int32 // the thread of the last call of lockByte
}

func (w *world) fd(r *Request) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	fd, ok := w.handles[r.Handle]
	if !ok {
		return -1
	}
	return fd
}

func (w *world) mapping(r *Request) []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.maps[r.Handle]
}

// calls returns the function for a call, or nil if there is none with that name.
func calls(name string) func(*world, *Request) ([]byte, error) {
	return map[string]func(*world, *Request) ([]byte, error){
		"open":      open,
		"close":     func(w *world, r *Request) ([]byte, error) { return nil, unix.Close(w.fd(r)) },
		"pread":     pread,
		"pwrite":    pwrite,
		"fsync":     func(w *world, r *Request) ([]byte, error) { return nil, unix.Fsync(w.fd(r)) },
		"seekend":   seekEnd,
		"stat":      stat,
		"fstat":     fstat,
		"read":      func(_ *world, r *Request) ([]byte, error) { return os.ReadFile(r.Path) },
		"write":     write,
		"list":      list,
		"mkdir":     func(_ *world, r *Request) ([]byte, error) { return nil, unix.Mkdir(r.Path, 0o755) },
		"unlink":    func(_ *world, r *Request) ([]byte, error) { return nil, unix.Unlink(r.Path) },
		"rename":    func(_ *world, r *Request) ([]byte, error) { return nil, unix.Rename(r.Path, r.To) },
		"rmdir":     func(_ *world, r *Request) ([]byte, error) { return nil, unix.Rmdir(r.Path) },
		"create":    create,
		"truncate":  func(_ *world, r *Request) ([]byte, error) { return nil, unix.Truncate(r.Path, r.Off) },
		"mmap":      mmap,
		"peek":      peek,
		"poke":      poke,
		"msync":     func(w *world, r *Request) ([]byte, error) { return nil, unix.Msync(w.mapping(r), unix.MS_SYNC) },
		"load":      startsLoad,
		"tell":      func(w *world, _ *Request) ([]byte, error) { return w.load.tell() },
		"unload":    func(w *world, _ *Request) ([]byte, error) { return w.load.end() },
		"exec":      func(_ *world, r *Request) ([]byte, error) { return exec.Command(r.Path).Output() },
		"ftruncate": func(w *world, r *Request) ([]byte, error) { return nil, unix.Ftruncate(w.fd(r), r.Off) },
		"flock":     func(w *world, r *Request) ([]byte, error) { return nil, unix.Flock(w.fd(r), r.Flags) },
		"repeat":    repeat,
		"lock":      lockByte,
		"interrupt": interruptLock,
		"put":       put,
		"take":      take,
		"getdents":  getdents,
		"link":      linkHandle,
		"chmod":     func(_ *world, r *Request) ([]byte, error) { return nil, unix.Chmod(r.Path, uint32(r.Flags)) },
		"chdir":     func(_ *world, r *Request) ([]byte, error) { return nil, unix.Chdir(r.Path) },
		"new job":   func(*world, *Request) ([]byte, error) { return nil, job.Begin() },
		"private":   func(w *world, r *Request) ([]byte, error) { return nil, w.mmap(r, unix.MAP_PRIVATE) },
		"munmap":    func(w *world, r *Request) ([]byte, error) { return nil, unix.Munmap(w.mapping(r)) },
	}[name]
}

func open(w *world, r *Request) ([]byte, error) {
	fd, err := unix.Open(r.Path, r.Flags|unix.O_CLOEXEC, 0o755)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.handles[r.To] = fd
	return nil, nil
}

func pread(w *world, r *Request) ([]byte, error) {
	buf := make([]byte, r.Len)
	n, err := unix.Pread(w.fd(r), buf, r.Off)
	return buf[:max(n, 0)], err
}

// seekEnd returns the file size that lseek(2) with SEEK_END reports, as decimal text.
func seekEnd(w *world, r *Request) ([]byte, error) {
	end, err := unix.Seek(w.fd(r), 0, io.SeekEnd)
	return strconv.AppendInt(nil, end, 10), err
}

func pwrite(w *world, r *Request) ([]byte, error) {
	n, err := unix.Pwrite(w.fd(r), r.Data, r.Off)
	if err == nil && n < len(r.Data) {
		err = io.ErrShortWrite
	}
	return nil, err
}

// put writes at the position of the descriptor.
func put(w *world, r *Request) ([]byte, error) {
	n, err := unix.Write(w.fd(r), r.Data)
	if err == nil && n < len(r.Data) {
		err = io.ErrShortWrite
	}
	return nil, err
}

// take reads at the position of the descriptor.
func take(w *world, r *Request) ([]byte, error) {
	buf := make([]byte, r.Len)
	n, err := unix.Read(w.fd(r), buf)
	return buf[:max(n, 0)], err
}

// getdents returns the next names of a directory that fit in Len bytes, separated by spaces.
func getdents(w *world, r *Request) ([]byte, error) {
	buf := make([]byte, r.Len)
	n, err := unix.Getdents(w.fd(r), buf)
	_, _, names := unix.ParseDirent(buf[:max(n, 0)], -1, nil)
	return []byte(strings.Join(names, " ")), err
}

// linkHandle gives an open file the name Path.
func linkHandle(w *world, r *Request) ([]byte, error) {
	return nil, unix.Linkat(unix.AT_FDCWD, fmt.Sprint("/proc/self/fd/", w.fd(r)), unix.AT_FDCWD, r.Path, unix.AT_SYMLINK_FOLLOW)
}

// lockByte locks or unlocks the byte at Off. Flags is the command of fcntl(2), and Len the type.
func lockByte(w *world, r *Request) ([]byte, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	w.locker.Store(int32(unix.Gettid()))
	return nil, unix.FcntlFlock(uintptr(w.fd(r)), r.Flags, &unix.Flock_t{Type: int16(r.Len), Start: r.Off, Len: 1})
}

// interruptLock sends a signal to the last call of lockByte, so that the call returns EINTR.
func interruptLock(w *world, _ *Request) ([]byte, error) {
	var action struct{ handler, flags, restorer, mask uint64 }
	const saRestart, maskBytes = 0x10000000, 8 // Go sets SA_RESTART for all signals
	signal, at := uintptr(unix.SIGUSR1), unsafe.Pointer(&action)
	if _, _, errno := unix.RawSyscall6(unix.SYS_RT_SIGACTION, signal, 0, uintptr(at), maskBytes, 0, 0); errno != 0 {
		return nil, errno
	}
	action.flags &^= saRestart
	if _, _, errno := unix.RawSyscall6(unix.SYS_RT_SIGACTION, signal, uintptr(at), 0, maskBytes, 0, 0); errno != 0 {
		return nil, errno
	}
	return nil, unix.Tgkill(os.Getpid(), int(w.locker.Load()), unix.SIGUSR1)
}

// stat returns the size and the mode.
func stat(_ *world, r *Request) ([]byte, error) {
	var st unix.Stat_t
	err := unix.Lstat(r.Path, &st)
	return described(&st), err
}

func fstat(w *world, r *Request) ([]byte, error) {
	var st unix.Stat_t
	err := unix.Fstat(w.fd(r), &st)
	return described(&st), err
}

func described(st *unix.Stat_t) []byte { return fmt.Appendf(nil, "%d %o", st.Size, st.Mode&0o7777) }

// create creates a file that must not exist.
func create(_ *world, r *Request) ([]byte, error) {
	fd, err := unix.Open(r.Path, unix.O_CREAT|unix.O_EXCL|unix.O_WRONLY|unix.O_CLOEXEC, 0o755)
	if err != nil {
		return nil, err
	}
	return nil, unix.Close(fd)
}

// write creates or truncates a file, and writes its content.
func write(_ *world, r *Request) ([]byte, error) { return nil, os.WriteFile(r.Path, r.Data, 0o755) }

func list(_ *world, r *Request) ([]byte, error) {
	entries, err := os.ReadDir(r.Path)
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		names = append(names, e.Name())
	}
	slices.Sort(names)
	return []byte(strings.Join(names, " ")), err
}

// mmap creates a shared mapping of an open file; it is writable if Flags is not 0.
func mmap(w *world, r *Request) ([]byte, error) { return nil, w.mmap(r, unix.MAP_SHARED) }

func (w *world) mmap(r *Request, sharing int) error {
	prot := unix.PROT_READ
	if r.Flags != 0 {
		prot |= unix.PROT_WRITE
	}
	m, err := unix.Mmap(w.fd(r), 0, r.Len, prot, sharing)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.maps[r.To] = m
	return nil
}

// ErrFault means that a mapped page is beyond the end of the file.
var ErrFault = errors.New("fault")

func faultless(fn func()) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if recover() != nil {
			err = ErrFault
		}
	}()
	fn()
	return nil
}

// peek reads from a mapping.
func peek(w *world, r *Request) (data []byte, err error) {
	m := w.mapping(r)
	err = faultless(func() { data = append(data, m[r.Off:r.Off+int64(r.Len)]...) })
	return data, err
}

// poke writes to a mapping.
func poke(w *world, r *Request) ([]byte, error) {
	m := w.mapping(r)
	return nil, faultless(func() { copy(m[r.Off:], r.Data) })
}

// startsLoad starts the workload of two mounts; see load. The calls "tell" and "unload" return its
// results.
func startsLoad(w *world, r *Request) (_ []byte, err error) {
	w.load, err = startLoad(r.Path, r.To)
	return nil, err
}

// repeat repeats its steps, and returns the duration of the longest one. In Path and To, "%d" is
// replaced by the number of the round.
func repeat(w *world, r *Request) ([]byte, error) {
	var worst time.Duration
	for round := range r.Len {
		for _, step := range r.Steps {
			step.Path = strings.ReplaceAll(step.Path, "%d", strconv.Itoa(round))
			step.To = strings.ReplaceAll(step.To, "%d", strconv.Itoa(round))
			began := time.Now()
			_, err := call(w, &step)
			worst = max(worst, time.Since(began))
			allowed := errors.Is(err, ErrFault) || slices.ContainsFunc(step.Allow, func(e syscall.Errno) bool {
				return errors.Is(err, e)
			})
			if err != nil && !allowed {
				return nil, fmt.Errorf("round %d: %s %s%s: %w", round, step.Do, step.Path, step.Handle, err)
			}
		}
	}
	return []byte(worst.Round(time.Millisecond).String()), nil
}

func call(w *world, r *Request) ([]byte, error) {
	fn := calls(r.Do)
	if fn == nil {
		return nil, fmt.Errorf("unknown call %q", r.Do)
	}
	return fn(w, r)
}
