package ledger

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/fs"
)

func TestHeap_GivesEachProcessTheItemsThatAreLeft(t *testing.T) {
	l, r := ok(New()), rand.NewChaCha8([32]byte{})
	defer l.Close()
	var items []*Item
	var want [][]byte
	for process := range 4 {
		for _, length := range []int{0, 1, 215, 216, 217, 1224, 1225, 8407, 8408, 16584, 16585, 100_000, 3 << 20} {
			p := make([]byte, length)
			ok(r.Read(p))
			items, want = append(items, l.Heap.Add(KindChange, p[:length/3], p[length/3:])), append(want, p)
			items[len(items)-1].SetTx(fs.TxID{Session: 1, Seq: uint64(length)})
			if i := int(r.Uint64() % uint64(3*len(items))); i < len(items) { // its pieces are used again
				l.Heap.Remove(items[i])
				items, want = slices.Delete(items, i, i+1), slices.Delete(want, i, i+1)
			}
		}
		l.Heap.Add(KindLocks, []byte("other"), nil)
		l.Heap.Prepare(KindChange, nil, make([]byte, 50_000)) // the process dies before this one is complete
		l.Shrink()
		l = next(t, l)
		items = l.Heap.Inherited(KindChange)
		isSame := func(i *Item, p []byte) bool { return bytes.Equal(i.Bytes(), p) && i.Tx().Seq == uint64(len(p)) }
		if !slices.EqualFunc(items, want, isSame) || len(l.Heap.Inherited(KindLocks)) != process+1 {
			t.Fatalf("process %d has %d items, want %d, or they differ", process+1, len(items), len(want))
		}
	}
}

func TestLog_CountsForTheProcessAfterOneThatHasNotTakenOver(t *testing.T) {
	l := ok(New())
	defer l.Close()
	l = next(t, l)
	if l.IsLogged() {
		t.Fatal("the first process has kept no log")
	}
	l.SetLogged()
	if !next(t, next(t, l)).IsLogged() {
		t.Error("the log would be ignored")
	}
}
