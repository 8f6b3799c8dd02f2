package record

import (
	"bytes"
	"fmt"

	"github.com/google/btree"
)

// Overlay is a [KV] that buffers changes in memory, on top of a Reader that must not change
// meanwhile. Flush writes the changes, Discard drops them: this makes a command all or nothing.
// Overlays may be stacked. Not safe for concurrent use.
type Overlay struct {
	base Reader
	tree BTree[Item]
}

func NewOverlay(base Reader) *Overlay {
	// Discard keeps one node of the tree for the next changes. That is enough for most operations.
	return &Overlay{base: base, tree: btree.NewWithFreeListG(treeDegree, Item.less, btree.NewFreeListG[Item](1))}
}

// Len returns the number of keys with buffered changes.
func (o *Overlay) Len() int { return o.tree.Len() }

func (o *Overlay) Get(key []byte) ([]byte, error) {
	if it, ok := o.tree.Get(Item{Key: key}); ok {
		return it.Value, nil
	}
	return o.base.Get(key)
}

func (o *Overlay) Set(key, value []byte) error {
	o.tree.ReplaceOrInsert(Item{Key: key, Value: value})
	return nil
}

func (o *Overlay) Delete(key []byte) error {
	o.tree.ReplaceOrInsert(Item{Key: key, Gone: true})
	return nil
}

// Scan implements [Reader]. It merges the base and the buffer; a buffered change hides the key in
// the base.
func (o *Overlay) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	first, ok := o.seek(from, to)
	if !ok {
		return o.base.Scan(from, to, fn)
	}
	next, buffered, more := first, true, true
	// emit calls fn for the buffered keys before key, or for all that remain if key is nil. It
	// reports whether the buffer also has key itself, which hides the value in the base.
	emit := func(key []byte) (hidden bool) {
		for more && buffered {
			order := -1
			if key != nil {
				order = bytes.Compare(next.Key, key)
			}
			if order > 0 {
				return false
			}
			if !next.Gone {
				more = fn(next.Key, next.Value)
			}
			next, buffered = o.seek(append(bytes.Clone(next.Key), 0), to)
			if order == 0 {
				return true
			}
		}
		return false
	}
	err := o.base.Scan(from, to, func(key, value []byte) bool {
		if !emit(key) && more {
			more = fn(key, value)
		}
		return more
	})
	if err != nil {
		return err
	}
	emit(nil)
	return nil
}

// seek returns the first buffered change in [from, to). A new search for each step keeps scans
// cheap that stop early.
func (o *Overlay) seek(from, to []byte) (found Item, ok bool) {
	ascendRange(o.tree, from, to, func(it Item) bool {
		found, ok = it, true
		return false
	})
	return found, ok
}

// Flush writes the changes to a KV in rising order of keys, and leaves the Overlay empty. After an
// error the KV may contain some of the changes.
func (o *Overlay) Flush(to KV) error {
	var err error
	ascend(o.tree, func(it Item) bool {
		if it.Gone {
			err = to.Delete(it.Key)
		} else {
			err = to.Set(it.Key, it.Value)
		}
		return err == nil
	})
	if err != nil {
		return fmt.Errorf("flush changes: %w", err)
	}
	o.Discard()
	return nil
}

func (o *Overlay) Discard() { o.tree.Clear(true) }

// Changes returns the buffered writes whose keys are wanted, by key.
func Changes(o *Overlay, wanted func(key []byte) bool) (list []Item) {
	ascend(o.tree, func(it Item) bool {
		if wanted(it.Key) {
			list = append(list, it)
		}
		return true
	})
	return list
}
