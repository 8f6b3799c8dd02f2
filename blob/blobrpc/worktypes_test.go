package blobrpc

import (
	"reflect"
	"testing"

	"dfs/blob"
	"dfs/fs"
)

func TestTasksAndResults_KeepEveryField(t *testing.T) {
	info := fs.BlobInfo{ID: fs.BlobID{Session: 1, Counter: 2}, Length: 3, Sum: 4, Replicas: []fs.NodeID{"a", "b"}}
	label := blob.Tx{ID: fs.TxID{Session: 5, Seq: 6}, Epoch: 7}
	task := &blob.Task{Term: 8, Label: label,
		Moves:    []blob.Move{{Blob: info, InStripe: true, Source: "a", Target: "c", Remove: []fs.NodeID{"b"}, Wanted: 2}},
		Encoding: []blob.Shard{{Node: "d", Blob: info, Parity: label}},
		Repack: []blob.FilePart{{Ino: 9, Stored: info, Stripe: fs.BlobID{Counter: 10},
			Extent: fs.Extent{Off: 11, Len: 12, Blob: info.ID, BlobOff: 13, Data: []byte{14}}}}}
	if got := taskFromPB(taskToPB(task)); !reflect.DeepEqual(got, task) {
		t.Errorf("got %+v", got)
	}
	result := &blob.TaskResult{Sums: [][]byte{{1}}, Parity: []fs.BlobInfo{info}, Repacked: 2, RepackError: "a",
		Moves: []blob.MoveResult{{ReadError: "b", Staged: true}, {StageError: "c", Confirmed: true}}}
	if got := resultFromPB(resultToPB(result)); !reflect.DeepEqual(got, result) {
		t.Errorf("got %+v", got)
	}
}
