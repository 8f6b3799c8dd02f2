package badgerstore

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/test/must"
	"dfs/test/tier"
)

func TestNearlyFullStore_FreesAllThatItReportsAsBeingFreed(t *testing.T) {
	tier.Slow.Test(t)
	cfg := testConfig(t, t.TempDir())
	cfg.MaxBytes, cfg.ReclaimEvery = 128*mib, time.Hour
	s := openStore(t, cfg)
	blobs := fillBy(t, s, 1, 440, mib/4, 1)
	deleteSome(t, s, blobs, func(i int) bool { return i%10 == 0 }) // too little in each file for a store with space
	before := must.Get(s.Usage(t.Context()))
	must.Succeed(t, s.Reclaim(t.Context()))
	after := must.Get(s.Usage(t.Context()))
	if before.FreeingBytes < 8*mib || after.FreeingBytes > 0 || after.FreeBytes+freeingMin < before.FreeBytes+before.FreeingBytes {
		t.Errorf("before the round %+v, afterwards %+v", before, after)
	}
}

func TestRewrite_TakesNoSpaceFromNewBlobs(t *testing.T) {
	s := &space{dir: t.TempDir(), shared: unsharedDisk{}, max: 2 * mib, fileBytes: 2 * mib}
	must.Succeed(t, s.borrow(func() error {
		must.Succeed(t, os.WriteFile(filepath.Join(s.dir, "000002.vlog"), make([]byte, 2*mib), 0o600))
		s.expire()
		return s.admit(mib)
	}))
}
