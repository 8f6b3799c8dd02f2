package backup

import (
	"bytes"
	"maps"
	"path/filepath"
	"testing"

	"dfs/cmd/dfs/internal/treediff"
	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/tier"
)

// truncatedFiles returns a world with a dense, a sparse and an empty file. Its leader frees no tails.
func truncatedFiles(t *testing.T, how fs.SetMask) *world {
	w, ctx := newWorld(t), t.Context()
	for name, r := range map[string]fs.Range{"dense": {To: 70_000}, "sparse": {From: 50_000, To: 70_000}, "empty": {}} {
		ino := w.write(fs.RootIno, name, 0o644, r.From, bytes.Repeat([]byte(name), 40_000))
		must.Succeed(t, w.fs.Sync(ctx))
		// The second truncation of a transaction does not count what is left, like that of a huge file.
		must.Get(w.fs.Transact(ctx, nil, &fs.Setattr{Ino: ino, Set: how, Size: 150_000},
			&fs.Setattr{Ino: ino, Set: how | fs.SetAtime | fs.SetMtime, Size: r.To, Atime: 1, Mtime: 1}))
	}
	must.Get(w.fs.Setattr(ctx, fs.RootIno, fs.Setattr{Set: fs.SetAtime | fs.SetMtime, Atime: 1, Mtime: 1}))
	must.Succeed(t, w.fs.Sync(ctx))
	return w
}

func TestRestore_LeavesOutTails(t *testing.T) {
	tier.Slow.Test(t) // a local restore syncs a whole filesystem
	w, d, restored := truncatedFiles(t, fs.SetSize|fs.SetTail), openDir(t), newWorld(t)
	if _, damaged := restored.restore(d.Repository, create(t, d, w, 1).Name); damaged != nil {
		t.Fatal(damaged)
	}
	requireEqual(t, restored.list(), truncatedFiles(t, fs.SetSize).list())
	dir := filepath.Join(t.TempDir(), "new")
	must.Get(d.RestoreLocal(t.Context(), w.restoreConfig(), dir))
	w.compareLocal(w.filesOf(d, "", -1), dir)
}

func TestComparison_TellsATailFromMissingData(t *testing.T) {
	tier.Slow.Test(t)
	ctx, original, other := t.Context(), truncatedFiles(t, fs.SetSize|fs.SetTail), truncatedFiles(t, fs.SetSize)
	dense := must.Get(other.fs.Lookup(ctx, fs.RootIno, "dense"))
	for _, size := range []uint64{1, dense.Size} {
		must.Get(other.fs.Setattr(ctx, dense.Ino, fs.Setattr{Set: fs.SetSize | fs.SetMtime, Size: size, Mtime: 1}))
	}
	must.Succeed(t, other.fs.Sync(ctx))
	withTree := func(w *world, fn func(*treediff.Tree) error) error {
		d := openDir(t)
		return d.withMetadata(ctx, create(t, d, w, 1).Name, t.TempDir(), func(v state.View) error {
			return fn(treediff.OfBackup(v, d.readBlob))
		})
	}
	found := map[string]string{}
	c := &treediff.Comparison{Progress: func(uint64) {}, Report: func(path, difference string) { found[path] += difference }}
	must.Succeed(t, withTree(original, func(a *treediff.Tree) error {
		if sparse := must.Get(a.Lookup(ctx, fs.RootIno, "sparse")); sparse.Used == 20_000 {
			t.Error("the backup has no tail")
		}
		return withTree(other, func(b *treediff.Tree) error { return c.Run(ctx, a, b) })
	}))
	if !maps.Equal(found, map[string]string{"/dense": "has another content"}) {
		t.Errorf("the differences are %v", found)
	}
}
