package inotify

import (
	"testing"

	"dfs/fs/fusefs/internal/protocol"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// A stand-in that counted as fake would get the attributes of a fake directory: root's, and private.
func TestStandInOfAMovedDirectory_IsNoFakeInode(t *testing.T) {
	for _, n := range []uint64{0, 1, 1<<20 - 2, 1<<20 - 1, 1 << 20} {
		if node := protocol.StandIn(n, 7); isFake(node) || protocol.IsVirtual(node) {
			t.Errorf("stand-in %d has the node id %#x", n, node)
		}
	}
	if !isFake(hiddenIno) || !isFake(hiddenIno+1<<40) {
		t.Error("fake inodes are not recognized")
	}
}

func TestFlushOfTheHelpersHandle_IsNotPassedOn(t *testing.T) {
	f := &handler{} // it has nothing to pass a request to
	if status := f.Flush(nil, &fuse.FlushIn{Fh: replayHandle}); status != fuse.OK {
		t.Error(status)
	}
}
