package fs

import "fmt"

// The operations of uploads. Both need feature level 16.

// Announce tells the quotas what a file without a name (see Create) is going to be. Until the file gets a
// name or is deleted, it counts as at least Length bytes, less the bytes and the inode of the file that it
// will replace. So its writes up to Length cannot exceed a quota. With a Length it should have a transaction
// of its own: only then does the leader respect the reservations of mounts.
//
// Errors: ErrQuota; ErrInvalid if the file has had a name; ErrBusy if mounts keep the room reserved.
type Announce struct {
	Ino      Ino
	Length   uint64 // bytes; 0: unknown
	Replaces Ino    // 0, or an inode that is gone: nothing
	// Part says that the file is one of several that replace the other one together. It counts in full,
	// but a quota may be exceeded by the bytes of the replaced file, up to twice its limit.
	Part bool
}

func (o *Announce) Effects() Effects {
	e := Effects{Changes: []Ino{o.Ino}}
	if o.Replaces != 0 {
		e.Reads = []Ino{o.Replaces}
	}
	return e
}
func (o *Announce) Describe() string { return fmt.Sprintf("announce %d bytes for %d", o.Length, o.Ino) }
func (*Announce) isOp()              {}

// KeepContent puts a copy of a regular file into the trash, as if one of its names had been deleted. The
// next operations of the transaction replace the content, and quotas check only their sum. The copy shares
// the data, and counts for no quota. Nothing is copied if the trash is off. The Result is empty.
//
// Errors: ErrConflict if the file does not have that name; ErrTooManyExtents.
type KeepContent struct {
	Ino    Ino
	Parent Ino
	Name   string
	Copy   Ino // from a range that was allocated to the session
	Time   Time
	Large  bool // only TxExtentsMax bounds the extents, not ExtentsMax
}

// Effects lists neither Parent nor Copy: the lease of a file covers its names, and none covers the trash.
func (o *KeepContent) Effects() Effects { return Effects{Reads: []Ino{o.Ino}, Adds: AddsRecords} }
func (o *KeepContent) Describe() string {
	return fmt.Sprintf("keep %d/%s in the trash → %d", o.Parent, o.Name, o.Copy)
}
func (*KeepContent) isOp() {}
