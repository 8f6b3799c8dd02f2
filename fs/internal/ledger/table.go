package ledger

import (
	"sync"
	"sync/atomic"
	"unsafe"
)

// Record is the types of which there are tables. They contain no pointers. The first eight bytes of a
// record are its key, which is not zero.
type Record interface {
	Request | Handle | Lease | Change | Place | Helper | unused | Dentry | Unclosed | Access | Base | Receipt
}

// Records is a *Table. Go compiles a generic struct again for each package that can reach it through
// fields, and most packages reach the Ledger.
type Records[T Record] interface {
	Reserve() *T
	Publish(record *T, key uint64)
	Remove(record *T)
	Inherited() []*T
	table
}

// Table is a set of records. It has no index: the caller keeps the pointer to a record, and may change
// its fields in place. The zero value is a private table.
type Table[T Record] struct {
	file   *file          // nil: the table is private
	newest *atomic.Uint64 // offset of a chunk, which begins with the offset of the one before

	mu        sync.Mutex
	free      []*T
	inherited []*T
}

func (t *Table[T]) bind(f *file, newest *atomic.Uint64) { t.file, t.newest = f, newest }

func keyOf[T Record](record *T) *atomic.Uint64 { return (*atomic.Uint64)(unsafe.Pointer(record)) }

// Reserve returns a record without a key, whose other fields have old values. It counts from the moment
// in which it gets a key, so the caller sets that last, with Publish.
func (t *Table[T]) Reserve() *T {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.free) == 0 {
		t.addSlots(t.grow())
	}
	record := t.free[len(t.free)-1]
	t.free = t.free[:len(t.free)-1]
	return record
}

// Publish sets the key of a record from Reserve.
func (t *Table[T]) Publish(record *T, key uint64) { keyOf(record).Store(key) }

// Remove removes a record, which must not be used afterwards. It does nothing for nil.
func (t *Table[T]) Remove(record *T) {
	if record == nil {
		return
	}
	keyOf(record).Store(0)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.free = append(t.free, record)
}

// Inherited returns the records that earlier processes have left, once. They stay in the table until
// the caller removes them.
func (t *Table[T]) Inherited() (records []*T) {
	t.mu.Lock()
	defer t.mu.Unlock()
	records, t.inherited = t.inherited, nil
	return records
}

func (t *Table[T]) grow() []byte {
	if t.file == nil {
		return make([]byte, chunkBytes)
	}
	return t.file.grow(t.newest, chunkBytes)
}

func linkOf(chunk []byte) *atomic.Uint64 { return (*atomic.Uint64)(unsafe.Pointer(&chunk[0])) }

// addSlots adds the records of a chunk to the lists. The place of the first one has the link.
func (t *Table[T]) addSlots(chunk []byte) {
	size := int(unsafe.Sizeof(*new(T)))
	for i := chunkBytes/size - 1; i > 0; i-- {
		if record := (*T)(unsafe.Pointer(&chunk[i*size])); keyOf(record).Load() == 0 {
			t.free = append(t.free, record)
		} else {
			t.inherited = append(t.inherited, record)
		}
	}
}

func (t *Table[T]) load() error {
	chunks, err := t.file.chain(t.newest, chunkBytes)
	for _, chunk := range chunks {
		t.addSlots(chunk)
	}
	return err
}
