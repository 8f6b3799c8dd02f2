package badgerstore

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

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
