package posix

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/must"
)

// chattr sets or removes flags with chattr(1).
func chattr(t *testing.T, dir, how, path string) {
	t.Helper()
	script(t, dir, "chattr "+how+" "+path)
}

var stamp = time.Unix(1e9, 0)

// attempt is a change that flags may forbid.
type attempt struct {
	name string
	do   func() error
}

func TestChattr_ForbidsChangesThroughEveryMount(t *testing.T) {
	t.Parallel()
	need(t, "chattr", "lsattr")
	if os.Geteuid() != 0 {
		t.Skip("only root may set these flags")
	}
	r := start(t, 2, options{})
	here, d := r.dir(), r.opts.Dirs[1]
	must.Succeed(t, os.MkdirAll(here+"/dir/sub", 0o755))
	must.Succeed(t, os.WriteFile(here+"/f", []byte("data"), 0o644))
	must.Succeed(t, os.WriteFile(here+"/dir/f", []byte("data"), 0o644))
	must.Succeed(t, os.WriteFile(here+"/other", nil, 0o644))
	open := func(path string, flags int) func() error {
		return func() error {
			f, err := os.OpenFile(path, flags, 0o644)
			if err != nil {
				return err
			}
			_, err = f.WriteString("+")
			return errors.Join(err, f.Close())
		}
	}
	both := func(d string) []attempt {
		return []attempt{
			{"write", open(d+"/f", os.O_WRONLY)},
			{"truncating open", open(d+"/f", os.O_WRONLY|os.O_TRUNC|os.O_APPEND)},
			{"truncate", func() error { return os.Truncate(d+"/f", 1) }},
			{"utimes", func() error { return os.Chtimes(d+"/f", stamp, stamp) }},
			{"chmod", func() error { return os.Chmod(d+"/f", 0o600) }},
			{"chown", func() error { return os.Chown(d+"/f", 1, 1) }},
			{"setxattr", func() error { return unix.Setxattr(d+"/f", "user.x", nil, 0) }},
			{"link", func() error { return os.Link(d+"/f", d+"/f2") }},
			{"rename", func() error { return os.Rename(d+"/f", d+"/f2") }},
			{"rename over it", func() error { return os.Rename(d+"/other", d+"/f") }},
			{"unlink", func() error { return os.Remove(d + "/f") }},
			{"unlink in the directory", func() error { return os.Remove(d + "/dir/f") }},
			{"rmdir in the directory", func() error { return os.Remove(d + "/dir/sub") }},
			{"rename in the directory", func() error { return os.Rename(d+"/dir/f", d+"/dir/g") }},
			{"rename out of the directory", func() error { return os.Rename(d+"/dir/f", d+"/g") }},
		}
	}
	grow := func(d string) []attempt {
		return []attempt{
			{"append", open(d+"/f", os.O_WRONLY|os.O_APPEND)},
			{"touch", func() error { return unix.UtimesNano(d+"/f", nil) }},
			{"create in the directory", open(d+"/dir/new", os.O_CREATE|os.O_WRONLY)},
			{"rename into the directory", func() error { return os.Rename(d+"/other", d+"/dir/other") }},
		}
	}
	var held []*os.File
	for _, m := range r.opts.Dirs {
		f, err := os.OpenFile(m+"/f", os.O_RDWR, 0)
		must.Succeed(t, err)
		defer f.Close()
		held = append(held, f)
	}
	for _, flag := range []struct {
		set     string
		growing syscall.Errno
	}{{"+i", unix.EPERM}, {"+a", 0}} {
		chattr(t, here, flag.set, "f dir")
		for _, m := range r.opts.Dirs {
			for _, a := range both(m) {
				want(t, flag.set+": "+a.name, a.do(), unix.EPERM)
			}
		}
		for _, f := range held {
			_, err := f.WriteAt([]byte("x"), 0)
			want(t, flag.set+": write to a file that was open before", err, unix.EPERM)
		}
		for _, a := range grow(d) {
			want(t, flag.set+": "+a.name, a.do(), flag.growing)
		}
		if flag.growing == 0 {
			must.Succeed(t, held[0].Sync())
			f, err := os.OpenFile(d+"/f", os.O_WRONLY|os.O_APPEND, 0)
			must.Succeed(t, err)
			for range 3 {
				_, err := f.WriteString("+")
				must.Succeed(t, errors.Join(err, f.Sync()))
			}
			must.Succeed(t, f.Close())
		}
		chattr(t, d, "-"+flag.set[1:], "f dir")
	}
	if b, err := os.ReadFile(here + "/f"); err != nil || string(b) != "data++++" {
		t.Errorf("the file has %q, %v", b, err)
	}
	for _, a := range both(d) {
		if !strings.Contains(a.name, "rename") {
			want(t, "without flags: "+a.name, a.do(), 0)
		}
	}
	r.must(command{Do: "check"})
}

func TestChattr_ShowsFlagsAndKeepsTheAtime(t *testing.T) {
	t.Parallel()
	need(t, "chattr", "lsattr", "xfs_io")
	if os.Geteuid() != 0 {
		t.Skip("only root may set these flags")
	}
	r := start(t, 2, options{})
	must.Succeed(t, os.WriteFile(r.dir()+"/f", []byte("data"), 0o644))
	must.Succeed(t, os.Chtimes(r.dir()+"/f", stamp, stamp))
	chattr(t, r.dir(), "+A", "f")
	script(t, r.opts.Dirs[1], `
cat f > /dev/null
[ "$(stat -c %X f)" = "$(stat -c %Y f)" ]
[ "$(lsattr f | tr -d - )" = "A f" ]
[ "$(xfs_io -rc lsattr f | tr -d ' -')" = Af ]
[ -z "$(getfattr -m- f)" ]
xfs_io -rc 'chattr +i' f
[ "$(lsattr f | tr -d - )" = "iA f" ]
! chattr +c f 2> /dev/null
chattr -i f
rm f`)
}

func TestChattr_ChangesTheCtimeAndForbidsBackdating(t *testing.T) {
	need(t, "chattr")
	if os.Geteuid() != 0 {
		t.Skip("only root may set these flags")
	}
	a, b := two(t)
	must.Succeed(t, both(mkdir("d"), touch("f"))(a))
	for _, name := range []string{"/f", "/d"} {
		before := lstat(t, a+name).Ctim
		if chattr(t, a, "+a", a+name); lstat(t, a+name).Ctim == before {
			t.Errorf("%s has its old ctime", name)
		}
		for _, path := range []string{a + name, b + name} {
			want(t, "backdate "+path, os.Chtimes(path, stamp, stamp), unix.EPERM)
			want(t, "touch "+path, unix.UtimesNano(path, nil), 0)
		}
	}
}
