package procfs

import (
	"testing"

	"dfs/fs/mounttable"
)

func TestMountsBelow_AreThoseOnAFUSEMount(t *testing.T) {
	const mounts = `1 1 8:1 / / rw - ext4 /dev/sda1 rw
2 1 0:50 / /mnt/dfs rw shared:2 - fuse.dfs dfs rw
3 2 0:50 /a\040b/ro /mnt/dfs/a\040b/ro ro - fuse.dfs dfs rw
4 1 0:51 / /run/lock rw - tmpfs tmpfs rw
5 99 0:52 / /unlisted/tmp rw - tmpfs tmpfs rw
`
	for name, want := range map[string]bool{"a b": true, "unlisted": true, "a": false, "ro": false, "run": false} {
		if got := hasMountsBelow(mounttable.Parse(mounts), name); got != want {
			t.Errorf("%q: %v, want %v", name, got, want)
		}
	}
	if !MayHaveMountsBelow(0, "a") {
		t.Error("a thread in another PID namespace is taken to have no mounts")
	}
}
