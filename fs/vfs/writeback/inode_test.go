package writeback

import (
	"reflect"
	"testing"
	"testing/synctest"

	"dfs/fs"
)

func TestInodeWithoutALease_IgnoresOlderReplies(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n, newest := r.Use(7), fs.Attr{Ino: 7, Version: 5, Size: 10, Atime: 5}
		n.Observe(newest)
		n.Observe(fs.Attr{Ino: 7, Version: 4})
		r.ObserveAtime(fs.Attr{Ino: 7, Version: 4, Atime: 4})
		if got := n.Attr(); !reflect.DeepEqual(got, newest) {
			t.Errorf("the attributes are %+v", got)
		}
		n.Overlay(make([]byte, 1), 0, func(m Missing) {
			if m.Version != newest.Version {
				t.Errorf("a read accepts extents of version %d", m.Version)
			}
		})
	})
}

func TestDirtyDataOfAFileThatIsGone_IsReportedAndLeavesTheKernel(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.write(n, []byte("x"), 0)
		drops := r.kernel.attrs.Load()
		r.Gone(n.ino)
		if r.wantErr(r.losses.ForRename(n.ino), fs.ErrStale); r.kernel.attrs.Load() == drops {
			t.Error("the kernel keeps the size of the lost write")
		}
		n.Open(false) // it has come back into the subtree
		r.wantErr(n.Usable(), nil)
	})
}

func TestRemovalOfAFileWithAnUnreportedPin_ReportsThePinAtOnce(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.client.Pins.HoldUnreported(7)
		r.NameRemovedFrom(fs.RootIno, fs.Attr{Ino: 7})
		if synctest.Wait(); r.client.Pins.IsUnreported(7) {
			t.Error("the leader may delete the open file")
		}
	})
}

func TestBareChmodOfAFileThatIsGone_IsLost(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.write(n, []byte("x"), 0)
		r.packUnstarted(n)
		r.setattr(t.Context(), n, fs.Setattr{Set: fs.SetMode})
		r.Gone(n.ino)
		r.wantErr(r.losses.ForSync(), fs.ErrStale)
		r.wantErr(n.Usable(), fs.ErrStale)
	})
}

func TestRemovalOfOneName_SetsTheCtimeOfAFileWithDirtyData(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.write(n, []byte("x"), 0)
		a := n.Attr()
		a.Ctime++
		if r.NameRemovedFrom(fs.RootIno, a); n.Attr().Ctime != a.Ctime {
			t.Error("the flush would set the ctime back")
		}
	})
}
