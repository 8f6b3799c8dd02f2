package access

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// withTrash is withCloneWorld after the leader has started the trash.
func withTrash(t *testing.T, test func(*cloneWorld)) {
	withCloneWorld(t, func(w *cloneWorld) {
		time.Sleep(time.Minute)
		test(w)
	})
}

// remove deletes names one by one, as a process does.
func (w *cloneWorld) remove(process uint64, names ...string) {
	w.Helper()
	ctx := vfs.WithActor(w.Context(), fs.Actor{Known: true, Process: process})
	for _, name := range names {
		if x := w.at(name); x.Attr.IsDir() {
			w.ok(w.writer.Rmdir(ctx, x.Dir.Ino, x.Name))
		} else {
			w.ok(w.writer.Unlink(ctx, x.Dir.Ino, x.Name))
		}
	}
}

// undelete has root bring back a name of the root directory.
func (w *cloneWorld) undelete(name, to string, o RestoreOptions) (Restored, error) {
	r := Restoration{From: pathOf(".snapshots/.trash/" + name), To: fs.Name{Dir: fs.RootIno, Name: to}, RestoreOptions: o}
	return (&Tree{FS: w.mount(""), User: User{Root: true}}).Restore(w.Context(), r, nil)
}

func TestRestore_BringsBackWhatOneRemovalTook(t *testing.T) {
	withTrash(t, func(w *cloneWorld) {
		w.dir("d", 0o750, 3, 4)
		w.dir("d/sub", 0o755, 0, 0)
		linked := w.file("d/a", 0o640, 3, 4, "content")
		w.file("d/lock", 0o644, 0, 0, "")
		for _, name := range []string{"b", "c"} {
			must.Get(w.writer.Link(w.Context(), linked, w.at("d/sub").Attr.Ino, name))
		}
		w.remove(1, "d/lock")
		w.remove(2, "d/a")
		w.many("d/slow", 130)
		for i := range 130 { // over an hour
			time.Sleep(30 * time.Second)
			w.remove(2, fmt.Sprint("d/slow/", i))
		}
		w.remove(2, "d/slow")
		w.remove(2, "d/sub/b", "d/sub/c", "d/sub", "d")
		if r, err := w.undelete("d", "d", RestoreOptions{}); err != nil || r.Earlier != 1 || w.at("d/lock").Attr.Ino != 0 {
			w.Fatalf("%+v, %v", r, err)
		}
		a := w.at("d/a").Attr
		if a.Nlink != 3 || a.Ino != w.at("d/sub/c").Attr.Ino || a.Mode != 0o640 || a.UID != 3 || a.Size != 7 {
			w.Errorf("the file with three names is %+v", a)
		}
		must.Get(w.undelete("d", "all", RestoreOptions{All: true}))
		if got := slices.Collect(maps.Keys(w.describe("all"))); len(got) != 6+131 {
			w.Errorf("with the earlier files there are %q", got)
		}
	})
}

func TestRestore_OfAllMergesPagesOfEarlierFiles(t *testing.T) {
	withTrash(t, func(w *cloneWorld) {
		const files = 2500
		w.many("d", files)
		for i := range files {
			w.remove(uint64(1+i%3), fmt.Sprint("d/", i))
		}
		w.remove(1, "d")
		must.Get(w.undelete("d", "d", RestoreOptions{All: true}))
		if got := len(w.describe("d")); got != files+1 {
			w.Errorf("%d names are back", got)
		}
	})
}

