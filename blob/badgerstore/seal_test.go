package badgerstore

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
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

// The checksum of the last record may end in zeros.
func TestSeal_AddsAFileAtomicallyAndKeepsTheZerosAfterTheDamage(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, logName(1))
	log := slices.Concat(make([]byte, vlogHeader), []byte("damage"), make([]byte, 4))
	temp := filepath.Join(dir, logName(2)+".tmp")
	must.Succeed(t, os.WriteFile(path, log, 0o600), os.Mkdir(temp, 0o700))
	if err := sealDamagedLog(dir); err == nil {
		t.Error("the next file is written without a temporary file")
	}
	must.Succeed(t, os.Remove(temp), sealDamagedLog(dir))
	if now := must.Get(os.ReadFile(path)); !bytes.Equal(now, log) || must.Get(newestLog(dir)) != 2 {
		t.Errorf("the file is not sealed, or has %d of %d bytes", len(now), len(log))
	}
}

// If Open went on, Badger would truncate the value log at the damaged record and lose the blobs after it.
func TestOpen_FailsIfADamagedLogCannotBeSealed(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	s := openStore(t, cfg)
	blobs := fillBy(t, s, 1, 2, 2000, 1)
	closeStore(t, s)
	damage(t, cfg.Dir, blobs[0].ID, 10)
	must.Do(os.Mkdir(filepath.Join(s.space.dir, logName(2)+".tmp"), 0o700))
	if s, err := Open(t.Context(), cfg); err == nil {
		closeStore(t, s)
		t.Error("the store is opened")
	}
}
