package bench

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/test/harness"
	"dfs/test/must"
)

// delayEnv has the delay of the loopback filesystem.
const delayEnv = "BENCH_DELAY"

// serveLoopback mounts the directory env/below on env/mnt, and serves it until it is unmounted.
func serveLoopback(env string) error {
	root, err := fs.NewLoopbackRoot(filepath.Join(env, "below"))
	if err != nil {
		return err
	}
	delay, err := time.ParseDuration(os.Getenv(delayEnv))
	if err != nil {
		return err
	}
	hour := time.Hour
	raw := fs.NewNodeFS(root, &fs.Options{EntryTimeout: &hour, AttrTimeout: &hour, NegativeTimeout: &hour})
	server, err := fuse.NewServer(&distant{raw, delay}, filepath.Join(env, "mnt"),
		&fuse.MountOptions{DirectMount: true, DisabledCapabilities: fuse.CAP_PASSTHROUGH})
	if err != nil {
		return err
	}
	server.Serve()
	return nil
}

// loopback mounts a loopback filesystem in a child process and returns its directory. It shows the
// directory below, and delays the calls that read.
func loopback(b *testing.B, below string, delay time.Duration) string {
	b.Helper()
	mnt := harness.MountPoint(b) // it is unmounted at the end
	base := b.TempDir()
	for name, target := range map[string]string{"below": below, "mnt": mnt} {
		if err := os.Symlink(target, filepath.Join(base, name)); err != nil {
			b.Fatal(err)
		}
	}
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), loopbackEnv+"="+base, delayEnv+"="+delay.String())
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		// If this fails, the cleanup of MountPoint detaches it.
		_ = exec.Command("umount", mnt).Run()
		_ = cmd.Process.Kill() // fails if the process has ended already
		_ = cmd.Wait()
	})
	must.Eventually(b, 10*time.Second, func() error {
		r := harness.Command{Argv: []string{"mountpoint", "-q", mnt}}.Exec()
		return r.Failure()
	})
	return mnt
}

// distant is a filesystem whose server is some time away.
type distant struct {
	fuse.RawFileSystem
	delay time.Duration
}

func (d *distant) Lookup(cancel <-chan struct{}, h *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	time.Sleep(d.delay)
	return d.RawFileSystem.Lookup(cancel, h, name, out)
}

func (d *distant) GetAttr(cancel <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	time.Sleep(d.delay)
	return d.RawFileSystem.GetAttr(cancel, in, out)
}

func (d *distant) Open(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	time.Sleep(d.delay)
	return d.RawFileSystem.Open(cancel, in, out)
}

func (d *distant) OpenDir(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	time.Sleep(d.delay)
	return d.RawFileSystem.OpenDir(cancel, in, out)
}

func (d *distant) Read(cancel <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	time.Sleep(d.delay)
	return d.RawFileSystem.Read(cancel, in, buf)
}

func (d *distant) ReadDirPlus(cancel <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	time.Sleep(d.delay)
	return d.RawFileSystem.ReadDirPlus(cancel, in, out)
}

func (d *distant) GetXAttr(cancel <-chan struct{}, h *fuse.InHeader, name string, buf []byte) (uint32, fuse.Status) {
	time.Sleep(d.delay)
	return d.RawFileSystem.GetXAttr(cancel, h, name, buf)
}

func (d *distant) ListXAttr(cancel <-chan struct{}, h *fuse.InHeader, buf []byte) (uint32, fuse.Status) {
	time.Sleep(d.delay)
	return d.RawFileSystem.ListXAttr(cancel, h, buf)
}
