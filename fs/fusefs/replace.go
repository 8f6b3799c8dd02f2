package fusefs

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"unsafe"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"

	"golang.org/x/sys/unix"
)

// No system call replaces the content of a file in one step, and rename(2) leaves hard links and
// open descriptors with the old file. So the mount has an ioctl for that. A program sends it to the
// source and gets a token, which it then sends to the target. This proves that it has both open.

// replaceMessage is the argument of replaceIoctl, and its reply.
type replaceMessage struct {
	Handle  uint64   // of the source
	Token   [16]byte // zero in the request to the source
	Version uint64   // that the target must have
}

// replaceIoctl is _IOWR('d', 8, replaceMessage).
const replaceIoctl = 3<<30 | uint32(unsafe.Sizeof(replaceMessage{}))<<16 | 'd'<<8 | 8

// ErrCannotReplace means that the mount runs an older version, or that the files have too many
// extents for one transaction.
var ErrCannotReplace = errors.New("the mount cannot replace the content of this file in one step")

// Replace moves the content of source into target; see vfs.Handle.MoveInto. Both must be open with
// O_RDWR on the same mount. The error is EBUSY if target does not have the given version.
func Replace(source, target *os.File, version uint64) error {
	m := replaceMessage{Version: version}
	err := ioctl(source, replaceIoctl, &m)
	if err == nil {
		err = ioctl(target, replaceIoctl, &m)
	}
	if errors.Is(err, unix.ENOTTY) {
		return ErrCannotReplace
	}
	return err
}

// replace serves replaceIoctl.
func (f *handler) replace(r *protocol.Request, fh uint64, arg, reply []byte) error {
	var m replaceMessage
	if _, err := binary.Decode(arg, binary.NativeEndian, &m); err != nil {
		return fs.ErrInvalid
	}
	file, err := f.files.Get(fh)
	if err != nil || file.ino != r.Ino() || file.flags&(unix.O_ACCMODE|unix.O_APPEND) != unix.O_RDWR {
		return fmt.Errorf("replace needs a file that is open for reading and writing: %w", fs.ErrAccess)
	}
	if m.Token == [16]byte{} {
		m.Handle = fh
		rand.Read(m.Token[:])
		file.replaceToken.Store(&m.Token)
	} else {
		err = f.moveContent(r, &m, file)
	}
	_, encoded := binary.Encode(reply, binary.NativeEndian, &m)
	return cmp.Or(err, encoded)
}

func (f *handler) moveContent(r *protocol.Request, m *replaceMessage, target *file) error {
	source, err := f.files.Get(m.Handle)
	if err != nil {
		return fs.ErrCrossDevice
	}
	if token := source.replaceToken.Load(); token == nil || *token != m.Token {
		return fs.ErrCrossDevice
	}
	a, err := source.h.MoveInto(r, vfs.Guard{Ino: target.ino, Version: m.Version}, vfs.Metadata{})
	switch {
	case errors.Is(err, fs.ErrTooManyExtents):
		return protocol.ErrNotTTY
	case errors.Is(err, fs.ErrConflict):
		return fs.ErrBusy
	case err == nil:
		f.cache.NoteSize(&a)
	}
	r.MayWait()
	f.cache.DropPages(target.ino) // after a time-out, the change may have happened, too
	f.cache.DropPages(source.ino)
	return err
}
