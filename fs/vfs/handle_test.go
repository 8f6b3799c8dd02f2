package vfs

import (
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

func TestRemovedDirectory_ReadsAsEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 60})
		m := w.mount(t, Config{})
		a, err := m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "d", 0o755)
		if err != nil {
			t.Fatal(err)
		}
		d, err := m.OpenDir(ctxT(t), a.Ino)
		if err != nil {
			t.Fatal(err)
		}
		if err := m.Rmdir(ctxT(t), fs.RootIno, "d"); err != nil {
			t.Fatal(err)
		}
		if err := d.Read(ctxT(t), 0, func(fs.Dirent) bool { t.Error("an entry"); return true }); err != nil {
			t.Fatal(err)
		}
		d.Release()
		mustBeErr(t, d.Read(ctxT(t), 0, nil), fs.ErrClosed)
		must.Happen(t, waitMax, "the directory is reaped", func() bool {
			_, err := m.Getattr(ctxT(t), a.Ino)
			return fs.CodeOf(err) == fs.CodeNotExist
		})
	})
}
