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
	"dfs/test/loopdisk"
	"dfs/test/must"
	"dfs/test/tier"
)

func TestClose_OnADiskThatAnotherProgramHasFilled_LosesNothing(t *testing.T) {
	tier.Slow.Test(t)
	loopdisk.OnEach(t, 200*mib, closeOnAFullDisk)
}

func closeOnAFullDisk(t *testing.T, disk string) {
	cfg := Config{Dir: filepath.Join(disk, "store"), NodeID: "n1", ReserveBytes: 100 * mib, Logger: testConfig(t, "").Logger}
	s, b := openStore(t, cfg), seeded(1, 1, mib)
	must.Get(s.Stage(t.Context(), blobtest.Tx(1, 1), b))
	junk := filepath.Join(disk, "junk")
	if err := os.WriteFile(junk, make([]byte, 256*mib), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("fill the disk: %v", err)
	}
	must.Succeed(t, s.Close(), os.Remove(junk))
	must.Succeed(t, durable.Unlock(s.lock)) // as the end of the process would
	checkAll(t, openStore(t, cfg), []*blob.Blob{b}, mib, all)
}
