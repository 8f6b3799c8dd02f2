package dispatch

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/internal/ledger"
)

// Agreed returns the kernel's INIT request with only the flags that the reply has accepted.
func (s *Server) Agreed() []byte { return s.agreed }

// Continue is NewIn for a connection that another process has served. agreed is the result of its
// Agreed. Continue neither reads nor writes the device, and the server begins with a pause of all
// requests.
func Continue(records *ledger.Table[ledger.Request], fd int, fs fuse.RawFileSystem, options *fuse.MountOptions,
	agreed []byte) (*Server, error) {
	s := newServer(records, fd, fs, options)
	if status := statusOf(s.initialize(agreed)); !status.Ok() {
		return nil, fmt.Errorf("repeat the kernel's INIT: %w", unix.Errno(status))
	}
	s.gate.pause = PauseAll
	return s, s.watch()
}

// Inherited describes the requests that an earlier process has left.
type Inherited struct {
	Unanswered map[uint64]bool // by their numbers
	LookingUp  []uint32        // threads that wait for the reply to a LOOKUP
	Newest     uint64          // the number of the newest request that programs have made so far

	failed []message
}

// Inherit takes over the requests without a reply. held is the result of Held if the earlier process has
// left in order. The caller must call Fail and Resume.
func (s *Server) Inherit(held [][]byte) *Inherited {
	q := &s.queue
	q.reading.Lock()
	defer q.reading.Unlock()
	in, records := &Inherited{Unanswered: map[uint64]bool{}}, map[uint64]*ledger.Request{}
	for _, record := range q.records.Inherited() {
		unique := request(record.Bytes[:]).header().Unique
		if records[unique] != nil || unique&interruptBit != 0 || !s.isAwaited(unique) {
			q.records.Remove(record)
			continue
		}
		in.Unanswered[unique], records[unique] = true, record
	}
	var waiting []message
	for _, r := range held {
		if h := request(r).header(); h.Opcode != opInterrupt { // isAwaited has brought these back
			waiting = append(waiting, s.newMessage(r, records[h.Unique]))
			delete(records, h.Unique)
		}
	}
	for _, unique := range slices.Sorted(maps.Keys(records)) {
		r := request(records[unique].Bytes[:])
		m := s.newMessage(r[:min(int(r.header().Length), len(r))], records[unique])
		if len(*m.buf) == int(r.header().Length) && isRepeatable(r.header()) {
			waiting = append(waiting, m)
		} else {
			in.failed = append(in.failed, m)
		}
	}
	for _, m := range waiting {
		q.track(m.header())
	}
	s.gate.held = append(waiting, s.readAll()...)
	for _, m := range s.gate.held {
		if h := m.header(); h.Opcode == opLookup {
			in.LookingUp = append(in.LookingUp, h.Pid)
		}
	}
	in.Newest = cmp.Or(q.newest, 1)
	return in
}

// Fail replies with EIO to the inherited requests that may have changed something. The kernel's caches
// must be invalidated first.
func (s *Server) Fail(in *Inherited) (count int) {
	for _, m := range in.failed {
		s.send(replyHeader(m.header().Unique, fuse.EIO, 0))
		s.queue.records.Remove(m.record)
	}
	return len(in.failed)
}

// isRepeatable reports whether a request may be served again although a process that has died may have
// served it. What that process has opened or locked is gone. An fsync is not repeated, because it may
// have consumed the report of a loss.
func isRepeatable(h *fuse.InHeader) bool {
	switch h.Opcode {
	case opLookup, opGetattr, opStatx, opReadlink, opRead, opLseek, opStatfs, opGetxattr, opListxattr, opAccess, opPoll,
		opOpendir, opReaddir, opRelease, opReleasedir, opFlush, opDestroy, opGetlk, opSetlk, opSetlkw:
		return true
	case opOpen:
		return (*fuse.OpenIn)(unsafe.Pointer(h)).Flags&unix.O_TRUNC == 0
	}
	return false
}

// interruptBit in the number of a request makes it the number of its INTERRUPT.
const interruptBit = 1

// isAwaited reports whether the kernel waits for the reply to a request. It replies EAGAIN to the
// request's INTERRUPT, which leaves the request alone. If the program has got a signal, the kernel sends
// the INTERRUPT again (fuse_dev_do_write).
func (s *Server) isAwaited(unique uint64) bool {
	_, err := unix.Write(s.fd, replyHeader(unique|interruptBit, fuse.EAGAIN, 0))
	return err == nil || err == unix.EINVAL // EINVAL: there was no signal
}