func TestRestore_RestoresNothingUnlessItIsExact(t *testing.T) {
	for name, remove := range map[string]func(w *cloneWorld){
		"another process has emptied it": func(w *cloneWorld) {
			w.remove(1, "d/db", "d/db-journal", "d/sub/f")
			w.remove(2, "d/sub", "d")
		},
		"the process is unknown": func(w *cloneWorld) { w.remove(0, "d/db", "d/db-journal", "d/sub/f", "d/sub", "d") },
		"the process has committed before": func(w *cloneWorld) {
			w.remove(1, "d/db-journal", "d/db", "d/sub/f", "d/sub", "d")
		},
		"a server has deleted a file long before": func(w *cloneWorld) {
			w.remove(1, "d/sub/f")
			time.Sleep(2 * time.Minute)
			w.remove(1, "d/db", "d/db-journal", "d/sub", "d")
		},
		"a part has no trash": func(w *cloneWorld) {
			w.ok(w.writer.Setxattr(w.Context(), w.at("d/sub").Attr.Ino, fs.XattrTrash, []byte(fs.TrashOff), 0))
			w.remove(1, "d/db", "d/db-journal", "d/sub/f", "d/sub", "d")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTrash(t, func(w *cloneWorld) {
				w.dir("d", 0o755, 0, 0)
				w.dir("d/sub", 0o755, 0, 0)
				for _, file := range []string{"d/db", "d/db-journal", "d/sub/f"} {
					w.file(file, 0o644, 0, 0, "x")
				}
				remove(w)
				if _, err := w.undelete("d", "d", RestoreOptions{}); !errors.Is(err, ErrInexact) || w.at("d").Attr.Ino != 0 {
					w.Errorf("%v; there is %+v", err, w.at("d").Attr)
				}
				if _, err := w.undelete("d", "d", RestoreOptions{All: true}); err != nil || w.at("d/db").Attr.Size != 1 {
					w.Errorf("all that the trash has: %v", err)
				}
			})
		})
	}
}

func TestRestore_TellsTheRequestsOfAnAccountApart(t *testing.T) {
	withTrash(t, func(w *cloneWorld) {
		tree, account := &Tree{FS: w.writer, User: User{Root: true}}, &Account{Name: "app"}
		request := func() context.Context { return account.Acting(w.Context()) }
		for _, dir := range []string{"whole", "piecemeal"} {
			w.dir(dir, 0o755, 0, 0)
			w.file(dir+"/old", 0o644, 0, 0, "x")
			w.file(dir+"/f", 0o644, 0, 0, "x")
			w.ok(tree.Delete(request(), pathOf(dir+"/old"), nil))
		}
		w.ok(tree.RemoveAll(request(), pathOf("whole"), nil))
		r, err := w.undelete("whole", "whole", RestoreOptions{})
		if err != nil || r.Earlier != 1 || w.at("whole/old").Attr.Ino != 0 || w.at("whole/f").Attr.Size != 1 {
			w.Errorf("after one request for the tree: %+v, %v", r, err)
		}
		w.ok(tree.Delete(request(), pathOf("piecemeal/f"), nil))
		w.ok(tree.Delete(request(), pathOf("piecemeal"), nil))
		if _, err := w.undelete("piecemeal", "piecemeal", RestoreOptions{}); !errors.Is(err, ErrInexact) {
			w.Errorf("after one request for each name: %v", err)
		}
	})
}

func TestRestore_FailsIfTheTrashIsEmptiedMeanwhile(t *testing.T) {
	withTrash(t, func(w *cloneWorld) {
		w.dir("d", 0o755, 0, 0)
		w.file("d/f", 0o644, 0, 0, "")
		dir := w.at("d").Attr.Ino
		must.Get(w.writer.Setattr(w.Context(), dir, fs.Setattr{Set: fs.SetUID, UID: 5}))
		w.remove(1, "d/f", "d")
		w.beforeCommit = func(n int32) {
			if n == 1 { // only the file is root's
				w.ok(w.writer.EmptyTrash(w.Context(), fs.RootIno, 0))
				time.Sleep(5 * time.Second)
			}
		}
		if _, err := w.undelete("d", "d", RestoreOptions{}); !errors.Is(err, ErrInexact) || w.at("d").Attr.Ino != 0 {
			w.Errorf("%v; there is %+v", err, w.at("d").Attr)
		}
	})
}

func TestRestore_OpensNoFileToAnotherGroup(t *testing.T) {
	const owner, team, web = 1001, 50, 33
	withTrash(t, func(w *cloneWorld) {
		dir := w.dir("d", 0o755, owner, team)
		tree := &Tree{FS: w.writer, User: User{UID: owner, GID: team, Groups: []uint32{team}}, ShowsPast: true}
		for mode, want := range map[uint32]uint32{0o640: 0o600, 0o604: 0o600, 0o664: 0o644} {
			name := fmt.Sprint(mode)
			w.file("d/"+name, mode, owner, web, "secret")
			w.remove(1, "d/"+name)
			r := Restoration{From: pathOf("d/.snapshots/.trash/" + name), To: fs.Name{Dir: dir, Name: name}}
			must.Get(tree.Restore(w.Context(), r, nil))
			if a := w.at("d/" + name).Attr; a.Mode != want || a.GID != team {
				w.Errorf("a file with the mode %o is back as %+v", mode, a)
			}
		}
	})
}

