package fusefs

import (
	"encoding/binary"
	"errors"
	"os"
	"unsafe"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"

	"golang.org/x/sys/unix"
)

// "dfs warm" fills the disk cache by warmIoctl. Reads would not do that reliably: the caches in
// memory may answer them, and the disk cache drops data when the disk is slower than the cluster.

// warmMessage is the argument of warmIoctl, and its reply.
type warmMessage struct {
	Off, Len uint64 // the range to store
	Capacity uint64 // in the reply: bytes of the disk cache
}

// warmIoctl is _IOWR('d', 3, warmMessage).
const warmIoctl = 3<<30 | uint32(unsafe.Sizeof(warmMessage{}))<<16 | 'd'<<8 | 3

// WarmMax is the most bytes for one call of Warm.
const WarmMax = 16 << 20

// DiskCacheSize returns how many bytes the mount of an open file or directory can keep on a local
// disk; 0 if it uses no disk cache. fs.ErrNotSupported: the mount runs an older version, or the file
// is in a snapshot.
func DiskCacheSize(f *os.File) (uint64, error) {
	var m warmMessage
	err := ioctl(f, warmIoctl, &m)
	if errors.Is(err, unix.ENOTTY) {
		err = fs.ErrNotSupported
	}
	return m.Capacity, err
}

// Warm returns when a range of a file, which is open for reading, is in the disk cache of its mount.
func Warm(f *os.File, off, length uint64) error {
	for {
		if err := ioctl(f, warmIoctl, &warmMessage{Off: off, Len: length}); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

func warm(r *protocol.Request, arg, reply []byte) error {
	var m warmMessage
	if _, err := binary.Decode(arg, binary.NativeEndian, &m); err != nil || m.Len > WarmMax || m.Off > fs.SizeMax {
		return fs.ErrInvalid
	}
	if m.Len > 0 {
		if err := warmInSteps(r, m.Off, m.Len); err != nil {
			return protocol.StaleInode(err)
		}
	}
	m.Capacity = r.FS().DiskCacheSize()
	_, err := binary.Encode(reply, binary.NativeEndian, &m)
	return err
}

// warmStepLimited is how many bytes are fetched at a time under a rate limit.
const warmStepLimited = 1 << 20

func warmInSteps(r *protocol.Request, off, length uint64) error {
	for end := off + length; off < end; {
		step := end - off
		if r.IsLimited() {
			step = min(step, warmStepLimited)
		}
		if err := r.BeforeFetch(step); err != nil {
			return err
		}
		if err := r.FS().Warm(r, r.Ino(), off, step); err != nil {
			return err
		}
		off += step
	}
	return nil
}
