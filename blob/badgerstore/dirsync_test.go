package badgerstore

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob/blobtest"
	"dfs/test/must"
)

// A second file within the same tick leaves the directory's time as it is, and needs a sync, too.
func TestDirSyncer_TrustsTheTimeOfADirectoryOnlyAfterItsTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, changed := dirSyncer{dir: t.TempDir()}, time.Now()
		must.Succeed(t, os.Chtimes(n.dir, changed, changed))
		for _, want := range []bool{false, true} {
			must.Succeed(t, n.sync())
			if skips := n.seen.Equal(changed); skips != want {
				t.Errorf("%v after a change, the next sync is skipped: %t", time.Since(changed), skips)
			}
			time.Sleep(2 * clockTick)
		}
	})
}

func TestStage_IsNoYesVoteUnlessTheLogsAndTheirDirectoryAreSynced(t *testing.T) {
	s := openStore(t, testConfig(t, t.TempDir()))
	if !s.db.Opts().SyncWrites {
		t.Error("Badger does not sync its logs")
	}
	s.dirSync = dirSyncer{dir: os.DevNull} // a sync of it fails
	_, err := s.Stage(t.Context(), blobtest.Tx(1, 1), seeded(1, 1, 10))
	if !errors.Is(err, syscall.EINVAL) || s.failure.get() == nil {
		t.Errorf("stage: %v; the store's failure: %v", err, s.failure.get())
	}
}

func TestFlush_SyncsTheCountsOfGarbage(t *testing.T) {
	s := openStore(t, testConfig(t, t.TempDir()))
	path := filepath.Join(s.space.dir, discardFile)
	must.Succeed(t, os.Rename(path, path+".moved"), os.Symlink(os.DevNull, path)) // a sync of it fails
	if err := s.flush(); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("got %v", err)
	}
	must.Do(os.Rename(path+".moved", path))
}
