package ledger

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"dfs/fs"
)

// Heap is a set of byte strings of any length, in the order in which they were added. An item is
// there completely or not at all, whenever the process is killed. Its methods may be called from
// any goroutine.
//
// An item consists of a head and of pieces. These have few sizes, so any freed one can be used
// again. They all begin with the item's number, which is never used twice. A piece counts only
// while that head exists.
type Heap struct {
	file *file
	last *atomic.Uint64 // the number of the newest item

	mu        sync.Mutex
	slabs     [3]slab // the first has the heads
	inherited map[Kind][]*Item
}

// Kind says who has added an item.
type Kind uint32

// The kinds of items.
const (
	KindChange  Kind = 1 + iota // an entry of the redo log
	KindLocks                   // the file locks of one owner
	KindMapping                 // what the kernel has of a file that programs can store to
	KindTwin                    // one page of such a file, as the kernel has got it
)

// slabBytes is the unit in which a slab grows.
const slabBytes = 16 * chunkBytes

// slab has the slots of one size.
type slab struct {
	slotBytes int
	newest    *atomic.Uint64 // as in a Table
	chunks    [][]byte
	free      []*piece
	used      int
}

// piece is the beginning of each slot. Its bytes follow.
type piece struct {
	number         atomic.Uint64
	offset, length uint32 // within the item
}

// head is the first slot of an item. Its bytes follow.
type head struct {
	piece
	kind, itemLength uint32
	txSession, txSeq uint64
}

const (
	pieceBytes = int(unsafe.Sizeof(piece{}))
	headBytes  = int(unsafe.Sizeof(head{}))
)

func (p *piece) bytes() []byte {
	return unsafe.Slice((*byte)(unsafe.Add(unsafe.Pointer(p), pieceBytes)), p.length)
}

func (h *head) bytes() []byte {
	return unsafe.Slice((*byte)(unsafe.Add(unsafe.Pointer(h), headBytes)), h.length)
}

// Item is a byte string in a Heap.
type Item struct {
	number uint64
	head   *head
	pieces [2][]*piece // by slab, without that of the heads
}

// Number rises from item to item.
func (i *Item) Number() uint64 { return i.number }

// Len returns the length of the item, bytes.
func (i *Item) Len() int { return int(i.head.itemLength) }

// Bytes returns a copy of the item.
func (i *Item) Bytes() []byte {
	all := make([]byte, i.Len())
	copy(all, i.head.bytes())
	for _, p := range slices.Concat(i.pieces[:]...) {
		copy(all[p.offset:], p.bytes())
	}
	return all
}

// Tx returns the transaction that SetTx has noted, or the zero value.
func (i *Item) Tx() fs.TxID {
	return fs.TxID{Session: fs.SessionID(i.head.txSession), Seq: atomic.LoadUint64(&i.head.txSeq)}
}

// SetTx notes the transaction that has the item.
func (i *Item) SetTx(id fs.TxID) {
	atomic.StoreUint64(&i.head.txSeq, 0) // a crash must not leave the old number with the new session
	atomic.StoreUint64(&i.head.txSession, uint64(id.Session))
	atomic.StoreUint64(&i.head.txSeq, id.Seq)
}

func (h *Heap) bind(f *file, newest []atomic.Uint64, last *atomic.Uint64) {
	h.file, h.last = f, last
	for i, size := range [...]int{256, 1 << 10, 16 << 10} {
		h.slabs[i] = slab{slotBytes: size, newest: &newest[i]}
	}
}

// Add adds an item that consists of front and back.
func (h *Heap) Add(kind Kind, front, back []byte) *Item {
	item := h.Prepare(kind, front, back)
	item.Publish()
	return item
}

// Prepare is Add for an item that counts only from its Publish on.
func (h *Heap) Prepare(kind Kind, front, back []byte) *Item {
	item := h.reserve(len(front) + len(back))
	fill := func(to []byte) {
		n := copy(to, front)
		front, back = front[n:], back[copy(to[n:], back):]
	}
	fill(item.head.bytes())
	for _, pieces := range slices.Backward(item.pieces[:]) {
		for _, p := range pieces {
			fill(p.bytes())
			p.number.Store(item.number)
		}
	}
	item.head.kind, item.head.txSession, item.head.txSeq = uint32(kind), 0, 0
	return item
}

