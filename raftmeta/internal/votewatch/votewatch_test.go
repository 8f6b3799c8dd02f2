package votewatch

import (
	"errors"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

func TestSeal_AndATransactionInFlightExcludeEachOther(t *testing.T) {
	var table Table
	tx := &fs.Tx{Blobs: []fs.BlobInfo{{Replicas: []fs.NodeID{"a", "b"}}}}
	must.Do(table.Begin(tx))
	must.Do(table.Watch("c").Seal())
	w := table.Watch("b")
	if err := w.Seal(); !errors.Is(err, fs.ErrBusy) {
		t.Errorf("Seal during a transaction: %v", err)
	}
	table.End(tx, false)
	must.Do(w.Seal())
	if err := table.Begin(tx); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("a transaction after Seal: %v", err)
	}
	w.Close()
	must.Do(table.Begin(tx))
}
