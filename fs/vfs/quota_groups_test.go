package vfs

import (
	"slices"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// A reservation for one group must not pay for another one of the same user. Nothing that the mount has
// accepted may be lost.
func TestGroupQuota_IsReportedByTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const full, free = 7, 8
		w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}})
		err := w.meta.SetQuota(fs.QuotaOf{Group: true, GID: full},
			&fs.LimitChange{SetBytes: true, SetInodes: true, Limits: fs.Limits{Bytes: 10_000, Inodes: 3}})
		if err != nil {
			t.Fatal(err)
		}
		m := w.mount(t, Config{}).knows()
		create := func(dir fs.Ino, name string, gid uint32) (*Handle, error) {
			_, h, err := m.Create(ctxT(t), Caller{UID: 1, GID: gid}, dir, name, 0o644, rw)
			if err == nil {
				t.Cleanup(h.Release)
			}
			return h, err
		}
		dir := m.mkdir(fs.RootIno, "project")
		if _, err := m.Setattr(ctxT(t), dir, fs.Setattr{Set: fs.SetGID | fs.SetMode, GID: full, Mode: 0o2777}); err != nil {
			t.Fatal(err)
		}
		outside, inside := must.Get(create(fs.RootIno, "outside", free)), must.Get(create(dir, "a", free))
		outside.mustWrite(t, make([]byte, 20_000), 0)
		inside.mustWrite(t, make([]byte, 10_000), 0)
		_, err = inside.Write(ctxT(t), make([]byte, 1000), 10_000)
		mustBeErr(t, err, fs.ErrQuota)

		outside.mustWrite(t, []byte("dirty"), 20_000)
		_, err = m.Setattr(ctxT(t), outside.Ino(), fs.Setattr{Set: fs.SetGID, GID: full})
		mustBeErr(t, err, fs.ErrQuota)
		outside.mustBe(t, append(make([]byte, 20_000), "dirty"...))

		must.Get(create(fs.RootIno, "b", full))
		must.Get(create(fs.RootIno, "c", free))
		_, err = create(dir, "d", free)
		mustBeErr(t, err, fs.ErrQuota)
		if err := m.Sync(ctxT(t)); err != nil {
			t.Error(err)
		}
		if got := w.usage(t); !slices.Equal(got, []fs.Usage{{Bytes: 10_000, Inodes: 3}}) {
			t.Errorf("the group uses %+v", got)
		}
	})
}

func TestGroupQuota_DoesNotPayForWritesAfterChgrp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}})
		if err := w.meta.SetQuota(fs.QuotaOf{Group: true}, &fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 10_000}}); err != nil {
			t.Fatal(err)
		}
		m := w.mount(t, Config{}).knows()
		h := m.create("f")
		h.mustWrite(t, make([]byte, 10), 0)
		if _, err := m.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetGID, GID: 8}); err != nil {
			t.Fatal(err)
		}
		h.mustWrite(t, make([]byte, 20_000), 10)
		h.mustFlush(t)
		h.mustBe(t, make([]byte, 20_010))
	})
}