// Publish completes an item.
func (i *Item) Publish() { i.head.number.Store(i.number) }

// reserve returns an item with room for length bytes: first its head, then the large pieces.
func (h *Heap) reserve(length int) *Item {
	h.mu.Lock()
	defer h.mu.Unlock()
	item := &Item{number: h.last.Add(1), head: (*head)(unsafe.Pointer(h.take(&h.slabs[0])))}
	done := min(length, h.slabs[0].slotBytes-headBytes)
	item.head.length, item.head.itemLength = uint32(done), uint32(length)
	for i, leftMin := range slices.Backward([]int{1, h.slabs[2].slotBytes / 2}) {
		for s := &h.slabs[i+1]; length-done >= leftMin; {
			p := h.take(s)
			p.offset, p.length = uint32(done), uint32(min(length-done, s.slotBytes-pieceBytes))
			item.pieces[i] = append(item.pieces[i], p)
			done += int(p.length)
		}
	}
	return item
}

// take returns a free slot; mu is held.
func (h *Heap) take(s *slab) *piece {
	if len(s.free) == 0 {
		chunk := h.file.grow(s.newest, slabBytes)
		s.chunks, s.free = append(s.chunks, chunk), s.slotsOf(chunk)
	}
	p := s.free[len(s.free)-1]
	s.free = s.free[:len(s.free)-1]
	s.used++
	return p
}

// slotsOf returns the slots of a chunk, the last one first. The place of the first one has the link.
func (s *slab) slotsOf(chunk []byte) (slots []*piece) {
	for at := len(chunk) - s.slotBytes; at > 0; at -= s.slotBytes {
		slots = append(slots, (*piece)(unsafe.Pointer(&chunk[at])))
	}
	return slots
}

// Remove removes an item, which must not be used afterwards. It does nothing for nil.
func (h *Heap) Remove(item *Item) {
	if item == nil {
		return
	}
	item.head.number.Store(0)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.slabs[0].give(&item.head.piece)
	for i, pieces := range item.pieces {
		h.slabs[i+1].give(pieces...)
	}
}

func (s *slab) give(slots ...*piece) {
	s.free = append(s.free, slots...)
	s.used -= len(slots)
}

// shrink releases the slabs that are empty.
func (h *Heap) shrink() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range h.slabs {
		if s := &h.slabs[i]; s.used == 0 {
			for _, chunk := range s.chunks {
				release(chunk)
			}
		}
	}
}

// Inherited returns the items of a kind that earlier processes have left, in order, once. They stay
// until the caller removes them.
func (h *Heap) Inherited(kind Kind) []*Item {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer delete(h.inherited, kind)
	return h.inherited[kind]
}

func (h *Heap) load() (err error) {
	items := map[uint64]*Item{}
	h.inherited = map[Kind][]*Item{}
	for i := range h.slabs {
		s := &h.slabs[i]
		if s.chunks, err = h.file.chain(s.newest, slabBytes); err != nil {
			return err
		}
		for _, chunk := range s.chunks {
			for _, p := range s.slotsOf(chunk) {
				number := p.number.Load()
				switch item := items[number]; {
				case i == 0 && number != 0:
					item = &Item{number: number, head: (*head)(unsafe.Pointer(p))}
					items[number] = item
					h.inherited[Kind(item.head.kind)] = append(h.inherited[Kind(item.head.kind)], item)
				case item != nil:
					item.pieces[i-1] = append(item.pieces[i-1], p)
				default:
					s.free = append(s.free, p)
					continue
				}
				s.used++
			}
		}
	}
	for _, list := range h.inherited {
		slices.SortFunc(list, func(a, b *Item) int { return cmp.Compare(a.Number(), b.Number()) })
	}
	return nil
}
