package torture

import (
	"fmt"
	"strings"
	"syscall"
	"time"
)

// Kind is a kind of operation, named for its system call.
type Kind string

// Operations on the content of a file.
const (
	Write    Kind = "pwrite"
	Append   Kind = "append"
	Truncate Kind = "ftruncate"
	Read     Kind = "pread"
	ReadAll  Kind = "read"
	ReadMap  Kind = "mmap"
	Size     Kind = "fstat"
	Sync     Kind = "fsync"
	Reopen   Kind = "reopen"
	Count    Kind = "count" // extends the counter under a lock
)

// Operations on names.
const (
	Create    Kind = "create" // O_EXCL
	Open      Kind = "open"   // O_CREAT without O_EXCL
	Stat      Kind = "stat"
	Unlink    Kind = "unlink"
	Mkdir     Kind = "mkdir"
	Rmdir     Kind = "rmdir"
	Rename    Kind = "rename"
	NoReplace Kind = "noreplace"
	Exchange  Kind = "exchange"
	Link      Kind = "link"
	Bring     Kind = "bring" // renames a new full directory to the name
	Take      Kind = "take"  // renames a directory to where no other operation looks
	Peek      Kind = "peek"  // opens and lists a directory
	List      Kind = "readdir"
	SyncDir   Kind = "fsyncdir"
)

// Operations on trees. Each consists of steps, which are operations on content and on names.
const (
	Build  Kind = "build"  // makes a new tree
	Walk   Kind = "walk"   // ls -lR
	Grep   Kind = "grep"   // grep -r
	Remove Kind = "remove" // rm -r
	Add    Kind = "add"    // creates one more file
	Grow   Kind = "grow"   // appends to a file
	Prune  Kind = "prune"  // removes a file
)

// Kinds that occur only in histories: parts of the operations above that take effect at separate
// moments, and the effect of a fault.
const (
	listed    Kind = "listed" // one name in a listing
	lookup    Kind = "lookup" // a file in a tree is opened
	linked    Kind = "linked" // the link count in a stat
	scanBegin Kind = "begin"  // a read of a whole file begins; see scan.go
	scanEnd   Kind = "end"    // it returns
	fence     Kind = "fence"  // the session of a mount has ended
	touched   Kind = "touch"  // a change of a file in a tree that its other history has
	collected Kind = "copies" // the conflict copies are read, at the end of the round
)

// Name is one of the few names that operations use.
type Name struct {
	Dir  int // 0 or 1
	Name int // 0 … namesPerDir-1
}

const (
	dirs        = 2
	namesPerDir = 3
	plainNames  = dirs * namesPerDir
)

func (n Name) String() string { return fmt.Sprintf("d%d/%c", n.Dir, 'a'+n.Name) }

func (n Name) base() string { return string(rune('a' + n.Name)) }

func (n Name) index() int { return n.Dir*namesPerDir + n.Name }

// Op is one operation.
type Op struct {
	Kind   Kind
	File   int    `json:",omitempty"` // the file, for operations on content
	Slot   int    `json:",omitempty"` // position in the file
	More   int    `json:",omitempty"` // further slots that a write fills
	Value  uint32 `json:",omitempty"` // what is written; unique within the round
	Sync   bool   `json:",omitempty"` // the operation includes an fsync
	Cached bool   `json:",omitempty"` // a Read goes through the page cache
	Name   Name   `json:",omitzero"`  // for operations on names
	To     Name   `json:",omitzero"`  // the target of a rename or link
	User   uint32 `json:",omitempty"` // who does an operation on names; 0: root
	Path   string `json:",omitempty"` // for operations on trees and their steps; relative to the round

	Wait  time.Duration `json:",omitempty"` // before the operation
	Guard Guard         `json:",omitzero"`  // for Count
	Think time.Duration `json:",omitempty"` // for Count: between its read and its write
}

// changes reports whether the operation may change a file or a name.
func (o Op) changes() bool {
	switch o.Kind {
	case Write, Append, Truncate, Create, Open, Unlink, Mkdir, Rmdir, Rename, NoReplace, Exchange, Link, Bring, Take,
		Count, Build, Remove, Add, Grow, Prune:
		return true
	}
	return false
}

// onContent reports whether the operation is about the content of a file, and not about names.
func (o Op) onContent() bool {
	switch o.Kind {
	case Write, Append, Truncate, Read, ReadAll, ReadMap, Size, Sync, Reopen, Count, scanBegin, scanEnd:
		return true
	}
	return false
}

// onTree reports whether the operation consists of steps.
func (o Op) onTree() bool {
	switch o.Kind {
	case Build, Walk, Grep, Remove, Add, Grow, Prune:
		return true
	}
	return false
}

