package writeback

import (
	"bytes"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/dirty"
)

// syncedLarge returns a file of 100,000 bytes. The last 5,000 are in the metadata, and must not stay there.
func (r *rig) syncedLarge() *Inode {
	n := r.create("f")
	r.writeSynced(n, make([]byte, 95_000), 0)
	r.writeSynced(n, make([]byte, 5000), 95_000)
	if !r.offloads.has(n.ino) {
		r.t.Fatal("there is no data to move")
	}
	return n
}

func TestFlush_SucceedsAfterWaitingForAnOffloadThatFails(t *testing.T) {
	r := newRig(t)
	n := r.syncedLarge()
	r.full.Store(true)
	cursor := n.NewCursor()
	if !n.redirty(t.Context()) {
		t.Fatal("there is no data to move")
	}
	r.must(n.Flush(t.Context()))
	r.must(n.LateError(&cursor))
	segs, _, err := n.inlineData(t.Context(), []fs.Range{{To: 100_000}})
	if err != nil || segs.Bytes() != 5000 {
		t.Errorf("the metadata has %d bytes: %v", segs.Bytes(), err)
	}
}

// If another mount has replaced such data, this mount must not write it again.
func TestOffload_DoesNotBringBackWhatAnotherMountHasReplaced(t *testing.T) {
	r := newRig(t)
	n, other, theirs := r.syncedLarge(), r.another(), bytes.Repeat([]byte{1}, 100)
	other.writeSynced(other.open(n.ino), theirs, 96_000)
	r.offloads.add(n.ino, []dirty.Segments{{{Off: 95_000, Data: make([]byte, 5000)}}}, time.Time{})
	_, done, err := n.acquire(t.Context())
	r.must(err)
	defer done()
	if !n.redirty(t.Context()) || n.dirty[0].Off != 96_000 || n.dirty.Bytes() != 100 || !bytes.Equal(n.dirty[0].Data, theirs) {
		t.Errorf("%d bytes are to be written, and not only those of the other mount", n.dirty.Bytes())
	}
}
