package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/test/must"
)

func TestNewDirectory_IsRefusedWhileItsDiskIsNotMounted(t *testing.T) {
	top := must.Get(filepath.EvalSymlinks(t.TempDir()))
	must.Succeed(t, must.Get(Open(top+"/my disk/old", "a")).Close(), os.Symlink("my disk", top+"/link"))
	table := "# UUID=1 TOP/free ext4\r\n#UUID=1 TOP/free\n\nUUID=2 / ext4\n/swap none swap\nproc /proc proc\n" +
		"  UUID=3\tTOP/my\\040disk/\r\nUUID=4 TOP/missing xfs nofail 0 2"
	must.Succeed(t, os.WriteFile(top+"/fstab", []byte(strings.ReplaceAll(table, "TOP", top)), 0o600))
	t.Setenv("LIBMOUNT_FSTAB", top+"/fstab")
	for name, wantRefusal := range map[string]bool{"my disk": true, "my disk/a/b": true, "link/a": true, "missing/a": true,
		"my disk/old": false, "my disk2": false, "free": false} {
		d, err := Open(filepath.Join(top, name), "a")
		if err == nil {
			must.Succeed(t, d.Close())
		}
		if err != nil != wantRefusal || wantRefusal && !strings.Contains(err.Error(), "not mounted") {
			t.Errorf("%s: %v", name, err)
		}
	}
	must.Succeed(t, checkMounted("/proc/new"))
}
