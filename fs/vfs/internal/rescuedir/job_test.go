package rescuedir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/vfs/dirty"
	"dfs/test/must"
)

func needRoot(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
}

func newFile(ino fs.Ino, path, content string) File {
	return File{Path: path, Attr: fs.Attr{Ino: ino, Size: uint64(len(content)), Mode: 0o644},
		Data: dirty.Segments{{Data: []byte(content)}}}
}

func newJob(dir string, files ...File) *Job {
	return &Job{Dirs: []string{dir}, Mount: "/mnt/x", Cause: fs.ErrFenced, Time: time.Unix(0, 0), Files: files}
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(path...))
	must.Succeed(t, err)
	return string(data)
}

// walk calls fn for everything in dir, whatever the length of its path.
func walk(t *testing.T, dir *os.Root, name string, fn func(name string, info os.FileInfo)) {
	t.Helper()
	info, err := dir.Lstat(name)
	must.Succeed(t, err)
	if fn(name, info); !info.IsDir() {
		return
	}
	file, err := dir.Open(name)
	must.Succeed(t, err)
	names, err := file.Readdirnames(0)
	must.Succeed(t, errors.Join(err, file.Close()))
	for _, child := range names {
		walk(t, dir, filepath.Join(name, child), fn)
	}
}

func openRoot(t *testing.T, dir string) *os.Root {
	root, err := os.OpenRoot(dir)
	must.Succeed(t, err)
	t.Cleanup(func() { root.Close() })
	return root
}

func TestHostileNames_AreAllSavedInsideTheDirectory(t *testing.T) {
	top := t.TempDir()
	paths := []string{"/a", "/a", "/a/below a file", "/d/f", "/d", "/../../../../escape", "/", "", "/new\nline\x1b[2J", "/\xff\xfe",
		"/" + strings.Repeat("n", 300), strings.Repeat("/"+strings.Repeat("d", 255), 20), "/(inode 2)", "/README.txt", "(inode 9)/f"}
	job := newJob(filepath.Join(top, "rescue"))
	for i, path := range paths {
		job.Files = append(job.Files, newFile(fs.Ino(i+1), path, fmt.Sprintf("content %02d", i)))
	}
	saved, err := job.Save(t.Context())
	must.Succeed(t, err)
	root, contents := openRoot(t, top), map[string]bool{}
	walk(t, root, ".", func(name string, info os.FileInfo) {
		if !info.IsDir() && strings.HasPrefix(filepath.Join(top, name), saved.Dir+"/0/files/") {
			data, err := root.ReadFile(name)
			must.Succeed(t, err)
			contents[string(data)] = true
		}
	})
	if saved.Complete != len(paths) || len(contents) != len(paths) {
		t.Errorf("%+v, with %d different files", saved, len(contents))
	}
	notes := read(t, saved.Dir, "0", Notes)
	if strings.Contains(notes, "\x1b") || !strings.Contains(notes, `inode 2, saved as "(inode 2)"`) {
		t.Errorf("the notes are:\n%s", notes)
	}
}

func TestEachUser_GetsOnlyTheOwnFiles(t *testing.T) {
	needRoot(t)
	defer unix.Umask(unix.Umask(0o077))
	alice, bob := newFile(2, "/users/alice/plan", "a"), newFile(3, "/users/bob/tool", "b")
	alice.Attr.UID, alice.Attr.Mtime = 1001, fs.Time(1e18)
	bob.Attr.UID, bob.Attr.Mode = 1002, 0o6777
	top := filepath.Join(t.TempDir(), "new", "rescue")
	job := newJob(top, alice, bob)
	job.Names = []Name{{Path: "/users/bob/link", UID: 1002, Target: "/etc/passwd"}}
	saved, err := job.Save(t.Context())
	must.Succeed(t, err)
	walk(t, openRoot(t, filepath.Dir(top)), ".", func(name string, info os.FileInfo) {
		owner, mode := "0", "drwxr-xr-x"
		if parts := strings.Split(name, "/"); len(parts) == 2 {
			mode = "drwx------" // the mount may have kept an owner from a file
		} else if len(parts) == 3 && parts[2] == indexName {
			mode = "-rw-------"
		} else if len(parts) > 2 {
			owner, mode = parts[2], map[string]string{"plan": "-rw-------", Notes: "-rw-------",
				indexName: "-rw-------", "tool": "-rwx------"}[info.Name()]
			if info.IsDir() {
				mode = "drwx------"
			}
		}
		if got := fmt.Sprint(info.Sys().(*syscall.Stat_t).Uid, " ", info.Mode()); got != owner+" "+mode {
			t.Errorf("%s is %s, want %s %s", name, got, owner, mode)
		}
	})
	if notes := read(t, saved.Dir, "1001", Notes); strings.Contains(notes, "bob") || !strings.Contains(notes, "plan") {
		t.Errorf("the notes of Alice are:\n%s", notes)
	}
	if info, err := os.Stat(saved.Dir + "/1001/files/users/alice/plan"); err != nil || info.ModTime().Unix() != 1e9 {
		t.Errorf("%v, %v", info, err)
	}
}

