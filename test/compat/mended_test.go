package compat

import (
	"testing"

	"dfs/test/harness"
)

// These tests fail with the unchanged mounts of some releases; see harness.Release.MendedMount.

// withNewAndMendedMount calls test for today's mount and for a release's, on nodes of that release. It
// leaves out the first release, as the torture does.
func withNewAndMendedMount(t *testing.T, test func(t *testing.T, name string, m, other *harness.Mount)) {
	forEachRelease(t, harness.Releases[1:], func(t *testing.T, r *harness.Release) {
		c := r.StartCluster(t, 1, nil)
		other := c.Mount()
		test(t, "new", c.Mount(), other)
		test(t, "old", c.MountBy(r.MendedMount(t), nil), other)
	})
}

func TestAppend_IsReadBackAfterAnotherMountHasTruncated(t *testing.T) {
	withNewAndMendedMount(t, func(t *testing.T, name string, m, other *harness.Mount) {
		// The file has too many extents to come with its attributes, so m appends without knowing them.
		other.Sh(stepTime, `rm -f f; for i in 0 2 4 6 8 10; do echo piece | dd of=f bs=1k seek=$i conv=fsync; done`)
		m.Sh(stepTime, `echo stale >>f; sync f`)
		other.Sh(stepTime, `truncate -s 9k f`)
		got := m.Sh(stepTime, `exec 3<>f; dd bs=9k count=1 of=/dev/null <&3
			yes | dd of=f bs=1M count=1 iflag=fullblock oflag=append conv=notrunc,fsync
			dd bs=1 count=1 <&3`)
		if got != "y" {
			t.Errorf("the %s mount reads %q as the first byte that it has appended", name, got)
		}
	})
}

// O_PATH stands for an open that has found the name, and has not reached the mount yet.
func TestFile_ThatIsOpenedDuringItsRemovalIsWholeOrGone(t *testing.T) {
	withNewAndMendedMount(t, func(t *testing.T, name string, m, _ *harness.Mount) {
		got := m.Sh(stepTime, `python3 -c '
import errno, os
with open("f", "w") as f: f.write("whole")
found = os.open("f", os.O_PATH)
os.unlink("f")
try: print(open(f"/proc/self/fd/{found}").read(), end="")
except OSError as e: print("gone" if e.errno in (errno.ENOENT, errno.ESTALE) else e, end="")'`)
		if got != "whole" && got != "gone" {
			t.Errorf("the %s mount reads %q", name, got)
		}
	})
}
