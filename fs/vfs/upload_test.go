package vfs

import (
	"context"
	"syscall"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

func TestFileWithoutAName_IsChargedToItsDirectoryOnce(t *testing.T) {
	const limit = 100_000
	for name, test := range map[string]func(t *testing.T, upload, old *Handle){
		"an announced length": func(t *testing.T, upload, _ *Handle) {
			must.Succeed(t, upload.CheckRoom(ctxT(t), limit))
			mustBeErr(t, upload.CheckRoom(ctxT(t), limit+1), fs.ErrQuota)
		},
		"an announced length beside another file": func(t *testing.T, upload, old *Handle) {
			old.mustWrite(t, pattern(1, limit/2), 0)
			must.Succeed(t, old.Fsync(ctxT(t), false))
			mustBeErr(t, upload.CheckRoom(ctxT(t), limit/2+1), fs.ErrQuota)
			dir := must.Get(old.f.Lookup(ctxT(t), fs.RootIno, "d")).Ino
			old.Release()
			must.Succeed(t, old.f.Unlink(ctxT(t), dir, "f"), old.f.Sync(ctxT(t)), upload.CheckRoom(ctxT(t), limit))
		},
		"a write": func(t *testing.T, upload, _ *Handle) {
			upload.mustWrite(t, pattern(1, limit), 0)
			_, err := upload.Write(ctxT(t), []byte("x"), limit)
			mustBeErr(t, err, fs.ErrQuota)
		},
		"a replacement": func(t *testing.T, upload, old *Handle) {
			content := pattern(1, limit*9/10)
			upload.mustWrite(t, content, 0)
			before := must.Get(old.f.Getattr(ctxT(t), old.Ino()))
			after, err := upload.MoveInto(ctxT(t), Guard{Ino: before.Ino, Version: before.Version}, Metadata{})
			if err != nil || after.Ino != before.Ino || after.Size != uint64(len(content)) {
				t.Fatalf("the file is %+v, %v", after, err)
			}
			old.mustBe(t, content)
		},
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}})
			m, ctx := w.leased(t, Config{}), ctxT(t)
			dir, old := m.mkdir(fs.RootIno, "d"), m.create("f")
			must.Succeed(t, m.Rename(ctx, fs.RootIno, "f", dir, "f", 0), m.Sync(ctx),
				w.meta.SetQuota(fs.QuotaOf{Path: "/d"}, &fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: limit}}))
			must.Happen(t, waitMax, "the mount knows of the quota", m.client.Nodes.ReserveInodes)
			_, upload, err := m.Tmpfile(ctx, Caller{}, dir, 0o600, syscall.O_RDWR)
			must.Succeed(t, err)
			defer upload.Release()
			test(t, upload, old)
		})
	}
}

// fullCluster is a leader that has no space for any upload.
type fullCluster struct{ fs.Meta }

func (fullCluster) Reserve(context.Context, fs.Session, fs.Addition, fs.Return) (fs.Reservation, error) {
	return fs.Reservation{}, fs.ErrNoSpace
}

func TestLargeUpload_ToAFullClusterIsRefusedBeforeItBegins(t *testing.T) {
	race(t, Config{}, func(t *testing.T, w *world, _, owner *mount) {
		owner.stored("f", nil)
		w.wrap = func(line fs.Meta) fs.Meta { return fullCluster{line} }
		mustBeErr(t, w.mount(t, Config{}).open("f", rw).CheckRoom(ctxT(t), uncheckedMax+1), fs.ErrNoSpace)
	})
}
