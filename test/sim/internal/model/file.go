package model

import (
	"hash/maphash"
	"math/bits"
)

// Values is a set of the numbers 0 to 63.
type Values uint64

// AnyValue is the content of a field that is not known.
const AnyValue = ^Values(0)

// Is returns the set of one number.
func Is(n int) Values { return 1 << n }

// IsTrue returns the set of 1 or 0.
func IsTrue(fact bool) Values {
	if fact {
		return Is(1)
	}
	return Is(0)
}

// Blocks is how many blocks of a file the model knows. Offsets and sizes count blocks.
const Blocks = 24

// Field is a part of a file. The fields below Size are its blocks, with the value 0 for zeros.
type Field int

const (
	Size  Field = Blocks + iota
	Mtime       // 0: the time of a write; otherwise what a program has set
	Mode
	Owner
	Xattr // 0: there is none
	Setuid
	Capability // 0: there is none
	fields
)

// File is the content and the attributes of an inode. A field has one value, except after a loss or a
// call with an unknown outcome. The next call that sees the field then settles it.
type File struct {
	values   [fields]Values
	earlier  [fields]Values // the values that unsynced changes have replaced
	writer   Mount          // has made these changes
	untold   [readers]uint8 // the mounts on which a kind of call must report a loss before it succeeds
	reported Moment         // the end of these losses; History.isTold judges later calls
	now      Moment         // the latest beginning of a call so far
	wrong    bool           // the call's result is impossible
}

func newFile() (f File) {
	for i := range f.values {
		f.values[i] = Is(0)
	}
	return f
}

func (f File) hash() uint64 { return maphash.Comparable(hashSeed, f) }

// Set changes a field.
func (f *File) Set(field Field, v Values) {
	f.earlier[field] |= f.values[field]
	f.values[field] = v
}

// Allow adds values that a field may have.
func (f *File) Allow(field Field, v Values) { f.Set(field, f.values[field]|v) }

// See says that a field has one of some values.
func (f *File) See(field Field, v Values) {
	f.values[field] &= v
	f.wrong = f.wrong || f.values[field] == 0
}

// Extend makes the file at least so long.
func (f *File) Extend(size int) {
	if shorter := Is(size) - 1; f.values[Size]&shorter != 0 {
		f.Set(Size, f.values[Size]&^shorter|Is(size))
	}
}

// Write is pwrite(2).
func (f *File) Write(off int, blocks []Values) {
	for i, b := range blocks[:max(0, min(len(blocks), Blocks-off))] {
		f.Set(Field(off+i), b)
	}
	if len(blocks) > 0 {
		f.Extend(off + len(blocks))
		if sizes := f.earlier[Size]; sizes != 0 { // a flush takes several transactions, so any block may be the last
			f.earlier[Size] |= (Is(off+len(blocks)+1) - Is(off+1)) &^ (sizes&-sizes - 1)
		}
		f.Set(Mtime, Is(0))
		f.DropPrivileges(false)
	}
}

// DropPrivileges removes the file's capabilities, as each write does. If the writer is not root, it
// also clears the setuid bit.
func (f *File) DropPrivileges(asUser bool) {
	if f.Set(Capability, Is(0)); asUser {
		f.Set(Setuid, Is(0))
	}
}

// Append writes one block at the end of the file.
func (f *File) Append(block Values) {
	sizes := f.values[Size]
	if bits.OnesCount64(uint64(sizes)) == 1 {
		f.Write(bits.TrailingZeros64(uint64(sizes)), []Values{block})
		return
	}
	for off := range Blocks {
		if sizes&Is(off) != 0 {
			f.Allow(Field(off), block)
		}
	}
	f.DropPrivileges(false)
	f.Set(Size, sizes<<1)
	f.Set(Mtime, Is(0))
}

// Zero replaces the blocks [from, to) with zeros.
func (f *File) Zero(from, to int) {
	for i := from; i < min(to, Blocks); i++ {
		f.Set(Field(i), Is(0))
	}
}

// Truncate is truncate(2).
func (f *File) Truncate(size int) {
	f.Allow(Capability, Is(0)) // a file without a name keeps it
	f.Zero(size, Blocks)
	f.Set(Size, Is(size))
	f.Set(Mtime, Is(0))
}

// Scramble is a change of the data that the caller cannot describe.
func (f *File) Scramble() {
	f.Allow(Setuid, Is(0))
	f.Allow(Capability, Is(0))
	for field := range Mtime + 1 {
		f.values[field], f.earlier[field] = AnyValue, AnyValue
	}
}

// Read is a pread(2) of count blocks that has returned some.
func (f *File) Read(off, count int, got []Values) {
	for i, b := range got[:max(0, min(len(got), Blocks-off))] {
		f.See(Field(off+i), b)
	}
	switch end := off + len(got); len(got) {
	case count:
		f.See(Size, ^(Is(end) - 1))
	case 0:
		f.See(Size, Is(end+1)-1)
	default:
		f.See(Size, Is(end))
	}
}
