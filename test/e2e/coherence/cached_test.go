package coherence

import (
	"testing"
	"time"

	"dfs/test/harness"
)

func TestAppend_IsReadBackAfterAnotherMountHasTruncated(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	m, other := c.Mount(), c.Mount()
	// The leader sends a file's extents with its attributes only if there are at most four. This
	// file has six, so the mount m appends to it without having cached them.
	other.Sh(2*time.Minute, `for i in 0 2 4 6 8 10; do echo piece | dd of=f bs=1k seek=$i conv=fsync; done`)
	m.Sh(2*time.Minute, `echo stale >>f; sync f`)
	other.Sh(2*time.Minute, `truncate -s 9k f`)
	got := m.Sh(2*time.Minute, `exec 3<>f; dd bs=9k count=1 of=/dev/null <&3
		yes | dd of=f bs=1M count=1 iflag=fullblock oflag=append conv=notrunc,fsync
		dd bs=1 count=1 <&3`)
	if got != "y" {
		t.Errorf("the mount reads %q as the first byte that it has appended", got)
	}
}

// open(2) first looks up the name and then opens the file. The test separates these steps with an
// O_PATH descriptor, and removes the file between them.
func TestFile_ThatIsOpenedDuringItsRemovalIsWholeOrGone(t *testing.T) {
	harness.Parallel(t)
	m := harness.StartCluster(t, 1).Mount()
	got := m.Sh(2*time.Minute, `python3 -c '
import errno, os
with open("f", "w") as f: f.write("whole")
found = os.open("f", os.O_PATH)
os.unlink("f")
try: print(open(f"/proc/self/fd/{found}").read(), end="")
except OSError as e: print("gone" if e.errno in (errno.ENOENT, errno.ESTALE) else e, end="")'`)
	if got != "whole" && got != "gone" {
		t.Errorf("the mount reads %q", got)
	}
}
