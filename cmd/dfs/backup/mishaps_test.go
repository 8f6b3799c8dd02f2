package backup

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/test/must"
)

// The tests of this file do to a directory what users of other backup programs have reported.

// On NFS, the lock of a file is all that another machine sees.
func TestLockOfAnotherMachine_ExcludesBackupAndPrune(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	w.backUpVersions(d, 2)
	f := must.Get(durable.Lock(filepath.Join(d.path, lockFile)))
	_, created := tryCreate(t.Context(), d.Repository, w, 1)
	_, pruned := d.Prune(t.Context(), Retention{Last: 1})
	if !errors.Is(created, fs.ErrBusy) || !errors.Is(pruned, fs.ErrBusy) {
		t.Errorf("the backup says %v, and prune %v", created, pruned)
	}
	must.Succeed(t, durable.Unlock(f))
	create(t, d, w, 1)
}

func TestForeignDirectory_StaysAsItIs(t *testing.T) {
	dir := t.TempDir()
	must.Succeed(t, os.WriteFile(filepath.Join(dir, "letter"), nil, 0o644))
	_, err := tryCreate(t.Context(), must.Get(Open(t.Context(), dir)), newWorld(t), 1)
	if entries := must.Get(os.ReadDir(dir)); !errors.Is(err, fs.ErrExist) || len(entries) != 1 {
		t.Errorf("%v, and the directory has %v", err, entries)
	}
}

func TestTruncatedPiece_IsNotBuiltOn(t *testing.T) {
	for _, sizes := range [][]int64{{0, 0}, {10, 0}} {
		w, d := &newNodes{world: newWorld(t)}, openDir(t)
		dirs := w.makeDirs(40)
		create(t, d, w, 9)
		w.write(dirs[39], "new", 0o644, 0, nil)
		create(t, d, w, 9)
		id := sharedLeaf(t, d)
		for number, size := range sizes {
			must.Succeed(t, os.Truncate(filepath.Join(d.path, pieceName(id, number)), size))
		}
		if r := createUnchecked(t, d, w); r.MendedPieces != 1 {
			t.Errorf("with copies of %v bytes: %+v", sizes, r)
		}
		w.requireRestored(d)
	}
}

// The second cluster stands for the first one while its file is in the trash.
func TestListThatStillHasDeletedBlobs_SpoilsNoBackup(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	w.replaceFile()
	create(t, d, w, 1)
	late := repository{&Repository{lateList{d.objects, blobsDir, must.Get(listByAge(t.Context(), d, blobsDir))}, d.temp}, d.path}
	if r := create(t, d, newWorld(t), 1); r.DeletedBlobs != 1 {
		t.Fatalf("%+v", r)
	}
	createUnchecked(t, late, w)
	w.requireRestored(d)
}

func TestFilesOfOtherPrograms_StayAndStopNothing(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	var strays []string
	add := func(path string) {
		must.Succeed(t, os.MkdirAll(filepath.Dir(path), 0o755))
		must.Succeed(t, os.WriteFile(path, []byte("x"), 0o644))
		strays = append(strays, path)
	}
	add(filepath.Join(d.path, ".DS_Store"))
	w.backUpVersions(d, 1)
	blob := blobFiles(t, d)[0]
	session := filepath.Dir(filepath.Dir(blob))
	for _, path := range []string{session + ".txt", session + ".bak/x", session + "/.DAV/x", filepath.Dir(blob) + "/._x",
		d.path + "/pieces/1/.DS_Store", d.path + "/metadata/._x", d.path + "/rules/Thumbs.db"} {
		add(path)
	}
	w.write(w.fs.Root(), "g", 0o644, 0, bytes.Repeat([]byte("g"), 100_000))
	w.replaceFile()
	if r := create(t, d, w, 1); r.DeletedBlobs != 1 {
		t.Errorf("%+v", r)
	}
	must.Get(d.Prune(t.Context(), Retention{Last: 1}))
	requireWhole(t, d)
	for _, path := range strays {
		must.Get(os.Stat(path))
	}
}

func TestEmptyManifest_DisplacesNoBackup(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	names := w.backUpVersions(d, 3)
	must.Succeed(t, os.Truncate(filepath.Join(d.path, dumpsDir, names[1]), 0))
	_, err := tryCreate(t.Context(), d.Repository, w, 3)
	if !errors.Is(err, fs.ErrCorrupt) || !slices.Contains(backups(t, d), names[0]) {
		t.Errorf("%v, and the backups are %v", err, backups(t, d))
	}
	create(t, d, w, 2)
	requireWhole(t, d)
}
