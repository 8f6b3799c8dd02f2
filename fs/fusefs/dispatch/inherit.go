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
func Continue(l *ledger.Ledger, fd int, fs fuse.RawFileSystem, options *fuse.MountOptions, agreed []byte) (_ *Server, err error) {
	s := newServer(l, fd, fs, options)
	if s.inherited, err = l.Buffers.Inherited(s.readBytes()); err != nil {
		return nil, err
	}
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

// Repeat says which requests may be served again, besides those that change nothing.
type Repeat struct {
	Changes bool // the filesystem knows which have taken effect
	Syncs   bool // none of them can have consumed the report of a loss
}

func (r Repeat) allows(h *fuse.InHeader) bool {
	switch h.Opcode {
	case opFsync, opFsyncdir, opSyncfs:
		return r.Syncs
	case opWrite: // it may have O_SYNC
		return r.Changes && (r.Syncs || (*fuse.WriteIn)(unsafe.Pointer(h)).Flags&unix.O_DSYNC == 0)
	case opIoctl: // it may have done any part of a clone or a restore
		return false
	}
	return r.Changes || isRepeatable(h)
}

// Inherit takes over the requests without a reply. held is the result of Held if the earlier process has
// left in order. The caller must call Fail and Resume.
func (s *Server) Inherit(held [][]byte, repeat Repeat) *Inherited {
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
			waiting = append(waiting, s.heldMessage(r, records[h.Unique]))
			delete(records, h.Unique)
		}
	}
	for _, unique := range slices.Sorted(maps.Keys(records)) {
		m := s.inheritedMessage(records[unique])
		if len(*m.buf) == int(m.header().Length) && repeat.allows(m.header()) {
			waiting = append(waiting, m)
		} else {
			in.failed = append(in.failed, m)
		}
	}
	for _, unused := range s.inherited {
		q.buffers.Put(unused)
	}
	s.inherited = nil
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

// heldMessage is newMessage that keeps a long request in the ledger, as read does.
func (s *Server) heldMessage(r request, record *ledger.Request) message {
	if len(r) <= len(ledger.Request{}.Bytes) {
		return s.newMessage(r, record)
	}
	large := s.queue.buffers.Get(s.readBytes())
	copy(large.Bytes, r)
	large.Request.Store(r.header().Unique)
	return message{buf: new(large.Bytes[:len(r)]), record: record, large: large}
}

// inheritedMessage returns the request of a record. It is incomplete if its buffer is missing. The
// process may have died just after its last read: then that buffer is still marked as Reading, and
// all others have their numbers.
func (s *Server) inheritedMessage(record *ledger.Request) message {
	r := request(record.Bytes[:])
	length, unique := int(r.header().Length), r.header().Unique
	for _, mark := range []uint64{unique, ledger.Reading} {
		i := slices.IndexFunc(s.inherited, func(b *ledger.Buffer) bool { return b.Request.Load() == mark })
		if i >= 0 && length > len(r) {
			large := s.inherited[i]
			s.inherited = slices.Delete(s.inherited, i, i+1)
			copy(large.Bytes, r)
			large.Request.Store(unique)
			return message{buf: new(large.Bytes[:length]), record: record, large: large}
		}
	}
	return s.newMessage(r[:min(length, len(r))], record)
}

// Fail replies with EIO to the inherited requests that cannot be served again. The kernel's caches
// must be invalidated first.
func (s *Server) Fail(in *Inherited) (count int) {
	for _, m := range in.failed {
		s.send(replyHeader(m.header().Unique, fuse.EIO, 0))
		s.free(m)
	}
	return len(in.failed)
}

// isRepeatable reports whether it does no harm to serve a request twice. What a process that has
// died has opened for it is gone.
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
