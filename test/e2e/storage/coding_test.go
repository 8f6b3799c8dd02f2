package storage

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	iofs "io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/cmd/dfs/fsck"
	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

const codedFiles = 6 // of 16 MiB

// codedBlobs returns the blobs of the test's files, or an error while some of them are not in a
// stripe.
func codedBlobs(c *harness.Cluster) (all []fs.BlobOrigin, err error) {
	for i := range codedFiles {
		var e fs.Explanation
		r := c.Dfs(c.Addrs(), "explain", fmt.Sprintf("/f%d", i), "--json")
		if err := r.Failure(); err != nil {
			return nil, err
		}
		if err := json.Unmarshal([]byte(r.Out), &e); err != nil {
			return nil, err
		}
		for _, b := range e.Blobs {
			if b.Stripe.IsZero() || len(b.Replicas) != 1 {
				return nil, fmt.Errorf("blob %s is on %v, in stripe %v", b.ID, b.Replicas, b.Stripe)
			}
		}
		all = append(all, e.Blobs...)
	}
	return all, nil
}

// storedBytes waits until each blob has one copy, and returns the size of all of them.
func storedBytes(t testing.TB, c *harness.Cluster) (size uint64) {
	t.Helper()
	must.Eventually(t, time.Minute, func() error {
		r := c.Dfs(c.Addrs(), "fsck", "--json")
		if err := r.Failure(); err != nil {
			return err
		}
		var report fsck.Report
		if err := json.Unmarshal([]byte(r.Out), &report); err != nil {
			return err
		}
		copies := uint64(0)
		for _, n := range report.Nodes {
			copies += n.Copies + n.Unlisted
		}
		s, err := c.Status()
		if err != nil {
			return err
		}
		if size = s.Blobs.Bytes; copies != s.Blobs.Count {
			return fmt.Errorf("%d blobs have %d copies", s.Blobs.Count, copies)
		}
		return nil
	})
	return size
}

// flipBit changes one bit of the bytes with which data begins, on the disk of a node. It does
// so in each copy, because some may be garbage.
func flipBit(t testing.TB, n *harness.Node, data []byte) {
	t.Helper()
	found := false
	err := filepath.WalkDir(filepath.Join(n.Data, "blobs"), func(path string, d iofs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		if errors.Is(err, iofs.ErrNotExist) { // the store has just deleted it
			return nil
		}
		if err != nil || !bytes.Contains(content, data) {
			return err
		}
		found = true
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		for at := bytes.Index(content, data); at >= 0 && err == nil; at = bytes.Index(content, data) {
			content[at] ^= 1
			_, err = f.WriteAt(content[at:at+1], int64(at))
		}
		return errors.Join(err, f.Close())
	})
	if err != nil || !found {
		t.Fatalf("node %s has these bytes on its disk: %v, %v", n.Name, found, err)
	}
}

// Six nodes erasure-code old files. Then two nodes fail, a bit flips, and a node is replaced.
func TestErasureCoding_SavesSpaceAndSurvivesTwoNodes(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 5, "--code", "4+2", "--code-after", "2s", "--sweep-interval", "1s", "--garbage-grace",
		"1s", "--replace-after", "5m")
	c.Add().Start()
	c.WaitFormed(6)
	must.Eventually(t, time.Minute, func() error { return rig.Votes(c, c.Nodes[0], 5) }) // two of them will fail
	// Short blobs are not coded. So each piece is too small to be flushed early, even on a busy machine.
	m := c.Mount("--flush-age", "1m")
	m.Sh(2*time.Minute, fmt.Sprintf(`for i in $(seq 0 %d); do
			for piece in $(seq 8); do head -c 2M /dev/urandom; sync f$i; done > f$i
		done; sha256sum f* > sum; sync sum`, codedFiles-1))
	var blobs []fs.BlobOrigin
	must.Eventually(t, 3*time.Minute, func() (err error) {
		blobs, err = codedBlobs(c)
		return err
	})
	c.WaitSettled(time.Minute)
	content := uint64(codedFiles * 16 << 20)
	used := storedBytes(t, c)
	if used < content*15/10 || used > content*16/10 {
		t.Errorf("files of %d MiB take %d MiB on all nodes, want 1.5 times as much", content>>20, used>>20)
	}
	t.Logf("files of %d MiB take %d MiB on all nodes", content>>20, used>>20)

	read := func() { // with nothing cached
		t.Helper()
		other := c.Mount()
		other.Sh(2*time.Minute, "sha256sum --quiet -c sum")
		other.Unmount()
	}
	for _, pair := range [][2]int{{0, 1}, {2, 5}, {3, 4}} {
		for _, i := range pair {
			c.Nodes[i].Kill()
		}
		read()
		if pair[0] == 0 {
			rig.Operate(t, c, 0, "backup", filepath.Join(t.TempDir(), "backup"))
		}
		for _, i := range pair {
			c.Nodes[i].Restart()
		}
		c.WaitFormed(6)
	}

	first := make([]byte, 64)
	f, err := os.Open(m.Path("f0"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.ReadAt(first, 0); err != nil {
		t.Fatal(err)
	}
	_ = f.Close() // it was only read
	home := c.Node(string(blobs[0].Replicas[0]))
	flipBit(t, home, first)
	read()
	must.Eventually(t, time.Minute, func() error {
		s, err := c.Status(home)
		if err == nil && s.Upkeep.Healed == 0 {
			err = fmt.Errorf("node %s has not replaced the damaged blob", home.Name)
		}
		return err
	})

	lost := c.Follower()
	lost.Kill()
	c.Add().Start()
	c.WaitFormed(6)
	must.Eventually(t, 3*time.Minute, func() error { return c.Dfs(c.Addrs(), "node", "replace", lost.Name).Failure() })
	c.WaitSettled(2 * time.Minute)
	if r := c.Dfs(c.Addrs(), "fsck"); r.Failure() != nil {
		t.Error(r.Out, r.Err)
	}
	c.Follower().Kill()
	read()
}
