package record

import "github.com/google/btree"

// BTree is a *btree.BTreeG. Go compiles a generic type again for each package that can reach it through
// the fields of a struct. Most packages reach the state, so this interface saves each of them a second.
type BTree[T any] interface {
	Len() int
	Get(key T) (T, bool)
	ReplaceOrInsert(item T) (T, bool)
	Delete(key T) (T, bool)
	Ascend(fn btree.ItemIteratorG[T])
	AscendRange(from, to T, fn btree.ItemIteratorG[T])
	Clear(keepNodes bool)
}
