package writeback

import (
	"testing"

	"dfs/fs"
	"dfs/fs/vfs/dirty"
)

// After a crash, the record decides whether a rename of the file fails.
func TestLedgerRecord_SaysWhetherDataIsUnflushed(t *testing.T) {
	n := newRig(t).Use(7)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pending = &fs.Setattr{Set: fs.SetMtime}
	for _, n.dirty = range []dirty.Segments{nil, {{Data: []byte("new")}}, nil} {
		if n.updateRecord(); n.record.Content != (n.dirty != nil) {
			t.Errorf("with the data %v, the record has Content %t", n.dirty, n.record.Content)
		}
	}
}
