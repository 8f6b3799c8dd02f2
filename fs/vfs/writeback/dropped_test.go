package writeback

import (
	"testing"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

func TestDroppedFiles_AreRememberedUntilTheyAreRemoved(t *testing.T) {
	d := droppedFiles{ledger: ledger.Private()}
	d.add(1)
	for ino := range fs.Ino(droppedMin) {
		d.note(2 + ino)
	}
	if !d.has(1) || !d.remove(1) {
		t.Error("the oldest file is forgotten")
	}
	if d.has(1) || len(d.records) > 0 {
		t.Error("the removed file is left in the set or in the ledger")
	}
}
