package dispatch

import (
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs/internal/ledger"
)

// Opcodes, from linux/fuse.h.
const (
	opLookup      = 1
	opForget      = 2
	opGetattr     = 3
	opReadlink    = 5
	opOpen        = 14
	opRead        = 15
	opWrite       = 16
	opStatfs      = 17
	opRelease     = 18
	opFsync       = 20
	opGetxattr    = 22
	opListxattr   = 23
	opFlush       = 25
	opOpendir     = 27
	opReaddir     = 28
	opReleasedir  = 29
	opFsyncdir    = 30
	opGetlk       = 31
	opSetlk       = 32
	opSetlkw      = 33
	opAccess      = 34
	opInterrupt   = 36
	opDestroy     = 38
	opIoctl       = 39
	opPoll        = 40
	opBatchForget = 42
	opReaddirplus = 44
	opLseek       = 46
	opSyncfs      = 50
	opStatx       = 52
)

const (
	// headersMax is more than a message has besides file data, listings and extended attributes,
	// bytes. It includes the target of a symlink.
	headersMax = 8 << 10
	// xattrMax is Linux's limit for an extended attribute, and for a list of them, bytes.
	xattrMax = 64 << 10
)

// largeBytes is the amount of data from which copying it takes longer than waking another thread.
const largeBytes = 256 << 10

// request is a message of the kernel. The kernel sends only complete ones.
type request []byte

func (r request) header() *fuse.InHeader { return (*fuse.InHeader)(unsafe.Pointer(&r[0])) }

// message is a request that has been read, until its reply is sent.
type message struct {
	buf    *[]byte // from Server.buffers, or in large
	large  *ledger.Buffer
	record *ledger.Request // nil for some that expect no reply
}

func (m message) header() *fuse.InHeader { return request(*m.buf).header() }

// isWriteBack reports whether a request is the WRITE of a mapping's pages.
func isWriteBack(h *fuse.InHeader) bool {
	return h.Opcode == opWrite && (*fuse.WriteIn)(unsafe.Pointer(h)).WriteFlags&fuse.WRITE_CACHE != 0
}

// replyBytes returns the size of a buffer that takes any reply to the request.
func (r request) replyBytes() int {
	switch r.header().Opcode {
	case opRead, opReaddir, opReaddirplus:
		return headersMax + int((*fuse.ReadIn)(unsafe.Pointer(&r[0])).Size)
	case opGetxattr, opListxattr:
		return headersMax + int((*fuse.GetXAttrIn)(unsafe.Pointer(&r[0])).Size)
	case opIoctl:
		return headersMax + int((*fuse.IoctlIn)(unsafe.Pointer(&r[0])).OutSize)
	}
	return headersMax
}

// replyHeader returns the beginning of a reply with so many bytes of data.
func replyHeader(unique uint64, status fuse.Status, dataBytes int) []byte {
	h := fuse.OutHeader{Unique: unique, Status: -int32(status)}
	h.Length = uint32(unsafe.Sizeof(h)) + uint32(dataBytes)
	return bytesOf(&h)
}

func statusOf(reply []byte) fuse.Status {
	return fuse.Status(-(*fuse.OutHeader)(unsafe.Pointer(&reply[0])).Status)
}

// interrupt closes the cancel channel of a request, as an INTERRUPT of the kernel does.
func (s *Server) interrupt(unique uint64) {
	in := fuse.InterruptIn{Unique: unique}
	in.Opcode, in.Length = opInterrupt, uint32(unsafe.Sizeof(in))
	s.protocol.HandleRequest([][]byte{bytesOf(&in)}, [][]byte{bytesOf(&fuse.OutHeader{})})
}

func bytesOf[T any](message *T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(message)), unsafe.Sizeof(*message))
}
