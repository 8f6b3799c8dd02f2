package inotify

import (
	"testing"

	"dfs/fs/fusefs/internal/protocol"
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
