package space

import (
	"log/slog"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/test/loopdisk"
	"dfs/test/must"
	"dfs/test/tier"
)

// onEachFilesystem runs a test with a Disk that has its ballast file.
func onEachFilesystem(t *testing.T, test func(t *testing.T, d *Disk)) {
	loopdisk.OnEach(t, 400*mib, func(t *testing.T, dir string) {
		d := must.Get(Open(dir, slog.New(slog.DiscardHandler)))
		must.Succeed(t, d.Maintain())
		must.Get(os.Stat(d.ballastFile()))
		test(t, d)
	})
}

func TestBallast_MakesRoomAtOnce(t *testing.T) {
	tier.Slow.Test(t)
	onEachFilesystem(t, func(t *testing.T, d *Disk) {
		loopdisk.Fill(t, d.dir+"/foreign", 10*mib)
		must.Succeed(t, d.Admit(mib))
	})
}

func TestSpaceOfADeletedFile_CountsAtOnce(t *testing.T) {
	tier.Slow.Test(t)
	onEachFilesystem(t, func(t *testing.T, d *Disk) {
		for name, hasSpace := range map[string]func() bool{
			"Admit":         func() bool { return d.Admit(100*mib) == nil && d.ballast > 0 },
			"AdmitOptional": func() bool { return d.AdmitOptional(100*mib) == nil },
			"Maintain":      func() bool { return d.Maintain() == nil && !d.Low() },
		} {
			loopdisk.Fill(t, d.dir+"/old", 10*mib)
			must.Succeed(t, os.Remove(d.dir+"/old"))
			if !hasSpace() {
				t.Errorf("%s takes the disk for full", name)
			}
		}
	})
}

func TestDirtyPagesOfAMapping_CountAsUsed(t *testing.T) {
	tier.Slow.Test(t)
	onEachFilesystem(t, func(t *testing.T, d *Disk) {
		const size = 32 * mib
		f := must.Get(os.Create(d.dir + "/table"))
		defer f.Close()
		must.Succeed(t, f.Truncate(size))
		pages := must.Get(unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED))
		defer func() { must.Succeed(t, unix.Munmap(pages)) }()
		before := must.Get(d.free())
		for i := 0; i < size; i += os.Getpagesize() {
			pages[i] = 1
		}
		if after := must.Get(d.free()); after+size > before {
			t.Errorf("%d bytes were free before %d were written, and now %d are", before, size, after)
		}
	})
}
