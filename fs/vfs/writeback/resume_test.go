package writeback

import (
	"reflect"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

func TestSuspendedSession_KeepsTheLeasesThatMayHaveWork(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		isMapped, changing := r.createSynced("mapped"), r.createSynced("changing")
		r.cfg.Mappings.BeginRead(isMapped.ino, 0)()
		defer must.Get(r.client.AwaitExclusive(t.Context(), changing.ino))()
		r.releaseLease(changing)
		if !r.hasWork(isMapped.ino) || !r.hasWork(changing.ino) {
			t.Errorf("work of the mapped file: %t; of the changing one: %t", r.hasWork(isMapped.ino), r.hasWork(changing.ino))
		}
		if !r.hasWork(r.create("new").ino) {
			t.Error("a file in the journal has no work")
		}
	})
}

func TestSuspendedSession_NamesTheBaseOfStoresWithoutALease(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.store(n, []byte("x"))
		if got := r.Bases(nil); !reflect.DeepEqual(got, []fs.Base{{Ino: n.ino, Version: r.committed("f").Version}}) {
			t.Errorf("the bases are %+v", got)
		}
	})
}

func TestSuspendedSession_NamesTheVersionOfAnOpenFileWithoutARecord(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.Use(7).Observe(fs.Attr{Ino: 7, Version: 5})
		if got := r.Bases([]fs.Lease{{Ino: 7}}); !reflect.DeepEqual(got, []fs.Base{{Ino: 7, Version: 5}}) {
			t.Errorf("the bases are %+v", got)
		}
	})
}

func TestFileWithDirtyData_HasWork(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		if r.write(n, []byte("x"), 0); !r.hasWork(n.ino) {
			t.Error("a suspended session would release its lease")
		}
	})
}
