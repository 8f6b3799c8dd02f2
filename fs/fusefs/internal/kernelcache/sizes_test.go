package kernelcache

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/internal/ledger"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

func TestNoteSize_ARaiseDoesNotUndoATruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pages{ledger: ledger.Private()}
		long, short := &fs.Attr{Ino: 42, Version: 1, Size: 100}, &fs.Attr{Ino: 42, Version: 2, Size: 10}
		waits := func(want time.Duration) {
			t.Helper()
			start := time.Now()
			p.NoteSize(short)
			if took := time.Since(start); took < want || took > want+raisePoll {
				t.Errorf("the truncation waited for %v, want %v", took, want)
			}
		}
		p.Opened(long, true)
		size, invalidations := p.beginRaise(long)
		waits(raiseWaitMax)
		time.AfterFunc(raiseWaitMax/2, func() { p.endRaise(long.Ino, size, false, invalidations) })
		waits(raiseWaitMax / 2)
		if size, _ := p.beginRaise(long); size != short.Size {
			t.Errorf("after the truncation, older attributes raise the size to %d", size)
		}
	})
}

// The kernel may not have processed the reply to the WRITE yet. Then the raise makes it ignore the
// GETATTR, and it would keep a last page that ends in zeros.
func TestRaiseSize_DropsThePagesAfterAWriteOfThisMountToo(t *testing.T) {
	c, k, a, h := newFile(t)
	ino := uint64(a.Ino)
	in := fuse.WriteIn{InHeader: fuse.InHeader{NodeId: ino}}
	if st := c.conn.Do(protocol.OpWrite, nil, &in.InHeader, func(r *protocol.Request) error {
		_, err := c.Write(r, h, unix.O_RDWR, &in, []byte("abc"))
		return err
	}); st != fuse.OK {
		t.Fatal(st)
	}
	a, err := c.conn.FS.Getattr(t.Context(), a.Ino)
	if err != nil {
		t.Fatal(err)
	}
	c.BeforeReply(&a)
	before := k.dropped[ino]
	if c.raiseSize(&a, func() {}); len(k.raised) != 1 || k.dropped[ino] == before {
		t.Errorf("the size was raised to %v, and the pages were not dropped", k.raised)
	}
}
