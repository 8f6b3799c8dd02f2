package fusefs

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const (
	creating = "[<0>] fuse_atomic_open+0x1/0x2 [fuse]\n[<0>] entry_SYSCALL_64_after_hwframe+0x1/0x2\n"
	changing = "[<0>] fuse_do_setattr+0x1/0x2 [fuse]\n[<0>] entry_SYSCALL_64_after_hwframe+0x1/0x2\n"
	sleeping = "[<0>] hrtimer_nanosleep+0x1/0x2\n[<0>] entry_SYSCALL_64_after_hwframe+0x1/0x2\n"
)

// fakeProc is a /proc with the kernel stacks of threads.
type fakeProc struct {
	t   *testing.T
	dir string
}

func newFakeProc(t *testing.T) fakeProc {
	p := fakeProc{t, t.TempDir()}
	p.set("thread-self", sleeping)
	return p
}

func (p fakeProc) set(thread any, stack string) {
	p.t.Helper()
	dir := filepath.Join(p.dir, fmt.Sprint(thread))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		p.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "stack"), []byte(stack), 0o600); err != nil {
		p.t.Fatal(err)
	}
}

func (p fakeProc) end(thread uint32) {
	p.t.Helper()
	if err := os.RemoveAll(filepath.Join(p.dir, fmt.Sprint(thread))); err != nil {
		p.t.Fatal(err)
	}
}

func TestAwait_LastsUntilTheAnswerIsProcessed(t *testing.T) {
	const thread, ino = 7, 42
	for name, process := range map[string]func(u *unprocessed, p fakeProc){
		"the thread sends a request": func(u *unprocessed, _ fakeProc) { u.sentNext(thread) },
		"the thread sleeps":          func(_ *unprocessed, p fakeProc) { p.set(thread, sleeping) },
		"the thread has ended":       func(_ *unprocessed, p fakeProc) { p.end(thread) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newFakeProc(t)
				p.set(thread, creating)
				u := newUnprocessed(p.dir, attrFunctions...)
				if !u.add(thread, ino) {
					t.Fatal("the answer was not recorded")
				}
				if found, sure := u.await(ino + 1); found || !sure {
					t.Errorf("another inode: found %v, sure %v", found, sure)
				}
				const after = processingMax / 2
				time.AfterFunc(after, func() { process(u, p) })
				start := time.Now()
				if found, sure := u.await(ino); !found || !sure || time.Since(start) < after {
					t.Errorf("found %v, sure %v after %v", found, sure, time.Since(start))
				}
				if found, _ := u.await(ino); found {
					t.Error("the answer is still there")
				}
			})
		})
	}
}

func TestAwait_EndsIfAThreadComputesAllTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeProc(t)
		p.set(7, "") // as for a thread that has a processor
		u := newUnprocessed(p.dir, attrFunctions...)
		u.add(7, 42)
		start := time.Now()
		if found, sure := u.await(42); !found || sure || time.Since(start) > 2*processingMax {
			t.Errorf("found %v, sure %v after %v", found, sure, time.Since(start))
		}
	})
}

func TestUnprocessed_ForgetsThreadsThatHaveEnded(t *testing.T) {
	p := newFakeProc(t)
	u := newUnprocessed(p.dir, attrFunctions...)
	for thread := range uint32(10 * unprocessedMax) {
		if !u.add(thread+1, 42) {
			t.Fatalf("no place for thread %d", thread+1)
		}
	}
	for thread := range uint32(unprocessedMax) {
		p.set(thread+1, creating)
		u.add(thread+1, 42)
	}
	if u.add(unprocessedMax+1, 42) || len(u.answers) > unprocessedMax {
		t.Errorf("%d answers", len(u.answers))
	}
}

// creator is a thread that creates and changes files.
type creator struct {
	*rig
	proc   fakeProc
	thread uint32
}

func newCreator(t *testing.T) creator {
	c := creator{newRig(t, nil), newFakeProc(t), 7}
	c.unprocessed = newUnprocessed(c.proc.dir, attrFunctions...)
	return c
}

// create and setattr return how long the kernel may cache the attributes.
func (c creator) create(name string) (ino fs.Ino, fh uint64, valid time.Duration) {
	c.t.Helper()
	c.proc.set(c.thread, creating)
	in := fuse.CreateIn{InHeader: header(1), Flags: unix.O_RDWR, Mode: 0o644}
	in.Pid = c.thread
	var out fuse.CreateOut
	c.ok("create", c.Create(nil, &in, name, &out))
	return fs.Ino(out.NodeId), out.Fh, out.AttrTimeout()
}

func (c creator) setattr(ino fs.Ino, what uint32) time.Duration {
	c.t.Helper()
	c.proc.set(c.thread, changing)
	var in fuse.SetAttrIn
	in.InHeader, in.Valid = header(uint64(ino)), what
	in.Pid = c.thread
	var out fuse.AttrOut
	c.ok("setattr", c.SetAttr(nil, &in, &out))
	return out.Timeout()
}

