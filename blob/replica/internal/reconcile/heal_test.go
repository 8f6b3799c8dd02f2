package reconcile

import (
	"slices"
	"testing"

	"dfs/blob/replica/internal/damage"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
)

// The Compressor skips a copy in the damage list, so that copy may still be on a disk of the wrong class.
func TestCopyThatIsIntactAgain_WaitsForTheCompressor(t *testing.T) {
	env := &task.Env{KeeperConfig: task.KeeperConfig{Damage: new(damage.List)}}
	compressor := &Compressor{Env: env}
	in := &Inspector{Env: env, settler: &Settler{Env: env, compressor: compressor}}
	returned, neverDamaged := fs.BlobID{Session: 1, Counter: 1}, fs.BlobID{Session: 1, Counter: 2}
	env.Damage.Add(returned)
	in.noteIntact(returned)
	in.noteIntact(neverDamaged)
	if waiting, _ := compressor.backlog.take(anyTime); !slices.Equal(waiting, []fs.BlobID{returned}) || env.Damage.Has(returned) {
		t.Errorf("the copies %v wait, and the damage list has %d", waiting, env.Damage.Len())
	}
}
