package dispatch

import (
	"bytes"
	"log"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/test/must"
)

const (
	opInit  = 26
	waitMax = 20 * time.Second
)

// What the test's filesystem does for an ACCESS with this mask.
const (
	replyAtOnce = iota
	announceAndReply
	waitSilently // until the request is interrupted
	announceAndWait
)

// rig plays the kernel, over a socket, and is the filesystem.
type rig struct {
	fuse.RawFileSystem
	t       *testing.T
	server  *Server
	kernel  *os.File
	unique  uint64
	waiting chan struct{} // receives when a request begins to wait
	end     func()        // breaks the connection, and waits until Serve has returned
}

func newRig(t *testing.T) *rig { return newRigWith(t, func(*Server) {}) }

func newRigWith(t *testing.T, configure func(*Server)) *rig {
	r := &rig{RawFileSystem: fuse.NewDefaultRawFileSystem(), t: t, waiting: make(chan struct{}, 100)}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	must.Succeed(r.t, err)
	must.Succeed(r.t, unix.SetsockoptInt(pair[1], unix.SOL_SOCKET, unix.SO_SNDBUF, 1<<20))
	r.kernel = os.NewFile(uintptr(pair[0]), "kernel")
	r.send(opInit, bytesOf(&fuse.InitIn{Major: 7, Minor: 40}))
	r.server, err = New(pair[1], r, &fuse.MountOptions{MaxWrite: largeBytes, Logger: log.New(t.Output(), "", 0)})
	must.Succeed(r.t, err)
	r.expect(r.unique, fuse.OK)
	configure(r.server)
	served := make(chan struct{})
	go func() {
		defer close(served)
		r.server.Serve()
	}()
	r.end = func() {
		r.kernel.Close()
		r.await(served)
	}
	t.Cleanup(func() {
		r.end()
		unix.Close(pair[1])
	})
	return r
}

func (r *rig) Access(cancel <-chan struct{}, in *fuse.AccessIn) fuse.Status {
	if in.Mask == announceAndReply || in.Mask == announceAndWait {
		r.server.MayWait(in.Unique)
		if !slices.Contains(r.server.token.slowRequests(), in.Unique) {
			r.t.Error("a request that may wait still has the token")
		}
	}
	if in.Mask < waitSilently {
		return fuse.OK
	}
	r.waiting <- struct{}{}
	<-cancel
	return fuse.EINTR
}

// Read replies with one byte in go-fuse's buffer, and the others in its own memory.
func (r *rig) Read(_ <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	buf[in.Size-1] = 'b'
	return fuse.ReadResultVector([][]byte{bytes.Repeat([]byte("a"), int(in.Size-1)), buf[in.Size-1:]}), fuse.OK
}

func (r *rig) await(event <-chan struct{}) {
	r.t.Helper()
	select {
	case <-event:
	case <-time.After(waitMax):
		r.t.Fatal("the server hangs")
	}
}

func (r *rig) send(opcode uint32, message request) (unique uint64) {
	r.unique += 2
	*message.header() = fuse.InHeader{Length: uint32(len(message)), Opcode: opcode, Unique: r.unique, NodeId: 2}
	_, err := r.kernel.Write(message)
	must.Succeed(r.t, err)
	return r.unique
}

func (r *rig) access(mask uint32) uint64 {
	return r.send(opAccess, bytesOf(&fuse.AccessIn{Mask: mask}))
}

// receive returns the next reply, which has at most so many bytes of data.
func (r *rig) receive(dataBytes int) (unique uint64, status fuse.Status, data []byte) {
	r.t.Helper()
	reply := make([]byte, dataBytes+headersMax)
	must.Succeed(r.t, r.kernel.SetReadDeadline(time.Now().Add(waitMax)))
	n, err := r.kernel.Read(reply)
	must.Succeed(r.t, err)
	h := (*fuse.OutHeader)(unsafe.Pointer(&reply[0]))
	if int(h.Length) != n {
		r.t.Fatalf("a reply of %d bytes says that it has %d", n, h.Length)
	}
	return h.Unique, statusOf(reply), reply[unsafe.Sizeof(*h):n]
}

func (r *rig) expect(unique uint64, status fuse.Status) []byte {
	r.t.Helper()
	gotUnique, gotStatus, data := r.receive(largeBytes)
	if gotUnique != unique || gotStatus != status {
		r.t.Fatalf("request %d got %v; want %v for request %d", gotUnique, gotStatus, status, unique)
	}
	return data
}

// awaitIdle waits until there is no worker that reads, and the standby has no timer.
func (r *rig) awaitIdle() {
	token, tick, deadline := r.server.token, time.Tick(time.Millisecond), time.Now().Add(waitMax)
	for (<-tick).Before(deadline) {
		token.mu.Lock()
		idle := token.state == free && token.checksLeft <= 0
		token.mu.Unlock()
		if idle {
			return
		}
	}
	r.t.Fatal("the server does not become idle")
}

