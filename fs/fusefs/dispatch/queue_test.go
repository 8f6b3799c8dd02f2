package dispatch

import (
	"context"
	"errors"
	"log"
	"os"
	"runtime"
	"testing"
	"time"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/test/must"
)

// slowFiles is a filesystem whose READs and RELEASEs each wait for a token.
type slowFiles struct {
	fuse.RawFileSystem
	reads, releases chan struct{}
}

func (f *slowFiles) Read(<-chan struct{}, *fuse.ReadIn, []byte) (fuse.ReadResult, fuse.Status) {
	<-f.reads
	return fuse.ReadResultData(nil), fuse.OK
}

// Write takes a token of the READs.
func (f *slowFiles) Write(<-chan struct{}, *fuse.WriteIn, []byte) (uint32, fuse.Status) {
	<-f.reads
	return 0, fuse.OK
}

func (f *slowFiles) Release(<-chan struct{}, *fuse.ReleaseIn) { <-f.releases }

// newStoppedRig returns a rig whose worker reads nothing, as if the process were stopped.
func newStoppedRig(t *testing.T) (*rig, *slowFiles) {
	r, files := &rig{t: t}, &slowFiles{fuse.NewDefaultRawFileSystem(), make(chan struct{}), make(chan struct{})}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	must.Succeed(r.t, err)
	r.kernel = os.NewFile(uintptr(pair[0]), "kernel")
	r.send(opInit, bytesOf(&fuse.InitIn{Major: 7, Minor: 40}))
	r.server, err = New(pair[1], files, &fuse.MountOptions{MaxWrite: largeBytes, MaxBackground: 8,
		Logger: log.New(t.Output(), "", 0)})
	must.Succeed(r.t, err)
	r.expect(r.unique, fuse.OK)
	t.Cleanup(func() {
		close(files.reads)
		close(files.releases)
		r.kernel.Close()
		r.server.Serve()
		unix.Close(pair[1])
	})
	return r, files
}

func TestDrain_ServesWhatWaitsAndReturnsTheNewestNumber(t *testing.T) {
	r, _ := newStoppedRig(t)
	r.send(opRead, bytesOf(&fuse.ReadIn{Size: 1}))
	last := r.access(0)
	if got := r.server.Drain(); got != last {
		t.Errorf("the newest request is %d, want %d", got, last)
	}
	r.expect(last, fuse.ENOSYS)
}

func TestAwaitReleases_WaitsForTheReleaseThatFollowsAReadAhead(t *testing.T) {
	r, files := newStoppedRig(t)
	read := r.send(opRead, bytesOf(&fuse.ReadIn{Size: 1}))
	must.Succeed(r.t, r.server.AwaitReleases(t.Context(), 3)) // another file
	waits := func(what string) {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		if err := r.server.AwaitReleases(ctx, 2); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("no wait for the %s: %v", what, err)
		}
	}
	waits("READ")
	files.reads <- struct{}{}
	r.expect(read, fuse.OK)
	r.send(opRelease, bytesOf(&fuse.ReleaseIn{}))
	waits("RELEASE")
	files.releases <- struct{}{}
	must.Succeed(r.t, r.server.AwaitReleases(t.Context(), 2))
}

func TestAwaitWriteBack_WaitsForWritesOfMappedPages(t *testing.T) {
	r, files := newStoppedRig(t)
	r.send(opWrite, bytesOf(&fuse.WriteIn{WriteFlags: fuse.WRITE_CACHE}))
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if err := r.server.AwaitWriteBack(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("no wait: %v", err)
	}
	files.reads <- struct{}{}
	r.send(opWrite, bytesOf(&fuse.WriteIn{})) // of write(2)
	must.Succeed(r.t, r.server.AwaitWriteBack(t.Context()))
}

// After EAGAIN the kernel sends an INTERRUPT again, with the same number. So the worker can read it
// while the first one is still being served aside.
func TestRepeatedInterrupt_DoesNotTakeTheTokenFromTheWorker(t *testing.T) {
	const first, second = 1, 2 // as thread ids
	began, proceed := make(chan struct{}), make(chan struct{})
	r := newRigWith(t, func(s *Server) {
		s.Barred = func(thread uint32) bool {
			switch thread {
			case first:
				began <- struct{}{}
				<-proceed
			case second:
				proceed <- struct{}{}
				for i := 0; i < 1000 && len(s.token.slowRequests()) > 0; i++ {
					runtime.Gosched()
				}
			}
			return false
		}
	})
	interrupt := func(thread uint32) request {
		in := &fuse.InterruptIn{Unique: r.unique}
		in.InHeader = fuse.InHeader{Length: uint32(unsafe.Sizeof(*in)), Opcode: opInterrupt, Unique: r.unique | 1}
		in.Pid = thread
		return bytesOf(in)
	}
	for range 100 {
		r.server.serveAside(r.server.newMessage(interrupt(first), r.server.queue.records.Reserve()))
		r.await(began)
		_, err := r.kernel.Write(interrupt(second))
		must.Succeed(r.t, err)
		r.expect(r.unique|1, fuse.EAGAIN)
		r.expect(r.unique|1, fuse.EAGAIN)
		r.expect(r.access(replyAtOnce), fuse.OK)
	}
}
