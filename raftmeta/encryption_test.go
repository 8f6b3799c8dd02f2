package raftmeta

import (
	"bytes"
	iofs "io/fs"
	"os"
	"path/filepath"
	"testing"

	"dfs/fs"
	"dfs/fs/keyring"
	"dfs/raftmeta/internal/simnet"
)

// A node gets keys when it already has metadata. After the next start, nothing is readable in its files, and
// nothing is lost.
func TestSwitchedOnEncryption_CoversOldAndNewMetadata(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		var keys *keyring.Keys
		c := newCluster(t, 1, func(cfg *Config) { cfg.Keys, cfg.TrailingEntries = keys, 2 })
		s := c.session()
		add := func(secret string) {
			t.Helper()
			file, link := s.create(secret+"-name"), s.create(secret+"-link")
			link.Type, link.Target = fs.TypeSymlink, secret+"-target"
			c.must(c.leader(), s.tx(file, link,
				&fs.Setxattr{Ino: file.Ino, Name: "user." + secret + "-xattr", Value: []byte(secret + "-value"), Time: 6},
				write(file.Ino, secret+"-text")))
		}
		readable := func(secret string) (found []string) {
			t.Helper()
			err := filepath.WalkDir(filepath.Join(c.dir, "n1"), func(path string, d iofs.DirEntry, err error) error {
				if err != nil || d.IsDir() {
					return err
				}
				content, err := os.ReadFile(path)
				if bytes.Contains(content, []byte(secret)) {
					found = append(found, path)
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			return found
		}
		add("old")
		snapshotNow(t, c.leader())
		add("newer")
		want := digest(t, c.leader())
		c.stop("n1")
		if len(readable("old-")) == 0 || len(readable("newer-")) == 0 {
			t.Fatal("without encryption, the metadata cannot be found in the files")
		}
		var err error
		if keys, err = keyring.Open(t.TempDir(), []keyring.Master{{1}}); err != nil {
			t.Fatal(err)
		}
		c.start("n1")
		if n := c.leader(); digest(t, n) != want {
			t.Error("the state has changed")
		}
		add("newest")
		snapshotNow(t, c.leader())
		c.stop("n1")
		for _, secret := range []string{"old-", "newer-", "newest-"} {
			if found := readable(secret); len(found) > 0 {
				t.Errorf("%q is readable in %v", secret, found)
			}
		}
	})
}
