package rig

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
)

// WriteFiles writes files to a mount, fsyncs them and their directory, and returns their checksums.
func WriteFiles(m *harness.Mount, files int) string {
	return m.Sh(time.Minute, fmt.Sprintf(`for i in $(seq %d); do head -c 100000 /dev/urandom >f$i; sync f$i; done; sync .; sha256sum f*`, files))
}

// MakeTree creates a tree of about n files of different types and sizes.
func MakeTree(t *testing.T, dir string, n int) {
	t.Helper()
	content := strings.Repeat("the quick brown fox jumps over the lazy dog\n", 6000)
	for i := range n {
		sub := filepath.Join(dir, fmt.Sprintf("d%d", i%7), fmt.Sprintf("e%d", i%31))
		if err := os.MkdirAll(sub, 0o755); err != nil {
			t.Fatal(err)
		}
		size := (i * i * 37) % 20000
		if i%50 == 0 {
			size = len(content) - i
		}
		if err := os.WriteFile(filepath.Join(sub, fmt.Sprintf("f%d", i)),
			[]byte(content[i%40:][:min(size, len(content)-40)]), 0o600|os.FileMode(i%2*0o155)); err != nil {
			t.Fatal(err)
		}
	}
	harness.Shell(t, time.Minute, dir, `ln -s d0 link; ln -s nowhere dangling; mkfifo fifo; ln d1/e1/f1 hard
		mkdir empty; touch -d 2001-02-03T04:05:06.789 d0/e0/f0; chmod 4755 hard; printf x > 'a name with spaces and ünïcödé'`)
}
