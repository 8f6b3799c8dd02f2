package sessions

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/tier"
)

// A cluster is lost, and another one is formed at its addresses. There, the same inode numbers and
// blob ids mean other things.
func TestMountOfALostCluster_StaysOutOfTheNextOne(t *testing.T) {
	tier.E2E.Test(t)
	t.Parallel()
	c := harness.StartCluster(t, 1, "--session-timeout", rig.ShortSession.String())
	old, ag := c.Mount(), agent.Start(t)
	old.Sh(agent.WaitMax, "mkdir scratch && echo old > scratch/f && sync scratch/f")
	ag.Do(agent.In(old, agent.Request{Do: "open", Path: "scratch/f", To: "f", Flags: unix.O_RDWR}))
	handle, _, err := unix.NameToHandleAt(unix.AT_FDCWD, old.Path("scratch/f"), 0)
	if err != nil {
		t.Fatal(err)
	}
	old.Signal(unix.SIGSTOP)
	node := c.Nodes[0]
	node.Kill()
	if err := os.RemoveAll(node.Data); err != nil {
		t.Fatal(err)
	}
	node.Restart()
	c.WaitFormed(1)
	fresh := c.Mount()
	fresh.Sh(agent.WaitMax, "mkdir important && echo new > important/f && sync important/f")
	old.Signal(unix.SIGCONT)

	must.Eventually(t, agent.WaitMax, func() error {
		if !old.Logged("mount it again") && !old.Logged("until it is mounted again") {
			return fmt.Errorf("the mount does not say what has happened")
		}
		return nil
	})
	for _, r := range []agent.Request{{Do: "pwrite", Handle: "f", Data: []byte("OLD")}, {Do: "pread", Handle: "f", Len: 9},
		{Do: "unlink", Path: "scratch/f"}, {Do: "list", Path: "."}, {Do: "mkdir", Path: "d"}} {
		if got := ag.Begin(agent.In(old, r)).End(); got.Errno != unix.EHOSTUNREACH && got.Errno != unix.EIO {
			t.Errorf("%s on the old mount: %q, %q", r.Do, got.Data, got.Err)
		}
	}
	if got := fresh.Sh(agent.WaitMax, "ls; cat important/f"); got != "important\nnew\n" {
		t.Errorf("the new cluster has %q", got)
	}
	if err := openByHandle(fresh, handle); !errors.Is(err, unix.ESTALE) {
		t.Errorf("a file handle of the lost cluster: %v, want ESTALE", err)
	}
}

func openByHandle(m *harness.Mount, handle unix.FileHandle) error {
	root, err := os.Open(m.Dir)
	if err != nil {
		return err
	}
	defer root.Close()
	fd, err := unix.OpenByHandleAt(int(root.Fd()), handle, unix.O_RDONLY|unix.O_CLOEXEC)
	if err != nil {
		return err
	}
	return unix.Close(fd)
}
