package posix

import (
	"errors"
	"fmt"
	"io"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/test/must"
)

// handleOf calls name_to_handle_at(2).
func handleOf(t *testing.T, path string) unix.FileHandle {
	t.Helper()
	h, _, err := unix.NameToHandleAt(unix.AT_FDCWD, path, 0)
	must.Succeed(t, err)
	return h
}

// openHandle calls open_by_handle_at(2) on the mount that contains dir.
func openHandle(t *testing.T, dir string, h unix.FileHandle, flags int) (int, error) {
	t.Helper()
	mount, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	must.Succeed(t, err)
	defer unix.Close(mount)
	return unix.OpenByHandleAt(mount, h, flags|unix.O_CLOEXEC)
}

// wantHandle checks that a handle opens a file with the given content, or fails with the given
// errno.
func wantHandle(t *testing.T, what, dir string, h unix.FileHandle, content string, errno unix.Errno) {
	t.Helper()
	fd, err := openHandle(t, dir, h, unix.O_RDONLY)
	want(t, what, err, errno)
	if err != nil {
		return
	}
	defer unix.Close(fd)
	buf := make([]byte, 100)
	if n, err := unix.Read(fd, buf); err != nil || string(buf[:n]) != content {
		t.Errorf("%s: %q, %v", what, buf[:n], err)
	}
}

// eventuallyGone waits until a removed file has been deleted. It opens the file only with O_PATH,
// because any other open would keep it.
func eventuallyGone(t *testing.T, dir string, h unix.FileHandle) {
	t.Helper()
	must.Happen(t, waitMax, "a removed file is reaped", func() bool {
		fd, err := openHandle(t, dir, h, unix.O_PATH)
		if err == nil {
			var st unix.Stat_t
			err = unix.Fstat(fd, &st)
			must.Succeed(t, unix.Close(fd))
		}
		if err != nil {
			want(t, "a removed file", err, unix.ESTALE)
		}
		return err != nil
	})
}

func rooted(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root may open by handle")
	}
}

func TestFileHandle_OutlivesTheMount(t *testing.T) {
	t.Parallel()
	rooted(t)
	r := start(t, 2, options{})
	d, other := r.dir(), r.opts.Dirs[1]
	must.Succeed(t, os.MkdirAll(d+"/a/b", 0o755))
	for _, name := range []string{"/a/b/kept", "/a/b/renamed", "/a/b/removed", "/a/b/held"} {
		must.Succeed(t, os.WriteFile(d+name, []byte(name), 0o644))
	}
	must.Succeed(t, os.Symlink("target", d+"/link"))
	must.Succeed(t, os.Mkdir(d+"/gone", 0o755))
	handles := map[string]unix.FileHandle{}
	for _, name := range []string{"/", "/a", "/a/b", "/a/b/kept", "/a/b/renamed", "/a/b/removed", "/a/b/held", "/link", "/gone"} {
		handles[name] = handleOf(t, d+name)
	}
	for round, remounted := range []bool{false, true, true} {
		if remounted {
			r.must(command{Do: "remount", Wait: 5000})
		}
		if round == 1 {
			must.Succeed(t, os.Rename(other+"/a/b/renamed", other+"/elsewhere"))
			must.Succeed(t, os.Rename(other+"/a", other+"/c"))
			must.Succeed(t, os.Remove(other+"/c/b/removed"))
			must.Succeed(t, os.Remove(other+"/gone"))
		}
		for _, name := range []string{"/a/b/kept", "/a/b/renamed", "/a/b/held"} {
			wantHandle(t, name, d, handles[name], name, 0)
		}
		if round > 0 {
			eventuallyGone(t, d, handles["/a/b/removed"])
			eventuallyGone(t, d, handles["/gone"])
		}
		testDirHandles(t, d, handles, round > 0)
		fd, err := openHandle(t, d, handles["/link"], unix.O_PATH|unix.O_NOFOLLOW)
		must.Succeed(t, err)
		buf := make([]byte, 100)
		if n, err := unix.Readlinkat(fd, "", buf); err != nil || string(buf[:n]) != "target" {
			t.Errorf("a symlink: %q, %v", buf[:n], err)
		}
		must.Succeed(t, unix.Close(fd))
	}
	r.must(command{Do: "check"})
}

// testDirHandles opens the handles of directories. For these, the kernel looks up the parents.
func testDirHandles(t *testing.T, d string, handles map[string]unix.FileHandle, moved bool) {
	t.Helper()
	places := map[string]string{"/": "", "/a": "/a", "/a/b": "/a/b"}
	if moved {
		places["/a"], places["/a/b"] = "/c", "/c/b"
	}
	for name, place := range places {
		fd, err := openHandle(t, d, handles[name], unix.O_RDONLY|unix.O_DIRECTORY)
		must.Succeed(t, err)
		if got, err := os.Readlink(fdPath(fd)); err != nil || got != d+place {
			t.Errorf("%s is at %s, %v", name, got, err)
		}
		if name == "/a/b" {
			kept, err := unix.Openat(fd, "kept", unix.O_RDONLY|unix.O_CLOEXEC, 0)
			must.Succeed(t, err)
			must.Succeed(t, unix.Close(kept))
			var up, parent unix.Stat_t
			must.Succeed(t, unix.Fstatat(fd, "..", &up, 0))
			must.Succeed(t, unix.Stat(d+places["/a"], &parent))
			if up.Ino != parent.Ino {
				t.Errorf(".. is inode %d, not %d", up.Ino, parent.Ino)
			}
		}
		must.Succeed(t, unix.Close(fd))
	}
}

