package writeback

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

func TestWrite_IsNotBufferedUnderTheLeaseOfAnEndedSession(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		wr := write{n: r.createSynced("f"), session: r.client.Session()}
		r.endSession()
		_, _, err := wr.addDirty(t.Context(), []byte("x"), 0, 0)
		r.wantErr(err, fs.ErrFenced)
	})
}

func TestWriteAtAnOffset_IsRefusedOnceTheFileIsAppendOnly(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		must.Get(r.DoFlushed(t.Context(), n.ino,
			&fs.Setxattr{Ino: n.ino, Name: fs.XattrInodeFlags, Value: fs.AppendOnly.Encode(), Flags: fs.XattrSetFlags}))
		_, err := n.Write(t.Context(), []byte("x"), 0, false, 0)
		r.wantErr(err, fs.ErrPermission)
	})
}

func TestOldPageOfAMapping_DoesNotUndoTheLastStepOfAWrite(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.cfg.Mappings.BeginRead(n.ino, 0)()
		r.write(n, make([]byte, stepMax+1), 0)
		if got := must.Get(r.cfg.Mappings.Changed(n.ino, stepMax, []byte{1})); len(got) > 0 {
			t.Errorf("%v is written back", got)
		}
	})
}

// The end of the session has not found the file, so nothing else would drop the data.
func TestFirstWrite_IsDroppedIfItsSessionEndsWhileItIsBuffered(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		wr := write{n: r.createSynced("f"), origin: r.client.Origins.Current()}
		synctest.Wait()
		r.cfg.Now = func() time.Time {
			r.client.Origins.End(false, 0)
			return time.Now()
		}
		_, _, err := wr.addDirty(t.Context(), []byte("x"), 0, 0)
		if r.wantErr(err, fs.ErrFenced); wr.n.IsUnflushed() {
			t.Error("the next session would flush the data")
		}
	})
}
