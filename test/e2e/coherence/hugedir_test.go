package coherence

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/harness"
)

// hugeEntries is the size of the directory in TestHugeDirectory. Example: go test ./test/e2e/coherence -run
// Huge -entries 1000000
var hugeEntries = flag.Int("entries", 50_000, "number of entries in the huge directory; at most seven digits")

// mountHeapMax is the most memory that a dfsmount may use to list a directory of any size, in
// bytes.
const mountHeapMax = 128 << 20

func TestHugeDirectory_IsListedWholeWhileItShrinks(t *testing.T) {
	harness.Parallel(t)
	n := *hugeEntries
	c := harness.StartCluster(t, 3)
	// Less cache and garbage, so that the peak shows what depends on the size of the directory.
	m := c.MountWith([]string{"GOGC=50"}, "--cache-metadata", "32MiB")
	m.Sh(time.Minute, "mkdir huge")
	fill(t, c, "huge", n)

	wait := time.Minute + time.Duration(n)*time.Millisecond/2
	names := fmt.Sprintf("seq -f '%%07.0f' 0 %d", n-1)
	m.Sh(wait, names+" > names; ls huge | cmp - names") // each name exactly once
	if took := harness.Shell(t, wait, m.Dir, "ls -f huge | wc -l"); took != fmt.Sprintln(n+2) {
		t.Errorf("want %d entries with . and .., ls -f lists %s", n+2, took)
	}
	// A reader continues a listing while another process deletes entries before and after its
	// position. The remaining entries must be listed exactly once.
	m.Sh(wait, `ls -f huge | (read first; sleep 1; cat > rest) & sleep 0.2
		(cd huge; seq -f '%07.0f' 0 37 `+strconv.Itoa(n-1)+` | xargs rm); wait
		grep -v '^\.' rest | sort > listed; test -z "$(uniq -d listed)"
		ls huge > stay; test -z "$(comm -13 listed stay)"; test $(wc -l < stay) = `+strconv.Itoa(n-(n+36)/37))
	peak := peakMemory(t, m.WorkerPID())
	t.Logf("dfsmount used up to %d MiB of memory", peak>>20)
	if peak > mountHeapMax {
		t.Errorf("more than %d MiB", mountHeapMax>>20)
	}
}

// fill creates n empty files in a directory of the root, named by number. It puts many of them into
// each transaction, which is much faster than through the mount.
func fill(t *testing.T, c *harness.Cluster, dir string, n int) {
	t.Helper()
	s := harness.OpenMetaSession(t, c.Addrs())
	parent, err := s.Lookup(t.Context(), fs.RootIno, dir)
	if err != nil {
		t.Fatal(err)
	}
	for made := 0; made < n; {
		var ops []fs.Op
		for ; made < n && len(ops) < fs.TxOpsMax; made++ {
			ops = append(ops, &fs.Create{Parent: parent.Ino, Name: fmt.Sprintf("%07d", made),
				Ino: s.NewIno(), Type: fs.TypeRegular, Mode: 0o644, Time: fs.TimeOf(time.Now())})
		}
		s.Do(ops...)
	}
}

// peakMemory returns the largest amount of memory that a process has used, in bytes.
func peakMemory(t *testing.T, pid int) uint64 {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`VmHWM:\s+(\d+) kB`).FindSubmatch(status)
	if found == nil {
		t.Fatalf("no VmHWM in\n%s", status)
	}
	kib, err := strconv.ParseUint(string(found[1]), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return kib << 10
}
