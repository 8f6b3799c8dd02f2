package badgerstore

import (
	"os"
	"testing"

	"dfs/blob/blobtest"
	"dfs/test/must"
)

func TestRestart_KeepsTheBlobsBehindAHealedOne(t *testing.T) {
	const size = 100_000
	for name, crashed := range map[string]bool{"closed": false, "crashed": true} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t, t.TempDir())
			s := openStore(t, cfg)
			blobs := fillBy(t, s, 1, 4, size, 1)
			damage(t, cfg.Dir, blobs[0].ID, 1000)
			must.Get(s.Stage(t.Context(), blobtest.Tx(1, 2), seeded(1, blobs[0].ID.Counter, size)))
			closeStore(t, s)
			log := files(t, cfg.Dir, ".vlog")[0]
			if crashed { // the file keeps the length that it had while it was active
				must.Do(os.Truncate(log, 2*s.cfg.ValueLogFileBytes))
			}
			for range 2 {
				s = openStore(t, cfg)
				checkAll(t, s, blobs, size, func(int) bool { return true })
				closeStore(t, s)
			}
			if length := must.Get(os.Stat(log)).Size(); length > 6*size+valueMax {
				t.Errorf("the file keeps a length of %d, so it would never be rewritten", length)
			}
		})
	}
}

func TestRestart_SealsNoFileThatEndsInZerosOnly(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	s := openStore(t, cfg)
	fill(t, s, 1, 2, 100_000)
	closeStore(t, s)
	must.Do(os.Truncate(files(t, cfg.Dir, ".vlog")[0], mib))
	must.Do(sealDamagedLog(s.space.dir))
	if logs := files(t, cfg.Dir, ".vlog"); len(logs) != 1 {
		t.Errorf("the store has %q", logs)
	}
}
