package badgerstore

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"dfs/test/must"
)

func manifestIn(dir string) string { return filepath.Join(dir, badgerDir, badger.ManifestFilename) }

// The history has flushes, compactions, deletions, and values that have moved to another file.
func TestManifestCutShort_LosesNoBlob(t *testing.T) {
	const size = mib / 2
	cfg := testConfig(t, t.TempDir())
	s := openStore(t, cfg)
	first := fillBy(t, s, 1, 48, size, 1)
	kept := func(i int) bool { return i%8 == 0 }
	deleteSome(t, s, first, func(i int) bool { return !kept(i) })
	must.Succeed(t, s.Reclaim(t.Context()))
	closeStore(t, s)
	s = openStore(t, cfg)
	second := fill(t, s, 2, 3, 2000)
	closeStore(t, s)
	s = openStore(t, cfg)
	third := fill(t, s, 3, 3, 2000)
	unclosed := copyOf(t, cfg.Dir) // as after a crash: the last blobs are only in the log of the memtable
	closeStore(t, s)

	for _, dir := range []string{cfg.Dir, unclosed} {
		whole := must.Get(os.ReadFile(manifestIn(dir)))
		for _, length := range []int{len(whole) - 3, len(whole) * 2 / 3, len(whole) / 3, 16, 0, -1} {
			trial := testConfig(t, copyOf(t, dir))
			if length < 0 {
				must.Succeed(t, os.Remove(manifestIn(trial.Dir)))
			} else {
				must.Succeed(t, os.Truncate(manifestIn(trial.Dir), int64(length)))
			}
			for range 2 {
				s := openStore(t, trial)
				checkAll(t, s, first, size, kept)
				checkAll(t, s, slices.Concat(second, third), 2000, all)
				if got := must.Get(s.Usage(t.Context())).Blobs; got != 12 {
					t.Fatalf("%d of %d bytes: the store has %d blobs", length, len(whole), got)
				}
				must.Succeed(t, s.Reclaim(t.Context()))
				closeStore(t, s)
			}
			must.Succeed(t, os.RemoveAll(trial.Dir))
		}
	}
}
