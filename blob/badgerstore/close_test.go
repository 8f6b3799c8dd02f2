package badgerstore

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/fs/durable"
	"dfs/test/must"
	"dfs/test/tier"
)

func TestClose_OnADiskThatAnotherProgramHasFilled_LosesNothing(t *testing.T) {
	tier.Slow.Test(t)
	disk := smallDisk(t, 200*mib)
	cfg := Config{Dir: filepath.Join(disk, "store"), NodeID: "n1", Logger: testConfig(t, "").Logger}
	s, b := openStore(t, cfg), seeded(1, 1, mib)
	must.Get(s.Stage(t.Context(), blobtest.Tx(1, 1), b))
	junk := filepath.Join(disk, "junk")
	if err := os.WriteFile(junk, make([]byte, 200*mib), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("fill the disk: %v", err)
	}
	must.Succeed(t, s.Close(), os.Remove(junk))
	must.Succeed(t, durable.Unlock(s.lock)) // as the end of the process would
	checkAll(t, openStore(t, cfg), []*blob.Blob{b}, mib, all)
}
