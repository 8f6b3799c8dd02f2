package locks

import (
	"testing"

	"dfs/fs/internal/ledger"
)

func TestLostLock_IsRecordedForTheNextProcess(t *testing.T) {
	var h Handle
	var state ledger.HandleState
	h.Record(&state)
	if h.LoseLock(); !state.Failed.Load() {
		t.Error("the ledger says that the handle works")
	}
}
