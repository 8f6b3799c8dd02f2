package nodes

import (
	"bytes"
	"errors"
	iofs "io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

// The nodes get a new encryption key one after the other, while two mounts work. The workload checks every
// answer.
func TestRollingChangeOfTheEncryptionKey_NoCallFails(t *testing.T) {
	harness.Parallel(t)
	file := filepath.Join(t.TempDir(), "key")
	use := func(keys ...string) {
		t.Helper()
		text := ""
		for _, digit := range keys {
			text += strings.Repeat(digit, 64) + "\n"
		}
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	use("1")
	c := harness.StartCluster(t, 3, "--encryption-key", file)
	a, b := c.Mount(), c.Mount()
	a.Sh(time.Minute, "mkdir kept && cd kept && echo secret-text >secret-name && ln -s secret-target link && sync secret-name .")

	work := agent.Start(t)
	work.Do(agent.Request{Do: "load", Path: a.Dir, To: b.Dir})
	use("2", "1")
	for _, node := range c.Nodes {
		before := told(t, work)
		node.Stop(time.Minute)
		node.Restart()
		c.WaitFormed(3)
		stalls(t, work, before)
	}
	node := c.Follower()
	node.Stop(time.Minute)
	use("1") // no node needs it any more
	node.Restart()
	if code := node.Wait(time.Minute); code == 0 || !node.Logged("needs the encryption key with the fingerprint") {
		t.Errorf("with the old key, the node ends with exit code %d:\n%s", code, node.Tail(5))
	}
	use("2")
	node.Restart()
	c.WaitFormed(3)
	work.Do(agent.Request{Do: "unload"})

	if got := c.Mount().Sh(time.Minute, "cd kept && cat secret-name && readlink link"); got != "secret-text\nsecret-target\n" {
		t.Errorf("the files contain %q", got)
	}
	for _, node := range c.Nodes {
		for _, text := range []string{"secret-text", "secret-name", "secret-target"} {
			if found := filesWith(t, filepath.Join(node.Data, "meta"), text); len(found) > 0 {
				t.Errorf("%s is readable in %v", text, found)
			}
		}
	}
}

// This is the procedure in the manual of dfsnode: a node's disk is erased, and the node gets a key and
// copies its data back.
func TestErasedNodeThatStartsWithAKey_HasOnlyEncryptedData(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	m := c.Mount()
	sums := m.Sh(time.Minute, "for i in 1 2 3; do seq -f 'secret %g' 30000 >f$i; done; sync f*; sha256sum f*")
	c.WaitSettled(time.Minute) // fsync promises only two replicas
	n := c.Follower()
	before := rig.DiskOf(t, c, n)
	if len(filesWith(t, filepath.Join(n.Data, "blobs"), "secret 7777")) == 0 {
		t.Fatal("the disk of a node without a key does not have the text of the files")
	}
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(strings.Repeat("0a", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	n.Kill()
	rig.Wipe(t, n)
	n.Start("DFS_ENCRYPTION_KEY=" + key)
	rig.IsWhole(t, c, n, before)
	if found := filesWith(t, n.Data, "secret 7777"); len(found) > 0 {
		t.Errorf("with a key, the text of the files is readable in %v", found)
	}
	c.After(n).Kill() // n is one of two nodes with the data now
	if got := c.Mount("--read-policy", "round-robin").Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("the files were\n%snow they are\n%s", sums, got)
	}
	n.Kill()
	n.Start()
	if code := n.Wait(time.Minute); code == 0 || !n.Logged("--encryption-key") {
		t.Errorf("without its key, the node ends with exit code %d:\n%s", code, n.Tail(3))
	}
}

// filesWith returns the files below a directory that contain a text. The directory may be in use.
func filesWith(t *testing.T, dir, text string) (found []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d iofs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			var content []byte
			if content, err = os.ReadFile(path); bytes.Contains(content, []byte(text)) {
				found = append(found, path)
			}
		}
		if errors.Is(err, os.ErrNotExist) {
			return nil // deleted meanwhile
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}