func TestUser_CannotEnterTheDirectoryWhileRootWritesInIt(t *testing.T) {
	needRoot(t)
	top, f := t.TempDir(), newFile(2, "/f", "new")
	f.Attr.UID, f.Attr.Size, f.Committed = 1001, 6, 6
	f.Fetch = func(_ context.Context, _ []fs.Range, write WriteAt) error {
		dirs, _ := filepath.Glob(top + "/*/1001")
		info, err := os.Stat(dirs[0])
		if err != nil || info.Sys().(*syscall.Stat_t).Uid != 0 || info.Mode().Perm() != 0o700 {
			t.Errorf("%+v, %v", info, err)
		}
		return write([]byte("old"), 3)
	}
	saved, err := newJob(top, f).Save(t.Context())
	if must.Succeed(t, err); read(t, saved.Dir, "1001/files/f") != "newold" {
		t.Error("the file has other content")
	}
}

func TestJob_LocksItsFilesUntilTheyAreSaved(t *testing.T) {
	top, f := t.TempDir(), newFile(2, "/f", "new")
	lock := func() error {
		dir := must.Get(os.Open(must.Get(filepath.Glob(top + "/*/0"))[0]))
		defer dir.Close()
		return unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	}
	var whileSaving error
	f.Attr.Size, f.Committed = 6, 6
	f.Fetch = func(context.Context, []fs.Range, WriteAt) error {
		whileSaving = lock()
		return nil
	}
	must.Get(newJob(top, f).Save(t.Context()))
	if after := lock(); !errors.Is(whileSaving, unix.EWOULDBLOCK) || after != nil {
		t.Errorf("locking returns %v during the job, and %v after it", whileSaving, after)
	}
}

func TestDirectoryThatOthersControl_IsNotUsed(t *testing.T) {
	needRoot(t)
	theirs, open, good := t.TempDir(), t.TempDir(), t.TempDir()
	must.Succeed(t, errors.Join(os.Chown(theirs, 1001, 1001), os.Chmod(open, 0o777)))
	job := newJob("", newFile(2, "/f", "x"))
	link := t.TempDir() + "/link"
	must.Succeed(t, errors.Join(os.Symlink(t.TempDir()+"/new", link), os.Lchown(link, 1001, 1001)))
	job.Dirs = []string{theirs, open, link, good}
	if saved, err := job.Save(t.Context()); err != nil || filepath.Dir(saved.Dir) != good {
		t.Errorf("%+v, %v", saved, err)
	}
}

func TestDirectoryInTheMount_IsRefused(t *testing.T) {
	top := t.TempDir()
	mount := top + "/mnt"
	must.Succeed(t, errors.Join(os.Mkdir(mount, 0o755), os.Symlink("mnt/a", top+"/relative"), os.Symlink(mount, top+"/absolute"),
		os.Symlink("loop", top+"/loop"), os.Symlink("mnt2", top+"/good")))
	for _, dir := range []string{"/mnt", "/mnt/a/b", "/relative/b", "/absolute", "/x/../mnt/a", "/loop"} {
		if got, err := ResolveLocal(top+dir, mount); err == nil {
			t.Errorf("%s is %s", dir, got)
		}
	}
	if got, err := ResolveLocal(top+"/good/a", mount); err != nil || got != top+"/mnt2/a" {
		t.Errorf("%s, %v", got, err)
	}
}

func TestHugeFileWithASmallChange_IsNotCopied(t *testing.T) {
	const size = 100 << 30
	f := File{Path: "/disk.img", Attr: fs.Attr{Size: size, Used: size}, Committed: size,
		Data: dirty.Segments{{Off: 1 << 30, Data: []byte("ab")}, {Off: 1<<30 + 2, Data: []byte("c")}, {Off: size - 1, Data: []byte("z")}}}
	saved, err := newJob(t.TempDir(), f).Save(t.Context())
	must.Succeed(t, err)
	notes := read(t, saved.Dir, "0", Notes)
	if saved.Incomplete != 1 || !strings.HasSuffix(notes, "offset 1073741824 length 3\n    offset 107374182399 length 1\n") {
		t.Errorf("%+v:\n%s", saved, notes)
	}
	var stat unix.Stat_t
	if must.Succeed(t, unix.Stat(saved.Dir+"/0/incomplete/disk.img", &stat)); stat.Size != size || stat.Blocks > 1<<15 {
		t.Errorf("%d bytes in %d blocks", stat.Size, stat.Blocks)
	}
}

