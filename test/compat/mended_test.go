package compat

import (
	"testing"

	"dfs/test/harness"
)

// Each test here reproduces a bug of a released dfsmount. It checks that neither today's mount nor
// the patched one of that release (harness.Release.MendedMount) has the bug.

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
		// The leader sends a file's extents with its attributes only if there are at most four. This
		// file has six, so the mount m appends to it without having cached them.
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

// open(2) first looks up the name and then opens the file. The test separates these steps with an
// O_PATH descriptor, and removes the file between them.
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
