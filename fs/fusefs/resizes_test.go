package fusefs

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

const (
	statting   = "[<0>] fuse_do_getattr+0x1/0x2 [fuse]\n[<0>] entry_SYSCALL_64_after_hwframe+0x1/0x2\n"
	truncating = "[<0>] do_truncate+0x1/0x2\n[<0>] entry_SYSCALL_64_after_hwframe+0x1/0x2\n"
)

func TestAdmit_RefusesFromTheAnnouncementUntilTheResizeIsProcessed(t *testing.T) {
	const resizer, other, ino = 7, 8, 42
	z := newResizes(newFakeProc(t).dir)
	refuses := func(when string) {
		t.Helper()
		if z.admit(other, ino) || z.getattrs.has(ino) {
			t.Errorf("a GETATTR was admitted %s", when)
		}
	}
	z.announced.add(resizer, ino)
	refuses("after the announcement")
	z.sentNext(resizer, OpSetattr)
	refuses("when the SETATTR arrived")
	end := z.begin(resizer, ino)
	refuses("during the SETATTR")
	end()
	refuses("before the answer was processed")
	z.sentNext(resizer, OpFlush)
	if !z.admit(other, ino) || !z.getattrs.has(ino) {
		t.Error("a GETATTR was refused after the resize")
	}
}

func TestAwaitAll_WaitsForEachThreadButNotForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ino = 42
		p := newFakeProc(t)
		z := newResizes(p.dir)
		for _, thread := range []uint32{7, 8, 9} {
			p.set(thread, statting)
			z.admit(thread, ino)
		}
		p.set(7, truncating)
		time.AfterFunc(processingMax/2, func() { z.sentNext(8, OpFlush) })
		start := time.Now()
		z.getattrs.awaitAll(ino)
		if took := time.Since(start); took < processingMax || took > processingMax+processingPoll || z.getattrs.has(ino) {
			t.Errorf("after %v, the answers are %v", took, z.getattrs.all())
		}
	})
}

func TestMayHaveGrown_OnlyBeyondWhatThisMountHasDone(t *testing.T) {
	const ino = 42
	var p pages
	sized := func(size uint64) *fs.Attr { return &fs.Attr{Ino: ino, Size: size} }
	kernelHas := func(size uint64, after string) {
		t.Helper()
		if p.mayHaveGrown(sized(size)) || !p.mayHaveGrown(sized(size+1)) {
			t.Errorf("after %s, the kernel's least size is not %d", after, size)
		}
	}
	p.opened(sized(10))
	kernelHas(0, "OPEN")
	p.filled(ino, 20, 5)
	kernelHas(25, "WRITE")
	p.changed(sized(15))
	kernelHas(15, "SETATTR")
	p.look(sized(30))
	kernelHas(15, "a larger size that the kernel may ignore")
	p.look(sized(5))
	kernelHas(5, "a smaller size")
	p.opened(sized(0))
	kernelHas(0, "OPEN with O_TRUNC")
}