func TestFullDisk_TakesWhatFitsAndLeavesNoPartOfTheRest(t *testing.T) {
	needRoot(t)
	top := t.TempDir()
	if err := unix.Mount("tmpfs", top, "tmpfs", 0, "size=1m,mode=755"); err != nil {
		t.Skipf("cannot mount a small disk: %v", err)
	}
	defer func() { must.Succeed(t, unix.Unmount(top, unix.MNT_DETACH)) }()
	saved, err := newJob(top, newFile(2, "/big", string(bytes.Repeat([]byte("x"), 2<<20))), newFile(3, "/small", "fits")).Save(t.Context())
	if !errors.Is(err, syscall.ENOSPC) || saved.Complete != 1 || saved.Incomplete != 0 {
		t.Fatalf("%+v, %v", saved, err)
	}
	if left, _ := filepath.Glob(saved.Dir + "/0/*/big"); len(left) > 0 || read(t, saved.Dir, "0/files/small") != "fits" {
		t.Errorf("%q is left, or the small file is wrong", left)
	}
	if notes := read(t, saved.Dir, "0", Notes); !strings.Contains(notes, "NOT SAVED:\n\"/big\"") {
		t.Errorf("the notes are:\n%s", notes)
	}
}

func TestIndex_SaysWhetherADirectoryHasMoreLostWork(t *testing.T) {
	file := func(path string, change func(*File)) File {
		f := newFile(2, path, "x")
		f.Dir.Since = 20
		change(&f)
		return f
	}
	job := newJob(t.TempDir())
	for _, dir := range []string{"whole", "name", "user", "gaps", "partial"} {
		job.Files = append(job.Files, file(dir+"/a", func(*File) {}))
	}
	job.Names = []Name{{Path: "name/b"}}
	job.Files = append(job.Files, file("whole/b", func(f *File) { f.Dir.Since = 10 }),
		file("user/b", func(f *File) { f.Attr.UID = 1001 }), file("gaps/b", func(f *File) { f.HasGaps = true }),
		file("partial/b", func(f *File) { f.Dir.IsPartial = true }))
	saved := must.Get(job.Save(t.Context()))
	dirs := must.Get(ReadIndex(filepath.Join(saved.Dir, "0"))).Dirs
	for name, d := range dirs {
		if d.IsPartial == (name == "whole") {
			t.Errorf("%s: %+v", name, d)
		}
	}
	if len(dirs) != 5 || dirs["whole"].Since != 10 || saved.Incomplete != 1 {
		t.Errorf("%+v with %+v", saved, dirs)
	}
}

func TestIndex_DescribesEachSavedFile(t *testing.T) {
	attr := fs.Attr{Ino: 2, Version: 3, Size: 4, Used: 4, Mode: 0o640, GID: 8, Mtime: 5}
	data := dirty.Segments{{Off: 1, Data: []byte("x")}}
	job := newJob(t.TempDir(),
		File{Path: "/new", Attr: attr, Data: data, IsNew: true},
		File{Path: "/old", Attr: attr, Data: data, Committed: 4, ACL: []byte("acl"), KnowsACL: true, OwnCtimes: []fs.Time{6},
			Fetch: func(context.Context, []fs.Range, WriteAt) error { return fs.ErrUnavailable }})
	job.Root.Cluster, job.Names = "c", []Name{{Path: "/name"}}
	index := must.Get(ReadIndex(filepath.Join(must.Get(job.Save(t.Context())).Dir, "0")))
	want := []Saved{
		{Path: "new", Copy: "files/new", Ino: 2, Size: 4, Mode: 0o640, GID: 8, Mtime: 5, Complete: true,
			Ranges: []fs.Range{{To: 4}}},
		{Path: "old", Copy: "incomplete/old", Ino: 2, Size: 4, Mode: 0o640, GID: 8, Mtime: 5,
			Ranges: []fs.Range{{From: 1, To: 2}},
			Base:   Identity{"c", 2, 3}, OwnCtimes: []fs.Time{6}, HasPermissions: true, ACL: []byte("acl")},
	}
	if !reflect.DeepEqual(index.Files, want) || index.Others != 1 {
		t.Errorf("%d others and\n%+v, want 1 and\n%+v", index.Others, index.Files, want)
	}
}

func TestMissingRanges_EndWithTheCommittedDataUnlessWritesWereLost(t *testing.T) {
	for name, c := range map[string]struct {
		file File
		want []fs.Range
	}{
		"extended":    {File{Committed: 2}, []fs.Range{{To: 2}}},
		"shortened":   {File{Committed: 20}, []fs.Range{{To: 5}, {From: 6, To: 10}}},
		"lost writes": {File{Committed: 2, HasGaps: true}, []fs.Range{{To: 5}, {From: 6, To: 10}}},
	} {
		c.file.Attr.Size, c.file.Data = 10, dirty.Segments{{Off: 5, Data: []byte("x")}}
		if got := c.file.missing(); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
