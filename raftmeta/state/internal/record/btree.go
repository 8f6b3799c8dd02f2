package record

import "github.com/google/btree"

// BTree is a *btree.BTreeG. Go compiles a generic type again for each package that can reach it through
// the fields of a struct. Most packages reach the state, so this interface saves each of them a second.
//
// Scans use the concrete type: a callback that passes through an interface moves to the heap, with
// all variables that it sets.
type BTree[T any] interface {
	Len() int
	Get(key T) (T, bool)
	ReplaceOrInsert(item T) (T, bool)
	Delete(key T) (T, bool)
	Clear(keepNodes bool)
}

// ascend and ascendRange are not inlined, so that other packages do not reach the concrete type.
//
//go:noinline
func ascend(t BTree[Item], fn func(Item) bool) { t.(*btree.BTreeG[Item]).Ascend(fn) }

//go:noinline
func ascendRange(t BTree[Item], from, to []byte, fn func(Item) bool) {
	t.(*btree.BTreeG[Item]).AscendRange(Item{Key: from}, Item{Key: to}, fn)
}
