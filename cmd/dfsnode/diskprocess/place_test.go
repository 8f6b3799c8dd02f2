package diskprocess

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"dfs/test/loopdisk"
	"dfs/test/must"
	"dfs/test/tier"
)

func expectRefusal(t *testing.T, when string, err error) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), "not mounted") {
		t.Errorf("%s: %v", when, err)
	}
}

func TestSubvolume_IsNoOtherDisk(t *testing.T) {
	tier.Slow.Test(t)
	const elsewhere = "/proc"
	root := loopdisk.New(t, "btrfs", 256<<20)
	must.Get(exec.Command("sh", "-ec", `cd "$0"; for d in var srv; do btrfs subvolume create $d; done; mkdir srv/a
		mount -o subvol=srv $(findmnt -no SOURCE .) srv`, root).Output())
	besideData := &server{cfg: Config{Path: root + "/srv/a", Create: true, Apart: root + "/var"}}
	expectRefusal(t, "on the disk of the data directory", besideData.checkPlace(elsewhere))
	s := &server{cfg: Config{Path: root + "/srv/a", Create: true, Apart: elsewhere}}
	expectRefusal(t, "on the system's disk", s.checkPlace(root))
	must.Succeed(t, os.Mkdir(s.dir(), 0o700), s.checkPlace(root), besideData.checkPlace(root))
}

// With ostree, the mount points are not on the filesystem of /.
func TestNewStore_IsRefusedOnEachDiskOfTheSystem(t *testing.T) {
	top := t.TempDir()
	s := &server{cfg: Config{Path: t.TempDir(), Create: true, Apart: "/proc"}}
	expectRefusal(t, "an empty mount point", s.checkPlace("/sys", top+"/missing", top))
}

func TestNewStore_IsRefusedWhileItsDiskInFstabIsNotMounted(t *testing.T) {
	s := &server{cfg: Config{Path: t.TempDir(), Create: true, Apart: "/proc"}}
	fstab := t.TempDir() + "/fstab"
	t.Setenv("LIBMOUNT_FSTAB", fstab)
	must.Succeed(t, s.checkPlace(), os.WriteFile(fstab, []byte("LABEL=a "+s.cfg.Path+" xfs nofail\n"), 0o600))
	expectRefusal(t, "an empty mount point", s.checkPlace())
}
