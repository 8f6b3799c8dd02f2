package locks

import (
	"testing"

	"dfs/fs/internal/ledger"
)

func TestLostLock_IsRecordedForTheNextProcess(t *testing.T) {
	var h Handle
	var record ledger.Handle
	h.Record(&record)
	h.LoseLock()
	if !record.State.Failed.Load() {
		t.Error("the ledger says that the handle works")
	}
}
