package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

func TestRecentBlobs_CountForFiveSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r recentBlobs
		r.add([]fs.BlobInfo{{Length: 100}, {Length: 200}})
		for second, want := range []uint64{301, 302, 303, 304, 305, 5, 5} {
			if r.add([]fs.BlobInfo{{Length: 1}}); r.bytes() != want {
				t.Errorf("after %d s: %d bytes, want %d", second, r.bytes(), want)
			}
			time.Sleep(time.Second)
		}
	})
}
