package protocol

import (
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Device is the descriptor of the FUSE connection. Package dispatch reads the requests from it. The
// methods here send notifications, and check whether the connection is alive.
type Device struct {
	mu    sync.RWMutex
	fd    int // -1 once closed
	muted atomic.Bool
}

// Mute makes notifications fail from now on, because another process serves the connection.
func (d *Device) Mute() { d.muted.Store(true) }

// Close closes the descriptor. It must be called when the mount has ended, because the connection
// exists as long as any descriptor is open.
func (d *Device) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fd < 0 {
		return nil
	}
	err := unix.Close(d.fd)
	d.fd = -1
	return err
}

// Dead reports whether the connection has ended, by an unmount or an abort. Then no program waits
// for a reply.
func (d *Device) Dead() bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.fd < 0 || d.muted.Load() {
		return true
	}
	fds := []unix.PollFd{{Fd: int32(d.fd)}}
	_, err := unix.Poll(fds, 0)
	return err == nil && fds[0].Revents&unix.POLLERR != 0
}

// Codes of notifications; see linux/fuse.h.
const (
	notifyInvalInode = 2
	notifyInvalEntry = 3
	notifyStore      = 4
	notifyIncEpoch   = 8
	notifyPrune      = 9
)

// ExpireEntry makes the kernel look a name up before its next use. If that finds the same inode, mounts
// on the name stay. It waits for the directory's lock.
func (d *Device) ExpireEntry(dir uint64, name string) error {
	const expireOnly = 1 // FUSE_EXPIRE_ONLY; kernels before Linux 6.2 ignore it
	// struct fuse_notify_inval_entry_out: parent, and 32 bits each for namelen and flags
	msg := binary.NativeEndian.AppendUint32(notification(notifyInvalEntry, dir), uint32(len(name)))
	msg = append(binary.NativeEndian.AppendUint32(msg, expireOnly), name...)
	if err := d.send(append(msg, 0), 0); err != unix.ENOENT { // ENOENT: the name is not cached
		return err
	}
	return nil
}

// IncEpoch invalidates all names in the kernel, which then unmounts every filesystem inside the mount.
func (d *Device) IncEpoch() error {
	if err := d.notify(notifyIncEpoch); err != nil {
		return fmt.Errorf("FUSE_NOTIFY_INC_EPOCH: %w", err)
	}
	return nil
}

// KnowsPrune reports whether the kernel has FUSE_NOTIFY_PRUNE. It prunes no inode.
func (d *Device) KnowsPrune() bool { return d.notify(notifyPrune, 0, 0) == nil }

func (d *Device) InodeNotify(node uint64, off, length int64) fuse.Status {
	return fuse.ToStatus(d.notify(notifyInvalInode, node, uint64(off), uint64(length)))
}

// RaiseSize implements kernelcache.Notifier. FUSE has no message for this. But FUSE_NOTIFY_STORE raises
// the size to the end of its data before it copies the data into the page cache. RaiseSize stores the
// last byte from address 0, so the copy fails, and no page changes. The true byte would cost a read,
// and could overwrite what a program has stored in a shared mapping.
func (d *Device) RaiseSize(node, size uint64) fuse.Status {
	if size == 0 {
		return fuse.OK
	}
	// struct fuse_notify_store_out: nodeid, offset, and 32 bits each for size and padding
	msg := binary.NativeEndian.AppendUint32(notification(notifyStore, node, size-1), 1)
	err := d.send(binary.NativeEndian.AppendUint32(msg, 0), 1)
	if err == unix.EFAULT {
		return fuse.OK
	}
	return fuse.ToStatus(err)
}

// notify sends a notification, and returns when the kernel has carried it out.
func (d *Device) notify(code uint32, fields ...uint64) error {
	return d.send(notification(code, fields...), 0)
}

// notification encodes a notification, except for its length.
func notification(code uint32, fields ...uint64) []byte {
	msg := make([]byte, 16, 64) // struct fuse_out_header: len, error, unique
	for _, field := range fields {
		msg = binary.NativeEndian.AppendUint64(msg, field)
	}
	binary.NativeEndian.PutUint32(msg[4:], code)
	return msg
}

// send writes a notification, followed by a number of bytes that the kernel cannot read.
func (d *Device) send(msg []byte, unreadable int) error {
	binary.NativeEndian.PutUint32(msg[0:], uint32(len(msg)+unreadable))
	parts := [2]unix.Iovec{{Base: &msg[0]}, {Base: nil}}
	parts[0].SetLen(len(msg))
	parts[1].SetLen(unreadable)
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.fd < 0 || d.muted.Load() {
		return unix.ENODEV
	}
	_, _, errno := unix.Syscall(unix.SYS_WRITEV, uintptr(d.fd), uintptr(unsafe.Pointer(&parts)), uintptr(len(parts)))
	if errno != 0 {
		return errno
	}
	return nil
}
