package vfs

import (
	"errors"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
)

// These are the tests of latereply_test.go for names and directories.

func (m *mount) mustMake(parent fs.Ino, name string, typ fs.FileType) fs.Ino {
	m.t.Helper()
	a, err := m.FS.create(ctxT(m.t), Caller{}, fs.Create{Parent: parent, Name: name, Type: typ, Mode: 0o755})
	if err != nil {
		m.t.Fatal(err)
	}
	return a.Ino
}

// mustFind checks what a name means; 0: nothing.
func (m *mount) mustFind(parent fs.Ino, name string, want fs.Ino) {
	m.t.Helper()
	if a, err := m.Lookup(ctxT(m.t), parent, name); a.Ino != want || err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.t.Errorf("%q is inode %d, want %d: %v", name, a.Ino, want, err)
	}
}

func TestLateReply_ToARenameDoesNotMoveTheNextFileOfThatName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).mount(t, Config{WriteThrough: true})
		from, to := m.mustMake(fs.RootIno, "from", fs.TypeDir), m.mustMake(fs.RootIno, "to", fs.TypeDir)
		first := m.mustMake(from, "x", fs.TypeRegular)
		deliver := m.holdReply(func() error { return m.Rename(ctxT(t), from, "x", to, "y", 0) })
		second := m.mustMake(from, "x", fs.TypeRegular)
		m.mustFind(from, "x", second)
		deliver()
		m.mustFind(to, "y", first)
		m.mustFind(from, "x", second)
	})
}

func TestLateReply_ToACreateDoesNotHideTheNameAfterARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).mount(t, Config{WriteThrough: true})
		dir := m.mustMake(fs.RootIno, "d", fs.TypeDir)
		m.holdReply(func() error {
			_, err := m.Mknod(ctxT(t), Caller{}, dir, "f", fs.TypeRegular, 0o644, 0)
			return err
		})
		_, h, err := m.Create(ctxT(t), Caller{}, dir, "f", 0o644, rw)
		if err != nil {
			t.Fatal(err)
		}
		h.Release()
	})
}

func TestLateReply_ToAMkdirDoesNotEmptyTheDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).mount(t, Config{WriteThrough: true})
		op := fs.Create{Parent: m.mustMake(fs.RootIno, "p", fs.TypeDir), Name: "d", Type: fs.TypeDir, Mode: 0o755}
		if err := m.fillCreate(ctxT(t), Caller{}, &op); err != nil {
			t.Fatal(err)
		}
		deliver := m.holdReply(func() error {
			_, err := m.writer.Do(ctxT(t), &op)
			return err
		})
		file := m.mustMake(op.Ino, "f", fs.TypeRegular)
		deliver()
		m.mustFind(op.Ino, "f", file)
	})
}

// The leader decides when a directory moves to another parent.
func TestLateReply_ToAMoveDoesNotHideWhatTheJournalHasRenamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{})
		from, to := m.mustMake(fs.RootIno, "from", fs.TypeDir), m.mustMake(fs.RootIno, "to", fs.TypeDir)
		m.mustMake(from, "sub", fs.TypeDir)
		if err := m.Sync(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		deliver := m.holdReply(func() error { return m.Rename(ctxT(t), from, "sub", to, "sub", 0) })
		if err := m.Rename(ctxT(t), fs.RootIno, "from", fs.RootIno, "renamed", 0); err != nil {
			t.Fatal(err)
		}
		deliver()
		m.mustFind(fs.RootIno, "renamed", from)
	})
}

func TestLateReply_ToAChownIsSeenWhileTheJournalChangesTheDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{})
		dir := m.mustMake(fs.RootIno, "d", fs.TypeDir)
		if err := m.Sync(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		deliver := m.holdReply(func() error {
			_, err := m.client.Transact(ctxT(t), []fs.Op{&fs.Setattr{Ino: dir, Set: fs.SetUID, UID: 7, Time: 1}})
			return err
		})
		m.mustMake(dir, "f", fs.TypeRegular)
		deliver()
		if a, err := m.Getattr(ctxT(t), dir); err != nil || a.UID != 7 {
			t.Errorf("the owner is %d, %v", a.UID, err)
		}
	})
}
