package csi

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"dfs/test/must"
)

func TestGroupWalk_EndsAlthoughEachCallGivesUpAtOnce(t *testing.T) {
	volume, gid, walks := t.TempDir(), os.Getgid(), &groupWalks{}
	defer walks.close()
	for i := range 100 {
		must.Succeed(t, os.WriteFile(filepath.Join(volume, strconv.Itoa(i)), nil, 0o600))
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for range 2 { // the second round must not take the result of the first
		must.Succeed(t, os.Chmod(volume, 0o700))
		must.Succeed(t, os.Chmod(filepath.Join(volume, "0"), 0o600))
		must.Happen(t, time.Minute, "a call succeeds", func() bool { return walks.give(ended, volume, gid) == nil })
		for _, e := range must.Get(os.ReadDir(volume)) {
			if !isGiven(must.Get(e.Info()), gid) {
				t.Errorf("the group cannot use %s", e.Name())
			}
		}
	}
}
