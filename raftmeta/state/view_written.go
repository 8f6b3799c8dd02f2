package state

// writtenScanner is a Reader that knows which log entry has written each key.
type writtenScanner interface {
	ScanWrittenAfter(index uint64, from, to []byte, fn func(key, value []byte) bool) error
}

// WrittenAfter returns a View whose lists leave out the records that the log entries up to index
// have written, without reading them. If the store cannot tell these apart, it returns v. Use it
// only for methods that scan one table, such as MappedExtents and Blobs.
func (v View) WrittenAfter(index uint64) View {
	if store, ok := v.r.(writtenScanner); ok {
		v.r = writtenAfter{v.r, store, index}
	}
	return v
}

// writtenAfter is a Reader whose scans find only the keys that were written after a log entry.
type writtenAfter struct {
	Reader
	store writtenScanner
	index uint64
}

func (w writtenAfter) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	return w.store.ScanWrittenAfter(w.index, from, to, fn)
}
