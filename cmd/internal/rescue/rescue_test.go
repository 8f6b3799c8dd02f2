package rescue

import (
	"bytes"
	"encoding/gob"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"dfs/fs/vfs"
	"dfs/test/must"
)

// The tests that need a mount are in test/e2e/sessions.

var ourRoot = vfs.Identity{Cluster: "ours", Ino: 1}

func write(t *testing.T, path, content string) {
	t.Helper()
	must.Succeed(t, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600))
}

// makeRescue makes a rescue with files of user 7. Without an index, it is like that of a release.
func makeRescue(t *testing.T, dir string, index *vfs.SavedFiles) {
	write(t, dir+"/7/"+notesName, "")
	if index != nil {
		var data bytes.Buffer
		must.Succeed(t, gob.NewEncoder(&data).Encode(index))
		write(t, dir+"/"+indexName, data.String())
	}
}

func find(t *testing.T, top string) (found []*Rescue, names, skipped []string) {
	found = Find(top, ourRoot, func(dir string, _ error) { skipped = append(skipped, filepath.Base(dir)) })
	for _, r := range found {
		t.Cleanup(func() { r.Close() })
		names = append(names, filepath.Base(r.Path))
	}
	slices.Sort(skipped)
	return found, names, skipped
}

func openRoot(t *testing.T, dir string) *os.Root {
	root := must.Get(os.OpenRoot(dir))
	t.Cleanup(func() { root.Close() })
	return root
}

func TestFind_ReturnsOnlyNewRescuesOfThisFilesystem(t *testing.T) {
	top, elsewhere := t.TempDir(), t.TempDir()
	ours := &vfs.SavedFiles{Root: ourRoot, IsForMounts: true}
	for name, index := range map[string]*vfs.SavedFiles{
		"good": ours, "writable": ours, "old": nil, "old-with-index": {Root: ourRoot}, "old-applied": nil, "being-saved": nil,
		"cluster": {Root: vfs.Identity{Cluster: "other", Ino: 1}, IsForMounts: true},
		"subtree": {Root: vfs.Identity{Cluster: "ours", Ino: 2}, IsForMounts: true},
	} {
		makeRescue(t, top+"/"+name, index)
	}
	write(t, top+"/old-applied/7/"+appliedName, "")
	makeRescue(t, elsewhere, ours)
	must.Succeed(t, os.Chmod(top+"/writable", 0o770), os.Symlink(elsewhere, top+"/link"), os.Symlink("7", top+"/good/8"))
	defer must.Get(Lock(top + "/being-saved/7")).Close()
	found, names, skipped := find(t, top)
	if !slices.Equal(names, []string{"good"}) || !slices.Equal(found[0].Users, []uint32{7}) ||
		!slices.Equal(skipped, []string{"old", "old-with-index", "writable"}) {
		t.Errorf("it finds %q, and skips %q", names, skipped)
	}
}

func TestFind_TrustsNoDirectoryOfAnotherUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	for name, change := range map[string]func(top string) error{
		"their top":    func(top string) error { return os.Chown(top, 7, 7) },
		"open top":     func(top string) error { return os.Chmod(top, 0o777) },
		"their rescue": func(top string) error { return os.Chown(top+"/r", 7, 7) },
	} {
		top := t.TempDir()
		makeRescue(t, top+"/r", &vfs.SavedFiles{Root: ourRoot, IsForMounts: true})
		must.Succeed(t, change(top))
		if _, names, skipped := find(t, top); len(names) > 0 || len(skipped) != 1 {
			t.Errorf("%s: it finds %q, and skips %q", name, names, skipped)
		}
	}
}

func TestHandOver_GivesAllFilesToTheirUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	top := t.TempDir()
	makeRescue(t, top+"/r", &vfs.SavedFiles{Root: ourRoot, IsForMounts: true})
	write(t, top+"/r/7/files/\xff/f", "x")
	found, _, _ := find(t, top)
	dir := must.Get(found[0].Lock(7))
	defer dir.Close()
	must.Succeed(t, found[0].HandOver(7, dir))
	for _, name := range []string{".", "files/\xff", "files/\xff/f"} {
		if uid := must.Get(os.Stat(top + "/r/7/" + name)).Sys().(*syscall.Stat_t).Uid; uid != 7 {
			t.Errorf("%q belongs to user %d", name, uid)
		}
	}
}

func TestProgress_SurvivesATornLine(t *testing.T) {
	dir := t.TempDir()
	write(t, dir+"/"+progressName, "\n0 5 true false;\n9 1 true true;\n-1 1 true true;\n0 0 true t")
	s := &Set{saved: openRoot(t, dir), progress: make([]progress, 3)}
	s.record(map[int]progress{1: {draft: 6}})
	s.record(map[int]progress{1: {isDone: true}})
	want := []progress{{draft: 5, inPlace: true}, {isDone: true}, {}}
	if got := must.Get(readProgress(dir, 3)); !slices.Equal(got, want) || s.hasGap {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestRemoval_GoesOnOnlyIfTheCopiesAreGone(t *testing.T) {
	for name, c := range map[string]struct {
		files  []string
		isGone bool
	}{
		"interrupted": {[]string{progressName}, true},
		"in progress": {[]string{progressName, indexName}, false},
		"no index":    {nil, false},
		"other files": {[]string{progressName, "files/mine"}, false},
	} {
		top := t.TempDir()
		makeRescue(t, top+"/r", &vfs.SavedFiles{Root: ourRoot, IsForMounts: true})
		for _, file := range c.files {
			write(t, top+"/r/7/"+file, "")
		}
		found, _, _ := find(t, top)
		dir := must.Get(found[0].Lock(7))
		isGone := found[0].RemoveEmptied(7, dir)
		must.Succeed(t, dir.Close(), found[0].RemoveIfEmpty())
		if _, err := os.Stat(top + "/r/" + indexName); isGone != c.isGone || errors.Is(err, os.ErrNotExist) != c.isGone {
			t.Errorf("%s: the directory is gone: %t; the index of the rescue: %v", name, isGone, err)
		}
	}
}

func TestUnattendedRun_FollowsNoSymlink(t *testing.T) {
	mount := t.TempDir()
	must.Succeed(t, os.MkdirAll(mount+"/real/sub", 0o700), os.Symlink("real", mount+"/link"))
	s := &Set{mount: openRoot(t, mount), isUnattended: true}
	must.Succeed(t, must.Get(s.openDir("real/sub")).Close())
	for _, dir := range []string{"link", "link/sub", "link/new", "../new"} {
		if _, err := s.openDir(dir); err == nil || s.createParents(&Plan{Dir: dir + "/new"}) == nil {
			t.Errorf("it uses %q", dir)
		}
	}
}

func TestLostDirectory_ReplacesOnlyWhatAKilledRunHasLeft(t *testing.T) {
	mount := t.TempDir()
	saved := vfs.SavedPermissions{IsKnown: true, KnowsACL: true, UID: uint32(os.Geteuid()), GID: uint32(os.Getegid()), Mode: 0o750, Ino: 9}
	must.Succeed(t, os.Mkdir(mount+"/"+temporaryDirName(9), 0o700), os.Mkdir(mount+"/theirs", 0o700))
	if isRestored, err := createRestored(openRoot(t, mount), "d", saved); err != nil || !isRestored {
		t.Fatalf("%t, %v", isRestored, err)
	}
	if _, err := createRestored(openRoot(t, mount), "theirs", saved); !errors.Is(err, os.ErrExist) {
		t.Errorf("for a name that is taken: %v", err)
	}
	if list := must.Get(os.ReadDir(mount)); len(list) != 2 || must.Get(list[0].Info()).Mode().Perm() != 0o750 {
		t.Errorf("the mount has %v", list)
	}
}
