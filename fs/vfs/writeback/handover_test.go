package writeback

import (
	"reflect"
	"testing"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

// After a crash, the record decides whether a rename of the file fails.
func TestNextProcess_KnowsWhichFilesHaveLostTheirData(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		const removed, namedAgain, handedOver = 5, 6, 7
		l := ledger.Private()
		unsynced := l.AddChange(namedAgain, false) // as 0.5.0 leaves it
		unsynced.Unsynced.Store(true)
		r.InheritErrors([]*ledger.Change{l.AddChange(removed, true), l.AddChange(namedAgain, true), unsynced})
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