func TestWaitingRequests_BlockNoOthers(t *testing.T) {
	r := newRig(t)
	var waiting []uint64
	for n := range uint32(20) {
		if n%3 == 0 {
			r.awaitIdle()
		}
		waiting = append(waiting, r.access(waitSilently+n%2))
		r.await(r.waiting)
		r.expect(r.access(replyAtOnce), fuse.OK)
	}
	for _, unique := range waiting {
		r.send(opInterrupt, bytesOf(&fuse.InterruptIn{Unique: unique}))
		r.expect(unique, fuse.EINTR)
	}
}

// The worker of the first request must not take the token again, because nobody would check it.
func TestRequestThatEndsWhileIdle_LeavesTheStandbyInCharge(t *testing.T) {
	r := newRig(t)
	first := r.access(waitSilently)
	r.await(r.waiting)
	r.awaitIdle()
	r.server.interrupt(first)
	r.expect(first, fuse.EINTR)
	r.access(waitSilently)
	r.expect(r.access(replyAtOnce), fuse.OK)
}

func TestManyHandOvers_EachRequestIsServedOnce(t *testing.T) {
	r := newRig(t)
	for round := range uint32(2000) {
		open := map[uint64]bool{}
		for n := range 1 + round%7 {
			open[r.access(round>>n&announceAndReply)] = true
		}
		for len(open) > 0 {
			unique, status, _ := r.receive(0)
			if !open[unique] || !status.Ok() {
				t.Fatalf("request %d got %v; open are %v", unique, status, open)
			}
			delete(open, unique)
			r.server.MayWait(unique) // too late, which does no harm
		}
	}
}

func TestEndOfTheConnection_InterruptsRequests(t *testing.T) {
	r := newRig(t)
	for _, mask := range []uint32{announceAndWait, waitSilently} {
		r.access(mask)
		r.await(r.waiting)
	}
	r.end()
}

func TestWaitingRequests_TakeLittleMemory(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // the second one empties the pools
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	const requests = 500
	r, before := newRig(t), heap()
	for range requests {
		r.access(announceAndWait)
		r.await(r.waiting)
	}
	if each := (heap() - before) / requests; each > 32<<10 {
		t.Errorf("each request takes %d bytes", each)
	}
}

func TestForget_GetsNoReply(t *testing.T) {
	r := newRig(t)
	r.send(opForget, bytesOf(&fuse.ForgetIn{Nlookup: 1}))
	r.expect(r.access(replyAtOnce), fuse.OK)
}

func TestRead_SendsAllPartsOnce(t *testing.T) {
	r := newRig(t)
	for _, size := range []int{100, largeBytes, directMin, directMin - 1} {
		got := r.expect(r.send(opRead, bytesOf(&fuse.ReadIn{Size: uint32(size)})), fuse.OK)
		if want := append(bytes.Repeat([]byte("a"), size-1), 'b'); !bytes.Equal(got, want) {
			t.Errorf("a read of %d bytes returns %d others", size, len(got))
		}
	}
}

func TestPoller_PollsOnlyWhileThatPaysOff(t *testing.T) {
	var p poller
	now := time.Now()
	check := func(when string, after time.Duration, want bool) {
		t.Helper()
		if got := p.shouldPoll(now.Add(after)); got != want {
			t.Errorf("%s: polls = %v", when, got)
		}
	}
	for range missesMax {
		check("after few late requests", 0, true)
		p.notePoll(now, pollMax)
		p.noteWait(time.Millisecond)
	}
	check("after many late requests", 0, false)
	p.noteWait(pollMax / 2)
	check("after an early request", 0, true)
	p.notePoll(now, 3*time.Millisecond)
	check("soon after another program took the processor", 20*time.Millisecond, false)
	check("later", 40*time.Millisecond, true)
}

// If this test fails, go-fuse has learned SYNCFS, and Server.Syncfs can go.
func TestGoFuse_DoesNotKnowSyncfs(t *testing.T) {
	r := newRig(t)
	r.expect(r.send(opSyncfs, make([]byte, unsafe.Sizeof(fuse.InHeader{})+8)), fuse.ENOSYS)
	for method := range reflect.TypeFor[fuse.RawFileSystem]().Methods() {
		if strings.EqualFold(method.Name, "syncfs") {
			t.Errorf("go-fuse has the method %s", method.Name)
		}
	}
}

// If this test fails, go-fuse remembers early interrupts, and Serve need not repeat them.
func TestGoFuse_IgnoresAnInterruptBeforeItsRequest(t *testing.T) {
	r := newRig(t)
	r.server.interrupt(r.unique + 2)
	unique := r.access(waitSilently)
	r.await(r.waiting)
	r.expect(r.access(replyAtOnce), fuse.OK)
	if !slices.Contains(r.server.token.slowRequests(), unique) {
		t.Error("the request was interrupted")
	}
}
