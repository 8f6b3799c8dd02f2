package coherence

import (
	"fmt"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/harness"
)

// fileCapability returns a value of the extended attribute security.capability (version 2) that
// grants one capability.
func fileCapability(number int) []byte {
	value := make([]byte, 20)
	value[0], value[3] = 1, 2 // effective, version 2
	value[4+number/8] = 1 << (number % 8)
	return value
}

// asNobody runs a line of shell as a user without any rights.
const asNobody = "setpriv --reuid 65534 --regid 65534 --clear-groups sh -c "

func TestFileCapabilities_GoWithAWriteThroughAnyMount(t *testing.T) {
	harness.Parallel(t)
	if os.Geteuid() != 0 {
		t.Skip("only root can set file capabilities")
	}
	harness.NeedProgram(t, "setpriv")
	c := harness.StartCluster(t, 3)
	a, b := c.Mount("-o", "suid,allow_other"), c.Mount("-o", "suid,allow_other")
	a.Sh(time.Minute, "echo secret > secret; chmod 600 secret")
	for i, writer := range []*harness.Mount{a, b} {
		prog := fmt.Sprintf("prog%d", i)
		// A package manager does not sync the file before it sets the capability. So the data is
		// flushed when the file already has its capability.
		a.Sh(time.Minute, fmt.Sprintf("cat /bin/cat > %s; chmod 777 %[1]s", prog))
		if err := unix.Setxattr(a.Path(prog), "security.capability", fileCapability(unix.CAP_DAC_READ_SEARCH), 0); err != nil {
			t.Fatal(err)
		}
		a.Sh(time.Minute, "sync "+prog)
		read := asNobody + fmt.Sprintf("'./%s secret 2>&1 || true'", prog)
		for _, m := range []*harness.Mount{a, b} {
			if got := m.Sh(time.Minute, read); got != "secret\n" {
				t.Fatalf("the program does not have its capability: %q", got)
			}
		}
		writer.Sh(time.Minute, asNobody+fmt.Sprintf("'echo changed >> %s'", prog))
		for _, m := range []*harness.Mount{a, b, a} {
			if got := m.Sh(time.Minute, read); got == "secret\n" {
				t.Errorf("the user nobody has changed %s through %s, but it still has its capability on %s",
					prog, writer.Dir, m.Dir)
			}
		}
	}
}
