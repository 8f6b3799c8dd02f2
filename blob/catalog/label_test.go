package catalog

import (
	"math"
	"testing"

	"dfs/blob"
	"dfs/fs"
)

func TestLabels_IncreaseWithinATermAndFromTermToTerm(t *testing.T) {
	var first, second Labels
	var last blob.Tx
	for i, next := range []blob.Tx{
		first.Next(blob.HealSession, Position{Index: 900}, 0),
		first.Next(blob.RepairSession, Position{Index: 100}, 3),
		first.Next(blob.RepairSession, Position{Index: 100}, 3),
		first.Next(blob.RepairSession, Position{Index: 102}, 3),
		// Labels of a new leader, which has applied less than the last one:
		second.Next(blob.RepairSession, Position{Index: 100}, 4),
		second.Next(blob.RepairSession, Position{Index: 101}, 4),
	} {
		if i > 0 && (!next.Supersedes(last) || last.Supersedes(next)) {
			t.Errorf("label %d, %v, does not come after %v", i, next.ID, last.ID)
		}
		last = next
	}
	if l := first.Next(blob.RepairSession, Position{Index: 7 << 20}, 1<<20-1); labelTerm(l) != 1<<20-1 || labelIndex(l) != 7<<20 {
		t.Errorf("label %v has term %d, index %d", l.ID, labelTerm(l), labelIndex(l))
	}
	writer := blob.Tx{ID: fs.TxID{Session: 1 << 50, Seq: math.MaxUint64}}
	heal, repair := first.Next(blob.HealSession, Position{Index: 1 << 30}, 0), second.Next(blob.RepairSession,
		Position{Index: 1}, 4)
	if writer.Supersedes(heal) || !heal.Supersedes(writer) || heal.Supersedes(repair) || !repair.Supersedes(heal) {
		t.Error("labels are not in the order writer, heal, repair")
	}
	if !IsReserved(blob.HealSession) || !IsReserved(blob.RepairSession) || !IsReserved(fs.ParitySession) ||
		IsReserved(writer.ID.Session) {
		t.Error("IsReserved does not distinguish the sessions of keepers and mounts")
	}
}
