package space

import (
	"log/slog"
	"os"
	"testing"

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
