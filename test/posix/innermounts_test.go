package posix

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/test/must"
)

// withInnerMounts runs a test on two mounts of each kind. check fails unless the first one still has a
// tmpfs on top/inner, and a file of that on top/file.
func withInnerMounts(t *testing.T, test func(t *testing.T, r *remote, check func(after string))) {
	if os.Geteuid() != 0 {
		t.Skip("only root may mount")
	}
	for name, opts := range map[string]options{"old=false": {}, "old=true": {OldKernel: true}, "unchecked": {NoPermissionChecks: true}} {
		t.Run(name, func(t *testing.T) {
			r := start(t, 2, opts)
			top := r.dir() + "/top"
			must.Succeed(t, both(mkdir("top", "top/inner", "other"), touch("top/file"))(r.dir()))
			must.Succeed(t, unix.Mount("none", top+"/inner", "tmpfs", 0, ""))
			defer unix.Unmount(top+"/inner", unix.MNT_DETACH)
			must.Succeed(t, os.WriteFile(top+"/inner/mark", []byte("inner"), 0o600))
			must.Succeed(t, unix.Mount(top+"/inner/mark", top+"/file", "", unix.MS_BIND, ""))
			defer unix.Unmount(top+"/file", unix.MNT_DETACH)
			test(t, r, func(after string) {
				t.Helper()
				for _, name := range []string{"/inner/mark", "/file"} {
					if got, err := os.ReadFile(top + name); string(got) != "inner" {
						t.Fatalf("after %s, %s has %q: %v", after, name, got, err)
					}
				}
			})
		})
	}
}

func TestInnerMounts_SurviveTheEndOfLeases(t *testing.T) {
	withInnerMounts(t, func(t *testing.T, r *remote, check func(string)) {
		a, b := r.dir(), r.opts.Dirs[1]
		for _, name := range []string{"/other/new", "/new", "/top/new", "/top/inner/../next"} {
			want(t, "stat before", stat(a+name), unix.ENOENT)
			must.Succeed(t, os.WriteFile(b+name, nil, 0o600))
			check("another mount has created " + name)
			want(t, "stat after", stat(a+name), 0)
		}
		must.Succeed(t, os.Rename(b+"/new", b+"/moved"))
		must.Succeed(t, os.Rename(a+"/moved", a+"/other/moved"))
		check("renames on both mounts")
		r.must(command{Do: "expire"})
		check("the end of the session")
	})
}

func TestInnerMounts_SurviveAFailedLookup(t *testing.T) {
	withInnerMounts(t, func(t *testing.T, r *remote, check func(string)) {
		r.must(command{Do: "fault", Step: "lookup", Err: fs.CodeCorrupt})
		must.Succeed(t, touch("new")(r.opts.Dirs[1]))
		want(t, "stat of a name that leads to a mount", stat(r.dir()+"/top/inner/mark"), unix.ENOMEM)
		want(t, "stat of another name", stat(r.dir()+"/other"), unix.EIO)
		r.must(command{Do: "clear"})
		check("a failed lookup")
	})
}

// Threads lock the directory and revalidate the name while it must expire.
func TestInnerMounts_SurviveInABusyDirectoryThatStaysCoherent(t *testing.T) {
	withInnerMounts(t, func(t *testing.T, r *remote, check func(string)) {
		a, b := r.dir()+"/top/", r.opts.Dirs[1]+"/top/"
		var stop atomic.Bool
		var busy sync.WaitGroup
		defer busy.Wait()
		defer stop.Store(true)
		for _, own := range []string{a + "1", a + "2"} {
			busy.Go(func() {
				for !stop.Load() {
					want(t, "mkdir", unix.Mkdir(own, 0o700), 0)
					_, _ = os.Readlink(a + "link") // it comes and goes
					want(t, "rmdir", unix.Rmdir(own), 0)
				}
			})
		}
		for i := range rounds(50) {
			must.Succeed(t, os.Symlink(fmt.Sprint(i), b+"link"))
			if got, err := os.Readlink(a + "link"); got != fmt.Sprint(i) {
				t.Fatalf("link %d leads to %q: %v", i, got, err)
			}
			must.Succeed(t, os.Rename(b+"link", b+"old"))
			_, err := os.Readlink(a + "link")
			want(t, "readlink of the old name", err, unix.ENOENT)
			check("changes in its directory")
		}
	})
}

func TestOtherMount_RemovesANameThatThisOneHasMoved(t *testing.T) {
	a, b := two(t)
	must.Succeed(t, both(mkdir("x", "y"), touch("x/f"))(a))
	must.Succeed(t, os.Rename(a+"/x/f", a+"/y/g"))
	must.Succeed(t, os.Rename(b+"/y/g", b+"/y/h"))
	want(t, "stat", stat(a+"/y/g"), unix.ENOENT)
}
