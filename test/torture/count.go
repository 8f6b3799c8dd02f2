package torture

import (
	"errors"
	"time"

	"golang.org/x/sys/unix"
)

// Guard is the lock that protects the counter of a round.
type Guard struct {
	Call  LockCall
	Apart bool // the lock is on a file of its own, and not on the counter
}

// LockCall is a way to lock a file.
type LockCall int

const (
	flock LockCall = iota
	fcntl
	ofd
	lockCalls
)

const lockName = "lock"

// notTried is the Size of a Count that has failed before its write.
const notTried = -1

// count locks the counter, finds its end with fstat(2), reads the last slot, and writes the next one.
// So only the lock keeps the writers apart. Closing the file releases the lock.
func (w *worker) count(r *Record) error {
	r.Size = notTried
	name := fileName(counter)
	if r.Guard.Apart {
		name = lockName
	}
	guard, err := unix.Openat(w.top, name, unix.O_RDWR, 0)
	if err != nil {
		return err
	}
	data, err := unix.Openat(w.top, fileName(counter), unix.O_RDWR, 0)
	if err != nil {
		return errors.Join(err, unix.Close(guard))
	}
	if err = r.Guard.lock(guard); err == nil {
		err = w.extend(data, r)
	}
	closed := errors.Join(unix.Close(data), unix.Close(guard))
	if err != nil || r.Op.Sync { // after fsync the write must stay, whatever close(2) says
		return err
	}
	return closed
}

func (g Guard) lock(fd int) error {
	whole := &unix.Flock_t{Type: unix.F_WRLCK}
	switch g.Call {
	case fcntl:
		return unix.FcntlFlock(uintptr(fd), unix.F_SETLKW, whole)
	case ofd:
		return unix.FcntlFlock(uintptr(fd), unix.F_OFD_SETLKW, whole)
	default:
		return unix.Flock(fd, unix.LOCK_EX)
	}
}

func (w *worker) extend(fd int, r *Record) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	if next := layouts[counter].slotFrom(st.Size); next > 0 {
		if err := w.read(fd, r, next-1); err != nil {
			return err
		}
	}
	time.Sleep(r.Think)
	r.Size = st.Size
	return w.write(fd, r, st.Size)
}
