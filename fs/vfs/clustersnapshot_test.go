package vfs

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/journal"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// A mount tells of new directories only when it commits them, and it has many transactions of them here,
// one below the other. A snapshot must wait for all, and for the data of the last file.
func TestClusterSnapshot_HasWhatMountsHaveNotCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{FlushAge: time.Hour})
		m.create("warm") // this brings the lease on the root
		dir := fs.RootIno
		for depth := range fs.JournalMax {
			a, err := m.Mkdir(ctxT(t), Caller{}, dir, "d", 0o755)
			if err != nil {
				t.Fatal(err)
			}
			for i := range journal.OpsMax {
				if _, err := m.Mkdir(ctxT(t), Caller{}, a.Ino, fmt.Sprint(i), 0o755); err != nil {
					t.Fatalf("directory %d at depth %d: %v", i, depth, err)
				}
			}
			dir = a.Ino
		}
		file, h, err := m.Create(ctxT(t), Caller{}, dir, "file", 0o644, rw)
		if err != nil {
			t.Fatal(err)
		}
		h.mustWrite(t, []byte("the last change"), 0)
		if err := w.meta.CreateSnapshot(ctxT(t), "s", 1); err != nil {
			t.Fatal(err)
		}
		h.mustWrite(t, []byte("THE"), 0)
		h.Release()
		s, err := m.OpenReader(ctxT(t), file.Ino.In(1))
		if err != nil {
			t.Fatal(err)
		}
		defer s.Release()
		p := make([]byte, 100)
		if n, err := s.Read(ctxT(t), p, 0); err != nil || string(p[:n]) != "the last change" {
			t.Errorf("the snapshot has %q, %v", p[:n], err)
		}
		list, err := ReadPast(ctxT(t), m.FS, dir.In(fs.SnapshotList), func(ctx context.Context, r fs.Reader) (fs.Listing, error) {
			return r.Readdir(ctx, dir.In(fs.SnapshotList), 0, 10)
		})
		if err != nil || len(list.Entries) != 1 || list.Entries[0].Name != "s" {
			t.Errorf("the snapshots of the directory are %+v, %v", list, err)
		}
	})
}

func TestMayUsePastUnknown_RefusesAFileWhosePermissionsHaveChanged(t *testing.T) {
	for name, change := range map[string]fs.Setattr{
		"mode":  {Set: fs.SetMode, Mode: 0o600},
		"owner": {Set: fs.SetUID, UID: 7},
		"group": {Set: fs.SetGID, GID: 7},
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			m, ctx := w.leased(t, Config{}), ctxT(t)
			ino := m.stored("f", nil).Ino()
			setattr(t, m, ino, fs.Setattr{Set: fs.SetMode, Mode: 0o660})
			must.Succeed(t, w.meta.CreateSnapshot(ctx, "s", 1))
			then, at := m.attr(ino), Place{Dir: fs.RootIno, Name: "f"}
			then.Ino = ino.In(1)
			mustBeErr(t, m.MayUsePastUnknown(ctx, &then, at, state.PermRead), nil)
			must.Get(m.Setattr(ctx, ino, change))
			mustBeErr(t, m.MayUsePastUnknown(ctx, &then, at, state.PermRead), fs.ErrAccess)
		})
	}
}

func TestFileInASnapshot_HasThePermissionsOfItsInodeAfterARename(t *testing.T) {
	race(t, Config{}, func(t *testing.T, w *world, _, owner *mount) {
		w.wrap = func(line fs.Meta) fs.Meta { return uncachedReads{line} }
		m, ctx, ino := w.mount(t, Config{}), ctxT(t), owner.stored("f", nil).Ino()
		setattr(t, owner, ino, fs.Setattr{Set: fs.SetMode, Mode: 0o660})
		must.Succeed(t, w.meta.CreateSnapshot(ctx, "s", 1))
		then, at := owner.attr(ino), Place{Dir: fs.RootIno, Name: "f"}
		then.Ino = ino.In(1)
		owner.mustRename("f", "g")
		writers := strings.ReplaceAll(groupACL, "\x00\x04\x00\x07", "\x00\x06\x00\x07") // u:7:rw-
		writers = strings.ReplaceAll(writers, "\x10\x00\x04", "\x10\x00\x06")           // m::rw-, so the mode stays
		must.Succeed(t, owner.Setxattr(ctx, ino, fs.XattrACLAccess, []byte(writers), 0))
		mayRead := func(uid uint32) error { return m.MayUsePast(ctx, &state.User{UID: uid}, &then, at, state.PermRead) }
		for _, step := range []string{"getattr", "getxattr"} {
			m.sw.set(step, errFinal)
			mustBeErr(t, mayRead(7), errFinal)
			m.sw.set(step, nil)
		}
		mustBeErr(t, mayRead(7), nil)
		mustBeErr(t, mayRead(8), fs.ErrAccess)
		mustBeErr(t, m.MayUsePastUnknown(ctx, &then, at, state.PermRead), fs.ErrAccess)
	})
}

func TestFileInASnapshot_HasNoPresentOnceItIsRemovedOrItsDirectoryIsAFile(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		m.switchTrashOff()
		ctx, ino, at := ctxT(t), m.stored("f", nil).Ino(), Place{Dir: fs.RootIno, Name: "f"}
		if below := must.Get(m.PlaceBelow(ctx, ino.In(1), at, "name")); below != (Place{}) {
			t.Errorf("the place below a file is %+v", below)
		}
		then := setattr(t, m, ino, fs.Setattr{Set: fs.SetMode, Mode: 0o600})
		then.Ino = ino.In(1)
		must.Succeed(t, m.Unlink(ctx, fs.RootIno, "f")) // it is still open
		mustBeErr(t, m.MayUsePast(ctx, &state.User{UID: then.UID}, &then, at, state.PermRead), nil)
		mustBeErr(t, m.MayUsePast(ctx, &state.User{UID: 7}, &then, at, state.PermRead), fs.ErrAccess)
	})
}
