package paths

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"dfs/cmd/dfs/internal/admintest"
	"dfs/cmd/internal/mountpath"
	"dfs/fs"
)

// knownTree is a node that knows some sessions and directories.
type knownTree struct {
	fs.Admin
	sessions []fs.SessionStatus
	dirs     map[string]fs.Ino
}

func (k *knownTree) Status(context.Context) (*fs.Status, error) {
	return &fs.Status{Sessions: slices.Clone(k.sessions)}, nil
}

func (k *knownTree) Explain(_ context.Context, path string) (*fs.Explanation, error) {
	if k.dirs[path] == 0 {
		return nil, fs.ErrNotExist
	}
	return &fs.Explanation{Attr: fs.Attr{Ino: k.dirs[path]}}, nil
}

func TestPath_MeansWhatTheUserSeesThere(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	host, noHost := os.Hostname()
	if err := errors.Join(err, noHost, os.Symlink("/sub/d", dir+"/link")); err != nil {
		t.Fatal(err)
	}
	defer func(old string) { Mountinfo = old }(Mountinfo)
	Mountinfo = dir + "/mountinfo"
	admintest.WriteFile(t, Mountinfo, `1 0 8:1 / / rw - ext4 /dev/a rw
2 1 0:51 / /all rw - fuse.dfs a rw
3 1 0:52 / /sub rw - fuseblk.dfs a rw
4 1 0:52 /in\040side /bound rw - fuse.dfs a rw
5 1 0:53 / /foreign rw - fuse.dfs b rw
6 1 0:54 / /moved rw - fuse.dfs a rw
7 2 0:55 / /all/tmp rw - tmpfs none rw
`)
	session := func(host, at, subtree string, root fs.Ino) fs.SessionStatus {
		return fs.SessionStatus{Session: fs.Session{Root: root}, Mount: fs.Mount{Host: host, Path: at, Subtree: subtree}}
	}
	node := &knownTree{dirs: map[string]fs.Ino{"/scratch": 5, "/old": 7, "/all/both": 8}, sessions: []fs.SessionStatus{
		session(host, "/all", "", 1), session(host, "/sub", "/scratch", 5), session(host, "/moved", "/old", 6),
		session(host+"2", "/sub", "", 1), session(host+"2", "/foreign", "", 1),
	}}
	for arg, want := range map[string]string{
		"/all": "/", "/all/d/": "/d", "/allx": "/allx", "/d/f": "/d/f", "/all/tmp/f": "/all/tmp/f", "dfs:/all/both": "/all/both",
		"/sub": "/scratch", "/sub/d": "/scratch/d", "/bound/f": "/scratch/in side/f", dir + "/link/f": "/scratch/d/f",
		"/foreign/d": "", "/moved": "", "/all/both": "",
		"/d/": "/d", "./d": "/d", "d//f/.": "/d/f", "dfs:d/": "/d", "dfs:./d": "/d", "dfs:///d": "/d", "dfs:": "/",
	} {
		if got, err := InTree(t.Context(), node, arg); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: %q, %v; want %q", arg, got, err, want)
		}
	}
	mounts, err := ReadMounts()
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"/": "/all", "/scratch/d": "/all/scratch/d /sub/d", "/tmp/f": "",
		"/scratch/in side": "/all/scratch/in side /sub/in side /bound"} {
		if got, err := mountpath.Find(t.Context(), node, mounts, name); strings.Join(got, " ") != want || err != nil {
			t.Errorf("%s is mounted at %q, %v; want %q", name, got, err, want)
		}
	}
}

func TestPath_ThatMayBeAMistakeChangesNothing(t *testing.T) {
	for arg, ok := range map[string]bool{
		"/": true, "/d/": true, "./d": true, "d": true, "dfs:/d/../e": true, "dfs:paths.go": true, "dfs:/": true,
		"": false, "dfs:": false, ".": false, "./paths.go": false, "../nowhere": false, "/d/../..": false, "/d/..": false,
	} {
		if err := CheckDir(arg); (err == nil) != ok {
			t.Errorf("%q: %v", arg, err)
		}
	}
}
