package raftmeta

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

func TestTransactionThatWaitsForATail_IsNotReportedAsAborted(t *testing.T) {
	d := &decisions{queue: make(chan Decision, 1)}
	d.onDecided(1, &command.Tx{Tx: fs.Tx{Blobs: make([]fs.BlobInfo, 1)}}, &state.Reply{Err: fs.CodeBusy})
	if list := d.last(1); len(list)+len(d.queue) > 0 {
		t.Errorf("operators see %+v, and the blob store gets %d decisions", list, len(d.queue))
	}
}
