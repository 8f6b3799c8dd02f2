package localfs

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/fs/mounttable"
	"dfs/test/loopdisk"
	"dfs/test/must"
	"dfs/test/tier"
)

func TestDatasetsOfAPool_HaveOneDevice(t *testing.T) {
	m := mounttable.Parse(`30 1 0:27 / / rw - zfs rpool/ROOT/debian rw
31 30 0:28 / /srv rw - zfs rpool/srv rw
32 30 0:29 / /tank rw - zfs tank rw
33 32 0:30 / /tank/a rw - zfs tank/a rw
`)
	if deviceOf(m[0]) != deviceOf(m[1]) || deviceOf(m[2]) != deviceOf(m[3]) || deviceOf(m[0]) == deviceOf(m[2]) {
		t.Errorf("the devices are %x, %x, %x and %x", deviceOf(m[0]), deviceOf(m[1]), deviceOf(m[2]), deviceOf(m[3]))
	}
}

func TestDirectoryThatIsBoundOntoItself_IsNoMountedDisk(t *testing.T) {
	tier.Slow.Test(t)
	const bind = "mount --bind d d"
	for name, c := range map[string]struct {
		line, script string
		isMounted    bool
	}{
		"no disk":                  {"LABEL=a TOP/d ext4", bind, false},
		"no disk, bound twice":     {"LABEL=a TOP/d ext4", bind + ";" + bind, false},
		"no disk with a subvolume": {"LABEL=a TOP/d btrfs subvol=d", bind, false},
		"a disk":                   {"none TOP/d tmpfs", "mount -t tmpfs none d", true},
		"a disk, bound":            {"none TOP/d tmpfs", "mount -t tmpfs none d;" + bind, true},
		"another disk below":       {"LABEL=a TOP/d ext4 noauto", "mkdir d/new; mount -t tmpfs none d/new", true},
		"no disk, bound below":     {"LABEL=a TOP/d ext4", "mkdir d/new; mount --bind d/new d/new", false},
		"another directory":        {"TOP/e TOP/d none bind", "mkdir e; mount --bind e d;" + bind, true},
		"bound on purpose":         {"TOP/d TOP/d none bind,noexec", bind, true},
		"a subvolume in its place": {"LABEL=a TOP/d btrfs subvol=d", "rmdir d; btrfs subvolume create d; " +
			"mount -o subvol=d $(findmnt -no SOURCE .) d", true},
	} {
		t.Run(name, func(t *testing.T) {
			top := loopdisk.New(t, "btrfs", 256<<20)
			if out, err := exec.Command("sh", "-ec", `cd "$0"; mkdir d; `+c.script, top).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			must.Succeed(t, os.WriteFile(top+"/fstab", []byte(strings.ReplaceAll(c.line, "TOP", top)), 0o600))
			t.Setenv("LIBMOUNT_FSTAB", top+"/fstab")
			if err := CheckMounted(top + "/d/new"); c.isMounted && err != nil || !c.isMounted && !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("got %v", err)
			}
		})
	}
}
