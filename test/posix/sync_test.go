package posix

import (
	"errors"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/fusefs"
	"dfs/test/must"
)

func syncfs(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(f.Fd())), f.Close())
}

func TestSync_ReturnsOnlyWhenClosedFilesAreCommitted(t *testing.T) {
	r := start(t, 2, options{StatusFiles: true, FlushNever: true, BlockDevice: true})
	a, b := r.opts.Dirs[0], r.opts.Dirs[1]
	ways := map[string]func(string) error{"dfs sync": fusefs.Sync}
	if !hasLimit(t, a, "sync -f") {
		ways["syncfs"] = syncfs
	}
	for name, sync := range ways {
		must.Succeed(t, os.WriteFile(a+"/"+name, noise(1, 100<<10), 0o644))
		must.Succeed(t, sync(a))
		r.must(command{Do: "expire"})
		must.Happen(t, waitMax, "the mounts have new sessions", func() bool { return stat(a+"/"+name) == nil && stat(b+"/"+name) == nil })
		wantContent(t, b+"/"+name, noise(1, 100<<10))
	}
}

func TestUmount_ReturnsOnlyWhenClosedFilesAreCommitted(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root gets a loop device")
	}
	r := start(t, 2, options{FlushNever: true, BlockDevice: true})
	a, b := r.opts.Dirs[0], r.opts.Dirs[1]
	must.Succeed(t, os.WriteFile(a+"/f", noise(1, 100<<10), 0o644))
	must.Succeed(t, unix.Unmount(a, 0))
	r.must(command{Do: "expire"})
	must.Happen(t, waitMax, "the other mount has the file", func() bool { return stat(b+"/f") == nil })
	wantContent(t, b+"/f", noise(1, 100<<10))
}

func TestLostFiles_AreToldByName(t *testing.T) {
	r := start(t, 1, options{StatusFiles: true, FlushNever: true})
	dir := r.dir()
	for _, d := range []string{"/new", "/changed", "/untouched"} {
		must.Succeed(t, errors.Join(os.Mkdir(dir+d, 0o755), os.WriteFile(dir+d+"/old", []byte("old"), 0o644)))
	}
	must.Succeed(t, fusefs.Sync(dir))
	must.Succeed(t, os.WriteFile(dir+"/new/thesis", []byte("lost"), 0o644))
	log := openFile(t, dir+"/changed/old", os.O_WRONLY|os.O_APPEND)
	_, err := log.WriteString("lost")
	must.Succeed(t, errors.Join(err, log.Close()))
	r.must(command{Do: "expire"})

	for _, path := range []string{"/new/thesis", "/changed/old"} {
		must.Happen(t, waitMax, "status and log name "+path, func() bool {
			status, _ := os.ReadFile(dir + "/" + fs.StatusDir + "/status")
			return strings.Contains(string(status), `"`+path+`"`) && strings.Contains(r.log.String(), "path="+path)
		})
	}
	// The new name is lost separately from the data.
	must.Happen(t, waitMax, "the log names the directory", func() bool { return strings.Contains(r.log.String(), "path=/new/ ") })
	for d, errno := range map[string]unix.Errno{"/new": unix.EIO, "/changed": unix.EIO, "/untouched": 0} {
		f := openFile(t, dir+d, os.O_RDONLY)
		want(t, "fsync of "+d, f.Sync(), errno)
		want(t, "the second fsync of "+d, f.Sync(), 0)
	}
	if err := fusefs.Sync(dir); !errors.Is(err, fusefs.ErrUncommitted) {
		t.Errorf("sync after the loss: %v", err)
	}
	must.Succeed(t, fusefs.Sync(dir))
}
