package backups

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// A rename of the place stands for the unmounting of its disk.
func TestBackup_GoesOnlyToDisksThatWereBegunOnPurpose(t *testing.T) {
	harness.Parallel(t)
	c, top := harness.StartCluster(t, 1), t.TempDir()
	m, place := c.Mount(), filepath.Join(top, "usb", "dfs")
	says := func(code int, text string, args ...string) {
		t.Helper()
		if r := c.Dfs(c.Addrs(), args...); r.Code != code || !strings.Contains(r.Out+r.Err, text) {
			t.Fatalf("dfs %v: %+v, want the code %d and %q", args, r, code, text)
		}
	}
	move := func(from, to string) { must.Succeed(t, os.Rename(filepath.Join(top, from), filepath.Join(top, to))) }

	m.Sh(time.Minute, "echo one >f")
	says(0, "is complete", "backup", place)
	says(0, "checks all stored data in 1 backup", "status")
	move("usb", "first")
	says(1, "--new-place", "backup", place)
	if _, err := os.Stat(filepath.Dir(place)); err == nil {
		t.Error("the refused backup has made a directory")
	}
	says(2, "--new-place is for one backup", "backup", place, "--new-place", "--every", "1h")
	says(0, "is complete", "backup", place, "--new-place")
	move("usb", "second")
	move("first", "usb")
	m.Sh(time.Minute, "echo three >f")
	says(0, "is complete", "backup", place)
	if out := rig.Operate(t, c, 0, "backup", "files", place, "/f", "--versions"); strings.Count(out, " /f\n") != 2 {
		t.Errorf("the versions are\n%s", out)
	}
	says(1, "no backup has", "backup", "files", place, "/g", "--versions")

	fstab := filepath.Join(top, "fstab")
	must.Succeed(t, os.WriteFile(fstab, []byte("LABEL=backups "+top+"/usb ext4 noauto 0 0\n"), 0o600))
	c.CommandEnv = []string{"LIBMOUNT_FSTAB=" + fstab}
	says(1, "is not mounted", "backup", place)
}

func TestSecondBackup_FetchesAndStoresOnlyWhatHasChanged(t *testing.T) {
	harness.Parallel(t)
	c, place := harness.StartCluster(t, 1), t.TempDir()
	m := c.Mount()
	m.Sh(2*time.Minute, "mkdir -p t/0; cd t/0; seq 1000 | split -l 1 -a 3")
	m.Sh(2*time.Minute, "for n in $(seq 7); do "+harness.Program(t, "dfs")+" clone t copy; mv copy t/$n; done")
	copied := func(flags ...string) uint64 {
		var made struct{ CopiedMetadataBytes uint64 }
		must.Succeed(t, json.Unmarshal([]byte(c.Dfs(c.Addrs(), append([]string{"backup", place, "--json"}, flags...)...).Out), &made))
		return made.CopiedMetadataBytes
	}
	first := copied()
	m.Sh(time.Minute, "echo more >>t/5/0/xaaa")
	if second := copied("--snapshot"); second == 0 || second > first/20 {
		t.Errorf("%d bytes of metadata are copied after %d", second, first)
	}
	rig.Operate(t, c, 0, "backup", "verify", place, "--compare", "--sample", "1")
}