// waits checks that fn ends only after the kernel has processed the last answer to the thread.
func (c creator) waits(what string, fn func()) {
	c.t.Helper()
	ended := make(chan struct{})
	go func() {
		fn()
		close(ended)
	}()
	select {
	case <-ended:
		c.t.Errorf("%s: did not wait until the kernel had processed the answer", what)
	case <-time.After(processingMax / 4):
	}
	c.proc.set(c.thread, sleeping)
	<-ended
}

// Without the wait, the kernel would process the answer after the invalidation, and go on to use
// the old attributes.
func TestInvalidation_ComesAfterTheAnswerToACreateOrSetattr(t *testing.T) {
	c := newCreator(t)
	k := &kernel{dropped: make(map[uint64]int)}
	c.kernel = k
	ino, _, valid := c.create("f")
	if valid == 0 {
		t.Fatal("the kernel may not cache the attributes of a new file")
	}
	c.waits("after a create", func() { c.DropAttr(ino) })
	if c.setattr(ino, fuse.FATTR_MODE) == 0 {
		t.Fatal("the kernel may not cache the attributes after a chmod")
	}
	c.waits("after a chmod", func() { c.DropAttr(ino) })
	if k.dropped[uint64(ino)] != 4 {
		t.Errorf("the kernel was told %d times", k.dropped[uint64(ino)])
	}
	// Where nobody may read kernel stacks, the kernel has to ask again.
	c.unprocessed = newUnprocessed(t.TempDir())
	if _, _, valid := c.create("g"); valid != 0 {
		t.Errorf("the attributes are valid for %v", valid)
	}
}

// The answer to a SETATTR may be processed after a later answer to another thread. So whoever
// changes the file meanwhile, or reads it for the first time, has to wait.
func TestOthers_WaitUntilTheAnswerToASetattrIsProcessed(t *testing.T) {
	c := newCreator(t)
	ino, fh, _ := c.create("f")
	for what, fn := range map[string]func(){
		"open with O_TRUNC": func() {
			c.ok("open", c.Open(nil, &fuse.OpenIn{InHeader: header(uint64(ino)), Flags: unix.O_WRONLY | unix.O_TRUNC}, new(fuse.OpenOut)))
		},
		"write": func() { // io_submit(2)
			_, status := c.Write(nil, &fuse.WriteIn{InHeader: header(uint64(ino)), Fh: fh, Flags: unix.O_RDWR}, []byte("x"))
			c.ok("write", status)
		},
	} {
		if c.setattr(ino, fuse.FATTR_MODE) == 0 {
			t.Errorf("before %s: the kernel may not cache the attributes", what)
		}
		c.waits(what, fn)
	}
	if c.setattr(ino, fuse.FATTR_SIZE) != 0 {
		t.Error("the kernel may cache the attributes after a truncation")
	}
	c.setattr(ino, fuse.FATTR_MODE)
	c.waits("the first read", func() {
		_, status := c.Read(nil, &fuse.ReadIn{InHeader: header(uint64(ino)), Fh: fh, Size: 10}, make([]byte, 10))
		c.ok("read", status)
	})
	if c.setattr(ino, fuse.FATTR_MODE) != 0 {
		t.Error("the kernel may cache the attributes after a chmod, although it may have old pages")
	}
}

// With io_submit(2), a thread writes several times at once, and others may call stat(2) meanwhile.
func TestAttributesFromBeforeAWrite_AreForgotten(t *testing.T) {
	c := newCreator(t)
	k := &kernel{dropped: make(map[uint64]int)}
	c.kernel = k
	ino, fh, _ := c.create("f")
	write := func() {
		_, status := c.Write(nil, &fuse.WriteIn{InHeader: header(uint64(ino)), Fh: fh, Flags: unix.O_RDWR}, []byte("x"))
		c.ok("write", status)
	}
	c.proc.set(c.thread, sleeping)
	before, _, _ := c.fs.Known(ino)
	write()
	for range 2 { // two answers that were begun before the write
		a := before
		if c.tell(&a); a.Mtime == before.Mtime {
			t.Error("the kernel is told the mtime from before the write")
		}
	}
	c.setattr(ino, fuse.FATTR_MODE)
	first := make(chan struct{})
	go func() {
		write()
		close(first)
	}()
	c.waits("the second write", func() {
		for k.drops(ino) == 0 { // until the first one has begun to invalidate
			runtime.Gosched()
		}
		write()
	})
	<-first
	if write(); k.drops(ino) == 0 {
		t.Error("the attributes were not invalidated")
	}
	told := k.drops(ino)
	if write(); k.drops(ino) != told {
		t.Error("a write invalidates attributes that the kernel does not have")
	}
}