func TestPast_IsOnlyForOwnersAndWriters(t *testing.T) {
	const owner, team = 1001, 50
	users := map[string]User{"owner": {UID: owner}, "writer": {UID: 1002, Groups: []uint32{team}}, "reader": {UID: 1003}}
	withTrash(t, func(w *cloneWorld) {
		ctx := w.Context()
		chmod := func(name string, mode uint32) {
			must.Get(w.writer.Setattr(ctx, w.at(name).Attr.Ino, fs.Setattr{Set: fs.SetMode, Mode: mode}))
		}
		w.dir("d", 0o775, owner, team)
		for _, name := range []string{"kept", "deleted", "closed", "expired", "retaken", "edited"} {
			w.file("d/"+name, 0o664, owner, team, "old")
		}
		w.ok(errors.Join(w.writer.Sync(ctx), w.meta.CreateSnapshot(ctx, "s", 1)))
		chmod("d/closed", 0o600)
		chmod("d/expired", 0o600)
		chmod("d/retaken", 0o600)
		w.remove(1, "d/expired", "d/retaken")
		w.ok(w.writer.EmptyTrash(ctx, fs.RootIno, owner))
		time.Sleep(time.Minute)
		w.file("d/retaken", 0o664, users["writer"].UID, team, "")
		for _, mode := range []uint32{0o664, 0o600} {
			w.remove(1, "d/edited")
			w.file("d/edited", mode, owner, team, "new")
		}
		w.remove(1, "d/deleted", "d/closed")
		for path, writerReads := range map[string]bool{"s": true, ".trash": true, "s/kept": true, "s/deleted": true,
			".trash/deleted": true, "s/closed": false, "s/expired": false, "s/edited": false, ".trash/edited": false,
			".trash/edited.~-1~": false, "s/retaken": false} {
			for name, reads := range map[string]bool{"owner": true, "writer": writerReads, "reader": false} {
				err := mayRead(ctx, &Tree{FS: w.writer, User: users[name], ShowsPast: true}, "d/.snapshots/"+path)
				if reads && err != nil || !reads && !errors.Is(err, fs.ErrAccess) {
					w.Errorf("the %s reads %s: %v", name, path, err)
				}
			}
		}
	})
}

func mayRead(ctx context.Context, t *Tree, path string) error {
	x, err := t.Resolve(ctx, pathOf(path), true)
	if err == nil && !x.Exists() {
		err = fs.ErrNotExist
	}
	if err != nil {
		return err
	}
	return t.May(ctx, &x.Attr, state.PermRead)
}

func TestPast_HasNoPathUnlessTheRequestAsksForIt(t *testing.T) {
	withTrash(t, func(w *cloneWorld) {
		www := w.dir("www", 0o755, 5, 5)
		w.file("www/f", 0o644, 5, 5, "secret")
		w.ok(errors.Join(w.writer.Sync(w.Context()), w.meta.CreateSnapshot(w.Context(), "s", 1)))
		root, owner := &Tree{FS: w.writer, User: User{Root: true}}, &Tree{FS: w.writer, User: User{UID: 5}}
		w.ok(mayRead(w.Context(), root, ".snapshots/s/www/f"))
		for name, err := range map[string]error{
			"in a directory":       mayRead(w.Context(), root, "www/.snapshots/s/f"),
			"in an account's top":  mayRead(w.Context(), root.Below(www), ".snapshots/s/f"),
			"in a volume":          mayRead(w.Context(), &Tree{FS: w.mount("/www"), User: root.User}, ".snapshots/s/f"),
			"for a public account": mayRead(w.Context(), &Tree{FS: w.writer, User: root.User, ReadOnly: true}, ".snapshots/s/www/f"),
			"for the owner":        mayRead(w.Context(), owner, ".snapshots/s/www/f"),
		} {
			if !errors.Is(err, fs.ErrNotExist) {
				w.Errorf("%s: %v", name, err)
			}
		}
		if x, err := root.Resolve(w.Context(), pathOf("www/.snapshots"), false); err == nil {
			w.Errorf("the name can be created: %+v", x)
		}
	})
}
