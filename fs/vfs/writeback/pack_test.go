package writeback

import (
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

func TestTimesOfANewFile_DoNotOvertakeItsData(t *testing.T) {
	for name, write := range map[string]func(*rig, *Inode){
		"of which a part goes into the journal": func(r *rig, n *Inode) {
			r.write(n, []byte("header"), 0)
			r.write(n, blobData, 1<<20)
		},
		"that is in flight": func(r *rig, n *Inode) {
			r.write(n, blobData, 0)
			r.startAll()
		},
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			r.createSynced("gets the lease on the root")
			r.create("earlier") // its flush keeps the next one open
			r.delayOnce("flush.decide.before", nil)
			r.startAll()
			n := r.create("f")
			write(r, n)
			r.setattr(t.Context(), n, fs.Setattr{Set: fs.SetMtime, Mtime: 5})
			if must.Succeed(t, n.Flush(t.Context())); r.committed("f").Mtime != 5 {
				t.Errorf("the mtime is %d", r.committed("f").Mtime)
			}
		})
	}
}

func TestChmod_DoesNotLeaveWithAFullSegmentBeforeOlderData(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.cfg.BlobSize = len(blobData)
		n := r.createSynced("f")
		must.Get(n.Write(t.Context(), []byte("unprivileged"), 0, false, SetID))
		r.chmod(n, 0o4755)
		r.write(n, blobData, 1<<20)
		if must.Succeed(t, n.Flush(t.Context())); r.committed("f").Mode != 0o4755 {
			t.Errorf("the mode is %o", r.committed("f").Mode)
		}
	})
}
