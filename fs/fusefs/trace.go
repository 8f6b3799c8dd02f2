package fusefs

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/fusefs/internal/calltrace"
	"dfs/fs/fusefs/internal/protocol"
)

// Call is a request of the kernel that a mount has served.
type Call = calltrace.Call

// traceMessage is the argument of traceIoctl, and its reply.
type traceMessage struct {
	traceHeader
	Calls [16_000]byte // JSON objects
}

type traceHeader struct {
	Cursor calltrace.Cursor
	Length uint32 // of Calls
	Missed bool
	_      [3]byte
}

// traceIoctl is _IOWR('d', 16, traceMessage).
const traceIoctl = 3<<30 | uint32(unsafe.Sizeof(traceMessage{}))<<16 | 'd'<<8 | 16

// Trace follows the calls of a mount that another process serves. Root and the user who runs the mount
// see all calls, and other users their own.
type Trace struct {
	Dir     *os.File // any open directory of the mount
	message traceMessage
}

// Next returns some of the calls since its last call, and does not wait for any. The mount stops
// recording if Next is not called for seconds. missed says that calls may have been left out.
// fs.ErrNotSupported: Dir is not in a mount that can do this.
func (t *Trace) Next() (calls []Call, missed bool, err error) {
	m := &t.message
	if err := ioctl(t.Dir, traceIoctl, m); errors.Is(err, unix.ENOTTY) {
		return nil, false, fs.ErrNotSupported
	} else if err != nil {
		return nil, false, err
	}
	for in := json.NewDecoder(bytes.NewReader(m.Calls[:min(int(m.Length), len(m.Calls))])); in.More(); {
		var c Call
		if err := in.Decode(&c); err != nil {
			return nil, false, fmt.Errorf("read the reply of the mount: %w", err)
		}
		calls = append(calls, c)
	}
	return calls, m.Missed, nil
}

// trace serves traceIoctl. It does not use Do, so that it is neither traced, counted nor delayed.
func (f *handler) trace(uid uint32, arg, reply []byte) unix.Errno {
	var h traceHeader
	start, err := binary.Decode(arg, binary.NativeEndian, &h)
	by := calltrace.Reader{UID: uid}
	switch {
	case err != nil || len(reply) < start:
		return unix.EINVAL
	case uid == protocol.NoID:
		return unix.EPERM
	case uid == 0 || int(uid) == os.Geteuid():
		by = calltrace.Reader{All: true}
	}
	clear(reply) // the buffer may have data of other users
	free := reply[start:]
	h.Cursor, h.Missed = f.Trace.Read(by, h.Cursor, func(c *Call) bool {
		text, _ := json.Marshal(c) // all its fields can be encoded
		fits := len(text) <= len(free)
		if fits {
			free = free[copy(free, text):]
		}
		return fits
	})
	h.Length = uint32(len(reply) - start - len(free))
	_, _ = binary.Encode(reply, binary.NativeEndian, &h) // it fits
	return 0
}