func TestFileHandle_OfARemovedFileWorksWhileItIsOpen(t *testing.T) {
	t.Parallel()
	rooted(t)
	r := start(t, 2, options{})
	d, other := r.dir(), r.opts.Dirs[1]
	must.Succeed(t, os.WriteFile(d+"/f", []byte("orphan"), 0o644))
	h := handleOf(t, d+"/f")
	held, err := unix.Open(other+"/f", unix.O_RDWR|unix.O_CLOEXEC, 0)
	must.Succeed(t, err)
	must.Succeed(t, os.Remove(d+"/f"))
	r.must(command{Do: "remount", Wait: 5000})
	wantHandle(t, "an orphan", d, h, "orphan", 0)
	must.Succeed(t, unix.Close(held))
	eventuallyGone(t, d, h)
	wantHandle(t, "what was removed", d, h, "", unix.ESTALE)
}

// The cluster deletes a removed file a little later. What a program wrote to it in that time would be
// lost.
func TestFileHandle_OfARemovedFileThatNobodyHasOpenIsStale(t *testing.T) {
	t.Parallel()
	rooted(t)
	r := start(t, 2, options{})
	d, other := r.dir(), r.opts.Dirs[1]
	for i := range 20 {
		f := fmt.Sprint("/f", i)
		must.Succeed(t, os.WriteFile(d+f, []byte("data"), 0o644))
		h := handleOf(t, d+f)
		if i%2 == 0 {
			wantHandle(t, "a file that another mount has made", other, h, "data", 0)
		} else { // to other mounts, a file looks open while its data is being flushed to the trash
			written, err := os.Open(d + f)
			must.Succeed(t, err)
			must.Succeed(t, errors.Join(written.Sync(), written.Close()))
		}
		must.Happen(t, waitMax, "the file is closed", func() bool { return r.must(command{Do: "open"}).Held == 0 })
		must.Succeed(t, os.Remove(r.opts.Dirs[i/2%2]+f))
		for _, dir := range r.opts.Dirs {
			fd, err := openHandle(t, dir, h, unix.O_RDWR)
			want(t, fmt.Sprintf("%s was removed; its handle on %s", f, dir), err, unix.ESTALE)
			if err == nil {
				must.Succeed(t, unix.Close(fd))
			}
		}
	}
}

func TestRemovedFile_OpensAgainThroughADescriptor(t *testing.T) {
	t.Parallel()
	r := start(t, 2, options{})
	for i := range 20 {
		name := fmt.Sprint("/f", i)
		must.Succeed(t, os.WriteFile(r.dir()+name, []byte("data"), 0o644))
		f, err := os.Open(r.opts.Dirs[i%2] + name)
		must.Succeed(t, err)
		must.Succeed(t, os.Remove(r.opts.Dirs[i/2%2]+name))
		again, err := os.OpenFile(fdPath(int(f.Fd())), os.O_RDWR, 0)
		must.Succeed(t, err)
		must.Succeed(t, f.Close())
		third, err := os.OpenFile(fdPath(int(again.Fd())), os.O_RDWR, 0)
		must.Succeed(t, err)
		must.Succeed(t, again.Close())
		if b, err := io.ReadAll(third); err != nil || string(b) != "data" {
			t.Errorf("%s has %q, %v", name, b, err)
		}
		must.Succeed(t, third.Close())
	}
}

func TestFileHandle_ShowsWhatOtherMountsWrite(t *testing.T) {
	t.Parallel()
	rooted(t)
	r := start(t, 2, options{})
	must.Succeed(t, os.WriteFile(r.dir()+"/f", []byte("old"), 0o644))
	h := handleOf(t, r.dir()+"/f")
	wantHandle(t, "before", r.opts.Dirs[1], h, "old", 0) // one filesystem, one handle
	must.Succeed(t, os.WriteFile(r.opts.Dirs[1]+"/f", []byte("newer"), 0o644))
	wantHandle(t, "after", r.dir(), h, "newer", 0)
	for _, bad := range []unix.FileHandle{unix.NewFileHandle(h.Type(), make([]byte, h.Size())),
		unix.NewFileHandle(h.Type(), h.Bytes()[:4])} {
		_, err := openHandle(t, r.dir(), bad, unix.O_RDONLY)
		want(t, "rubbish", err, unix.ESTALE)
	}
}
