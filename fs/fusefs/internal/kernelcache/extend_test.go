package kernelcache

import (
	"testing"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"

	"github.com/hanwen/go-fuse/v2/fuse"
)

func TestSetattr_InvalidatesOnlyForAnExtension(t *testing.T) {
	c, k, a, _ := newFile(t)
	for _, size := range []uint64{40, 40, 10, 0} {
		st := c.conn.Do(protocol.OpSetattr, nil, &fuse.InHeader{NodeId: uint64(a.Ino)}, func(r *protocol.Request) error {
			_, err := c.Setattr(r, fs.Setattr{Set: fs.SetSize, Size: size})
			return err
		})
		if n := k.count(a.Ino); st != fuse.OK || n != 1 {
			t.Fatalf("after a truncation to %d: %v, %d invalidations; want 1", size, st, n)
		}
	}
}

func TestReadDirectly_SendsTheInvalidationOfAWriteEarlyAndAddsNone(t *testing.T) {
	c, k, a, _ := newFile(t)
	want := func(when string, n int) {
		t.Helper()
		if got := k.count(a.Ino); got != n {
			t.Fatalf("%s: %d invalidations, want %d", when, got, n)
		}
	}
	c.BeforeReply(&a)
	c.ReadDirectly(a.Ino, 0, 3)
	want("without a write", 0)
	c.beginWrite(a.Ino)
	c.ReadDirectly(a.Ino, 1, 0)
	want("at the end of the file", 0)
	c.ReadDirectly(a.Ino, 0, 3)
	want("after a read of the new bytes", 1)
	c.raiseSize(&a, func() {}) // for an earlier GETATTR
	c.dropOldAttr(a.Ino)
	c.endWrite(a.Ino, 0, 3, false)
	want("after the write", 1)
	if s, _ := c.kernelSize(a.Ino); !s.extended {
		t.Error("the next GETATTR will not raise the size")
	}
}
