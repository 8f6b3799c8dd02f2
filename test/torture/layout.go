package torture

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// The files of a round.
const (
	narrow  = iota // slots of eight bytes: all in one page, and stored in the metadata
	wide           // the same with holes between them: on several pages, and too large for the metadata
	log            // only appended to
	cutLog         // appended to and truncated
	large          // slots from eight bytes to most of a MiB, of which a write fills one or several
	counter        // extended only under a lock
	files

	leaf = files // not a file of a round: the layout of those files in trees that are stored in blobs
)

const (
	slots      = 6    // in narrow and wide
	largeSlots = 14   // at which a write to large may begin
	slotsRead  = 512  // the most slots that a read of a whole file may find
	wideApart  = 1504 // distance of the slots in wide, in bytes

	// requestMax is the size of the requests into which the kernel cuts a read or a write.
	requestMax = 1 << 20
	pageSize   = 4096 // at least
)

// layout divides a file into slots. Every write, truncation and read begins and ends at the border
// of a slot, so a model needs only one value for each slot.
type layout struct {
	starts []int64 // offsets of the slots within a period
	period int64   // in bytes
	holes  bool    // a slot has eight bytes, and a hole follows
}

// layouts has the layout of each file. The period of large is requestMax, so the kernel cuts a call
// only at the border of a slot.
var layouts = [...]layout{
	narrow:  {starts: []int64{0}, period: 8},
	wide:    {starts: []int64{0}, period: wideApart, holes: true},
	log:     {starts: []int64{0}, period: 8},
	cutLog:  {starts: []int64{0}, period: 8},
	large:   {starts: []int64{0, 8, 64, 4504, 66_000, 370_000}, period: requestMax},
	counter: {starts: []int64{0}, period: 8},
	leaf:    {starts: []int64{0}, period: 4504},
}

// offset returns the first byte of a slot.
func (l layout) offset(slot int) int64 {
	return int64(slot/len(l.starts))*l.period + l.starts[slot%len(l.starts)]
}

// end returns the offset after the last byte of a slot.
func (l layout) end(slot int) int64 {
	if l.holes {
		return l.offset(slot) + 8
	}
	return l.offset(slot + 1)
}

// slotFrom returns the first slot that begins at or after an offset.
func (l layout) slotFrom(offset int64) int {
	i, _ := slices.BinarySearch(l.starts, offset%l.period)
	return int(offset/l.period)*len(l.starts) + i
}

// word returns the eight bytes with index i of a write. They have the value twice, so that a partly
// written word is detected, and the index, so that a displaced word is.
func word(value uint32, i int) uint64 { return uint64(value) | uint64(^value^uint32(i))<<32 }

// encode fills b with the bytes of one write. Its first slot stands for value, the next one for
// value+1, and so on. The bytes do not depend on the offset, which an appender does not know.
func encode(b []byte, value uint32) []byte {
	for i := range len(b) / 8 {
		binary.LittleEndian.PutUint64(b[8*i:], word(value, i))
	}
	return b
}

// decode checks every byte of a slot, and returns its value; zero if the slot was never written.
func (l layout) decode(b []byte, slot int) (uint32, error) {
	if want := l.end(slot) - l.offset(slot); int64(len(b)) != want {
		return 0, fmt.Errorf("%d of the %d bytes of slot %d were read", len(b), want, slot)
	}
	if isZero(b) {
		return 0, nil
	}
	value := binary.LittleEndian.Uint32(b)
	index := int(binary.LittleEndian.Uint32(b[4:]) ^ ^value)
	start := l.offset(slot) - 8*int64(index) // of the write
	if start < 0 || l.offset(l.slotFrom(start)) != start || index > 0 && len(l.starts) == 1 {
		return 0, fmt.Errorf("nobody has written % x to slot %d", b[:8], slot)
	}
	for i := range len(b) / 8 {
		if binary.LittleEndian.Uint64(b[8*i:]) != word(value, index+i) {
			return 0, fmt.Errorf("slot %d begins with % x, but has % x after %d bytes", slot, b[:8], b[8*i:8*i+8], 8*i)
		}
	}
	return value + uint32(slot-l.slotFrom(start)), nil
}

// decodeAll checks every byte of a file, and returns the values of its slots.
func (l layout) decodeAll(b []byte) (values []uint32, err error) {
	size := int64(len(b))
	for slot := 0; l.offset(slot) < size; slot++ {
		end := min(l.end(slot), size)
		value, err := l.decode(b[l.offset(slot):end], slot)
		if err != nil {
			return values, err
		}
		if !isZero(b[end:min(l.offset(slot+1), size)]) {
			return values, fmt.Errorf("the hole after slot %d is not zero", slot)
		}
		values = append(values, value)
	}
	return values, nil
}

func isZero(b []byte) bool { return !slices.ContainsFunc(b, func(c byte) bool { return c != 0 }) }
