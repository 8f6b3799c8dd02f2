package writeback

import (
	"reflect"
	"testing"

	"dfs/fs"
	"dfs/fs/internal/ledger"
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

func TestNextProcess_KnowsWhichFilesHaveLostTheirData(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		const removed, namedAgain, handedOver = 5, 6, 7
		l := ledger.Private()
		r.InheritErrors([]*ledger.Change{l.AddChange(removed, false, true), l.AddChange(namedAgain, false, true),
			l.AddChange(namedAgain, true, false)})
		r.InheritDropped([]fs.Ino{handedOver})
		r.wantErr(r.Use(removed).CheckWhole(), fs.ErrNotExist)
		r.wantErr(r.Use(handedOver).CheckWhole(), fs.ErrNotExist)
		r.wantErr(r.Use(namedAgain).CheckWhole(), nil)
		r.wantErr(r.losses.ForRename(namedAgain), ErrDied)
	})
}

func TestInode_IsRestoredAsItWasSaved(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n, saved := r.Use(7), ledger.Inode{Attr: fs.Attr{Ino: 7, Size: 1}, Gone: true, HadStores: true, StalePages: true}
		if n.Restore(&saved); !reflect.DeepEqual(n.Save(), saved) {
			t.Errorf("got %+v", n.Save())
		}
	})
}

func TestWriter_IsNotIdleWithAJournal(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		if r.create("f"); r.IsIdle() {
			t.Error("the creation would be lost by a handover")
		}
	})
}
