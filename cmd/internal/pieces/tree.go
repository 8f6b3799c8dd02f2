package pieces

import "bytes"

// Tree reads a map from its pieces. It implements state.Reader, for one goroutine at a time.
//
// After an error, all calls fail. So a caller that takes an error for a missing record does not get far.
type Tree struct {
	cache *Cache
	root  ID
	err   error
}

// Tree returns the map with a root. It reads nothing yet.
func (c *Cache) Tree(root ID) *Tree { return &Tree{cache: c, root: root} }

// Err returns the first error of a call.
func (t *Tree) Err() error { return t.err }

// Get returns the value of a key, or nil.
func (t *Tree) Get(key []byte) ([]byte, error) {
	for d := t.top(); t.err == nil; {
		i := d.floor(key)
		switch {
		case i < 0:
			return nil, nil
		case !d.isLeaf():
			d, t.err = t.cache.child(d, i)
		default:
			if found, value := d.at(i); bytes.Equal(found, key) {
				return value, nil
			}
			return nil, nil
		}
	}
	return nil, t.err
}

func (t *Tree) top() (d *decoded) {
	if t.err == nil {
		d, t.err = t.cache.get(t.root)
	}
	return d
}

// Scan calls fn for the keys in [from, to) until it returns false. A nil bound is no bound.
func (t *Tree) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	t.scan(t.top(), from, to, fn)
	return t.err
}

func (t *Tree) scan(d *decoded, from, to []byte, fn func(key, value []byte) bool) (more bool) {
	if t.err != nil {
		return false
	}
	for i := max(d.floor(from), 0); i < d.len(); i++ {
		key, value := d.at(i)
		switch {
		case to != nil && bytes.Compare(key, to) >= 0:
			return false
		case !d.isLeaf():
			var child *decoded
			child, t.err = t.cache.child(d, i)
			if !t.scan(child, from, to, fn) {
				return false
			}
		case bytes.Compare(key, from) >= 0 && (!fn(key, value) || t.err != nil):
			return false
		}
	}
	return true
}

// Walk calls enter for the pieces of the tree, each before its children. It leaves out all below a piece
// for which enter returns false. It reads no leaves, apart from a root.
func (t *Tree) Walk(enter func(ID) bool) error {
	if enter(t.root) {
		t.walk(t.top(), enter)
	}
	return t.err
}

func (t *Tree) walk(d *decoded, enter func(ID) bool) {
	for i := 0; t.err == nil && !d.isLeaf() && i < d.len(); i++ {
		if enter(d.child(i)) && d.content[0] > 1 {
			var child *decoded
			child, t.err = t.cache.child(d, i)
			t.walk(child, enter)
		}
	}
}