// Record is an operation with its result. Times are those of the machine's monotonic clock, in
// nanoseconds.
type Record struct {
	Op
	Worker int
	Mount  int
	Call   int64
	Return int64

	Errno syscall.Errno `json:",omitempty"`
	Ino   uint64        `json:",omitempty"`
	Nlink uint64        `json:",omitempty"`
	IsDir bool          `json:",omitempty"`
	Full  bool          `json:",omitempty"` // for Peek: the directory has its file
	There bool          `json:",omitempty"` // for one name of a listing: it exists
	Size  int64         `json:",omitempty"` // bytes
	// Accepted says that a write or truncation has succeeded. An Errno is that of the fsync or
	// close after it.
	Accepted bool `json:",omitempty"`
	// Values are the values read. When a whole file is read, there is one per slot.
	Values []uint32 `json:",omitempty"`
	Wrong  string   `json:",omitempty"` // describes an answer that no filesystem may give
	Names  []Entry  `json:",omitempty"` // the entries of a listing
	Steps  []Record `json:",omitempty"` // of an operation on a tree

	begin *Record // for scanEnd: the scanBegin of the same read
}

// Entry is a name in a listing.
type Entry struct {
	Name  string
	IsDir bool
}

// outcomeKnown reports whether the operation has definitely succeeded or failed.
func (r *Record) outcomeKnown() bool {
	if r.onContent() {
		return r.Errno == 0 || r.Kind == ReadMap && r.Errno == syscall.EFAULT
	}
	switch r.Errno {
	case 0, syscall.ENOENT, syscall.EEXIST, syscall.ENOTDIR, syscall.EISDIR, syscall.ESTALE:
		return true
	case syscall.EPERM:
		return r.User != 0
	case syscall.ENOTEMPTY:
		return r.Kind == Rmdir || r.Kind == Rename || r.Kind == Bring
	}
	return false
}

// definite returns r without an fsync or close that has failed after its change.
func (r *Record) definite() *Record {
	if !r.Accepted || r.Errno == 0 {
		return r
	}
	change := *r
	change.Errno, change.Op.Sync = 0, false
	return &change
}

func (r *Record) overlaps(o *Record) bool { return o.Call <= r.Return && r.Call <= o.Return }

func (r *Record) String() string {
	b := &strings.Builder{}
	fmt.Fprintf(b, "m%d.w%d %s", r.Mount, r.Worker, r.Kind)
	switch {
	case r.Kind == fence, r.Kind == collected:
	case r.Path != "":
		fmt.Fprintf(b, " %s", r.Path)
	case r.onContent():
		fmt.Fprintf(b, " f%d", r.File)
		switch r.Kind {
		case Write, Truncate, Read, ReadMap:
			fmt.Fprintf(b, "[%d]", r.Slot)
		}
	case r.Kind == Rename || r.Kind == NoReplace || r.Kind == Exchange || r.Kind == Link:
		fmt.Fprintf(b, " %s %s", r.Name, r.To)
	case r.Kind != linked:
		fmt.Fprintf(b, " %s", r.Name)
	}
	if r.User != 0 {
		fmt.Fprintf(b, " as %d", r.User)
	}
	if r.Value != 0 {
		fmt.Fprintf(b, "=%d", r.Value)
	}
	if r.More != 0 {
		fmt.Fprintf(b, "…%d", r.Value+uint32(r.More))
	}
	if r.Cached {
		b.WriteString(" cached")
	}
	if r.Op.Sync {
		b.WriteString("+fsync")
	}
	b.WriteString(r.answer())
	return b.String()
}

func (r *Record) answer() string {
	b := &strings.Builder{}
	if r.Errno != 0 {
		fmt.Fprintf(b, " %s", r.Errno.Error())
	}
	if r.Ino != 0 {
		fmt.Fprintf(b, " ino %d", r.Ino)
	}
	if r.Nlink != 0 || r.Kind == linked {
		fmt.Fprintf(b, " nlink %d", r.Nlink)
	}
	if r.IsDir {
		b.WriteString(" dir")
	}
	if r.Full {
		b.WriteString(" full")
	}
	if r.Kind == listed {
		fmt.Fprintf(b, " %v", r.There)
	}
	if r.Kind == Size || r.Kind == ReadAll || r.Kind == Count {
		fmt.Fprintf(b, " size %d", r.Size)
	}
	if r.Kind == Read || r.Kind == ReadAll || r.Kind == ReadMap || r.Kind == scanEnd || r.Kind == Count {
		fmt.Fprintf(b, " %v", r.Values)
	}
	return b.String()
}
