package writeback

import (
	"testing"

	"dfs/fs"
)

func TestFileWithOnlyAPendingChmod_IsNotCleanForARelease(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.Use(7)
		if n.pending = (&fs.Setattr{Set: fs.SetMode}); r.isClean(n.ino) {
			t.Error("other mounts would see the old mode")
		}
	})
}
