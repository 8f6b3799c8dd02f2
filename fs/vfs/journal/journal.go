// Package journal collects the operations that a mount has acknowledged and not committed yet.
//
// The unit is a [Batch]: the operations of one transaction, in the order in which the mount has
// applied them to its own records. Package cache fills batches, and package writeback commits them,
// one after the other. See writeback/DESIGN.md, "The journal".
package journal

import (
	"slices"

	"dfs/fs"
)

const (
	// OpsMax is the number of operations at which a batch is full.
	OpsMax = 1024
	// bytesMax is the encoded size at which a batch is full.
	bytesMax = 1 << 20
	// linksMax is how many names the changed files of a bound session may have in all. The cluster may
	// search above each name, and refuses a transaction that takes too long. One file counts as
	// fileLinksMax at most, because a search ends early or soon succeeds.
	linksMax, fileLinksMax = 8192, 512
)

// Batch is the part of the journal that one transaction commits. The zero value is empty. A Batch
// has no lock of its own.
type Batch struct {
	Ops     []fs.Op
	Inos    []fs.Ino // the inodes that the operations change; the caller of Add maintains this
	Names   []Name   // the names that they read or change
	Unnamed []fs.Ino // the inodes that they leave without a name
	Creates uint64   // how many inodes they create

	bytes  int
	links  int                 // see linksMax
	named  map[fs.Op][2]fs.Ino // the inodes to which a link or a rename gives a name
	losers map[fs.Op]fs.Ino    // the inode that an operation unlinks, or that a rename replaces
	joined map[fs.Op][]fs.Op   // all operations of its call, if these are several
}

// Add adds an operation that has been applied with a result. The batch keeps op.
func (b *Batch) Add(op fs.Op, result *fs.Result) {
	e := op.Effects()
	b.Ops, b.Names = append(b.Ops, op), append(b.Names, e.Names...)
	b.bytes += encodedBytes(op, e.Names)
	if a := &result.Attr; !a.IsDir() && a.Nlink > 1 {
		b.links += int(min(a.Nlink, fileLinksMax))
	}
	if e.Creates != 0 {
		b.Creates++
	}
	// partial: no other operation adds a name to an existing inode, or removes one
	switch op := op.(type) {
	case *fs.Link:
		b.addNamed(op, op.Ino, 0)
	case *fs.Rename:
		if op.Flags&fs.RenameExchange != 0 {
			b.addNamed(op, result.Attr.Ino, result.Replaced.Ino)
		} else {
			b.addNamed(op, result.Attr.Ino, 0)
			b.addLoser(op, result.Replaced.Ino)
		}
	case *fs.Unlink, *fs.Rmdir:
		b.addLoser(op, result.Attr.Ino)
	}
	for _, a := range [...]*fs.Attr{&result.Attr, &result.Replaced} {
		if a.Ino != 0 && a.Nlink == 0 {
			b.Unnamed = append(b.Unnamed, a.Ino)
		}
	}
}

// Join notes that consecutive operations belong to one call, so that Drop removes all or none of them.
func (b *Batch) Join(ops []fs.Op) {
	if len(ops) < 2 {
		return
	}
	if b.joined == nil {
		b.joined = map[fs.Op][]fs.Op{}
	}
	all := slices.Clone(ops)
	for _, op := range ops {
		b.joined[op] = all
	}
}

func (b *Batch) addNamed(op fs.Op, first, second fs.Ino) {
	if b.named == nil {
		b.named = map[fs.Op][2]fs.Ino{}
	}
	b.named[op] = [2]fs.Ino{first, second}
}

func (b *Batch) addLoser(op fs.Op, ino fs.Ino) {
	if b.losers == nil {
		b.losers = map[fs.Op]fs.Ino{}
	}
	b.losers[op] = ino
}

// IsFull reports whether further operations belong into another batch.
func (b *Batch) IsFull(s *fs.Session) bool {
	isBound := s.Root != fs.RootIno || s.Squash.On()
	return len(b.Ops) >= OpsMax || b.bytes >= bytesMax || isBound && b.links >= linksMax
}

// Naming returns the operations that give one of some inodes a name: links and renames.
func (b *Batch) Naming(inos ...fs.Ino) (ops []fs.Op) {
	for op, named := range b.named {
		if slices.Contains(inos, named[0]) || slices.Contains(inos, named[1]) {
			ops = append(ops, op)
		}
	}
	return ops
}

// Named returns the inodes to which a link or a rename in the batch gives a name. Either may be 0.
func (b *Batch) Named(op fs.Op) [2]fs.Ino { return b.named[op] }

// encodedBytes estimates the size of an operation in a transaction.
func encodedBytes(op fs.Op, names []Name) int {
	n := 64
	for _, name := range names {
		n += len(name.Name)
	}
	// partial: the other operations of a journal have no long fields
	switch op := op.(type) {
	case *fs.Create:
		n += len(op.Target)
	case *fs.Setxattr:
		n += len(op.Name) + len(op.Value)
	}
	return n
}

// Name is a name in a directory.
type Name = fs.Name

// NamesOf returns the names that an operation reads or changes.
func NamesOf(op fs.Op) []Name { return op.Effects().Names }

// InosOf returns the inodes that operations change by number, including directories, in ascending
// order. New inodes are not among them, nor those that an operation finds by their names.
func InosOf(ops ...fs.Op) []fs.Ino {
	var list []fs.Ino
	for _, op := range ops {
		list = append(list, op.Effects().Changes...)
	}
	return Distinct(list)
}

// Distinct sorts inode numbers in place, and removes 0 and duplicates.
func Distinct(inos []fs.Ino) []fs.Ino {
	slices.Sort(inos)
	inos = slices.Compact(inos)
	if len(inos) > 0 && inos[0] == 0 {
		inos = inos[1:]
	}
	return inos
}
