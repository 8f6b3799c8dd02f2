package fs

import "fmt"

// Op is one operation on the metadata. Operations are plain data: the sender chooses ids, times and
// placements, and the state machine applies the operation without asking anybody. Package
// raftmeta/state implements the POSIX rules of each operation. To add one, see
// docs/dev/adding-an-operation.md.
type Op interface {
	// Effects says which inodes and names the operation touches, and what it adds.
	Effects() Effects
	// Describe returns one line for operators.
	Describe() string
	isOp()
}

// Create makes an inode and, unless Parent is 0, a name for it. See open(2), mkdir(2), mknod(2) and
// symlink(2).
//
// With Parent 0 the inode has no name (O_TMPFILE): it is an orphan until a [Link] names it, and the
// leader deletes it when no session has it pinned.
//
// Errors: ErrExist, ErrNotDir, ErrNotExist (no such Parent or Near), ErrNameTooLong, ErrInvalid.
type Create struct {
	Parent Ino
	// Near matters only without a Parent: it is the directory that O_TMPFILE was opened in. The new
	// inode inherits the group of a set-gid directory and the default ACL from Parent, or else from
	// Near, or else from nothing. From feature level 15 on, the quota of Near pays for it.
	Near   Ino
	Name   string
	Ino    Ino // from a range that was allocated to the session
	Type   FileType
	Mode   uint32 // as the program asked for it
	Umask  uint32 // permissions removed from Mode; ignored if a default ACL is inherited
	UID    uint32
	GID    uint32 // the program's; a set-gid directory overrides it
	Rdev   uint32 // device number of TypeChar and TypeBlock
	Target string // target of a symlink, 1 … PathMax bytes
	Time   Time
	// Pin asks the leader to pin the inode for the session before the transaction is decided, as if
	// [Sessions].Pin had been called: the inode never exists without its pin. The mount must list
	// the inode among its open ones (see Sessions.Attach) before it commits, and must unpin it
	// whatever the outcome is.
	Pin bool
}

func (o *Create) Effects() Effects {
	if o.Parent != 0 {
		return Effects{Creates: o.Ino, Changes: []Ino{o.Parent}, Names: []Name{{o.Parent, o.Name}},
			NewNames: true, Adds: AddsRecords}
	}
	e := Effects{Creates: o.Ino, Adds: AddsRecords}
	if o.Near != 0 {
		e.Reads = []Ino{o.Near}
	}
	return e
}

// Link gives an inode one more name; see link(2). Directories cannot be linked. An orphan can be
// linked only if it was created without a name. An inode that lost its last name cannot
// (ErrNotExist).
type Link struct {
	Ino    Ino
	Parent Ino
	Name   string
	Time   Time
}

func (o *Link) Effects() Effects {
	return Effects{Changes: []Ino{o.Ino, o.Parent}, Names: []Name{{o.Parent, o.Name}}, NewNames: true,
		Adds: AddsRecords, MovesUsage: true}
}

// Unlink removes the name of an inode that is not a directory; see unlink(2). An inode without a
// name is an orphan: it exists until no session has it pinned.
type Unlink struct {
	Parent Ino
	Name   string
	Time   Time
}

func (o *Unlink) Effects() Effects {
	return Effects{Changes: []Ino{o.Parent}, Names: []Name{{o.Parent, o.Name}}}
}

// Rmdir removes an empty directory; see rmdir(2).
type Rmdir struct {
	Parent Ino
	Name   string
	Time   Time
}

func (o *Rmdir) Effects() Effects {
	return Effects{Changes: []Ino{o.Parent}, Names: []Name{{o.Parent, o.Name}}}
}

// RenameFlags are the flags of renameat2(2).
type RenameFlags uint8

// RenameNoReplace fails with ErrExist if the new name exists. RenameExchange swaps the two names,
// which may be of any types.
const (
	RenameNoReplace RenameFlags = 1
	RenameExchange  RenameFlags = 2
)

// Rename moves a name and replaces what the new name referred to; see rename(2). Errors include
// ErrLoop (a directory into its own subtree), ErrNotEmpty, ErrIsDir and ErrNotDir.
type Rename struct {
	Parent    Ino
	Name      string
	NewParent Ino
	NewName   string
	Flags     RenameFlags
	Time      Time
}

func (o *Rename) Effects() Effects {
	return Effects{Changes: []Ino{o.Parent, o.NewParent}, Names: []Name{{o.Parent, o.Name}, {o.NewParent, o.NewName}},
		MovesUsage: true}
}

// SetMask says which fields of a Setattr are to be applied.
type SetMask uint16

// The bits of SetMask, one for each field of Setattr.
const (
	SetMode SetMask = 1 << iota
	SetUID
	SetGID
	SetSize
	SetAtime
	SetMtime
)

// SetTail, with SetSize, truncates a file at a constant cost. The extents beyond the new size become
// the file's tail, which nobody can read, and which the leader frees later. Without other bits, it
// frees a part of the tail. Result.N is 1 while a tail is left. ErrInvalid: the feature level is
// below 15.
const SetTail SetMask = 1 << 6

// Setattr changes attributes; see chmod(2), chown(2), truncate(2) and utimensat(2). Time becomes
// the new ctime and, with SetSize but without SetMtime, also the new mtime.
//
// ErrTooManyExtents: truncating would remove more than ExtentsMax extents. Use SetTail, or
// truncate in several steps.
type Setattr struct {
	Ino   Ino
	Set   SetMask
	Mode  uint32
	UID   uint32
	GID   uint32
	Size  uint64 // bytes; regular files only
	Atime Time
	Mtime Time
	Time  Time

	KillPriv bool // as in Write; a Mode that the same Setattr sets is not changed by it
}

func (s *Setattr) Effects() Effects {
	e := Effects{Changes: []Ino{s.Ino}, Time: s.Time, MovesUsage: s.Set&(SetUID|SetGID) != 0}
	if s.Set&SetSize != 0 {
		e.Data = s.Ino
	}
	return e
}

// Apply changes a as s asks for, except for the size. The state machine and the mount (which shows
// a change before it is committed) share this code, so that both give the same result.
func (s *Setattr) Apply(a *Attr) {
	if s.Set&SetUID != 0 {
		a.UID = s.UID
	}
	if s.Set&SetGID != 0 {
		a.GID = s.GID
	}
	if s.KillPriv || s.Set&(SetUID|SetGID) != 0 {
		a.KillPriv()
	}
	if s.Set&SetMode != 0 {
		a.Mode = s.Mode & ModeMask
	}
	if s.Set&SetAtime != 0 {
		a.Atime = s.Atime
	}
	if s.Set&SetMtime != 0 {
		a.Mtime = s.Mtime
	}
	a.Ctime = s.Time
}

// ForbiddenBy returns the flags with which an inode refuses the change.
func (s *Setattr) ForbiddenBy() InodeFlags {
	if s.Set&(SetMode|SetUID|SetGID|SetSize) != 0 {
		return Immutable | AppendOnly
	}
	return Immutable
}

// Write maps extents into a regular file, in place of what was mapped there, and extends the file
// to their end. The blobs that the extents refer to must be in the same transaction or in the blob
// table already; otherwise the operation fails with ErrStale.
type Write struct {
	Ino     Ino
	Extents []Extent // by rising offset, not overlapping
	Time    Time     // the new mtime and ctime
	// KillPriv removes the file's set-id bits, because the writer lacks CAP_FSETID; see
	// Attr.KillPriv.
	KillPriv bool
}

func (o *Write) Effects() Effects {
	e := Effects{Changes: []Ino{o.Ino}, Data: o.Ino, Time: o.Time}
	if len(o.Extents) > 0 {
		e.Adds = AddsAcceptedData
	}
	return e
}

// AllocateMode says what Allocate does to its range.
type AllocateMode uint8

// The modes of fallocate(2) that dfs supports.
const (
	AllocatePlain AllocateMode = iota // extend the size; no disk space is reserved for the file
	AllocatePunch                     // make a hole
	AllocateZero                      // replace the data by zeros
)

// Allocate is fallocate(2).
type Allocate struct {
	Ino      Ino
	Off      uint64 // bytes
	Len      uint64 // bytes, > 0
	Mode     AllocateMode
	KeepSize bool // do not extend the file; implied by AllocatePunch
	Time     Time
	KillPriv bool // as in Write
}

func (o *Allocate) Effects() Effects {
	return Effects{Changes: []Ino{o.Ino}, Data: o.Ino, Time: o.Time}
}

// Clone makes a range of Dst share the extents of a range of Src, without copying data (a reflink;
// see ioctl_ficlonerange(2)). Offsets and length need no alignment. The range ends at Src's end of
// file at the latest; Result.N is the number of bytes cloned. Two ranges of one file must not
// overlap.
type Clone struct {
	Src    Ino
	SrcOff uint64
	Dst    Ino
	DstOff uint64
	Len    uint64
	Time   Time

	KillPriv bool // as in Write, for Dst
}

func (o *Clone) Effects() Effects {
	return Effects{Changes: []Ino{o.Dst}, Reads: []Ino{o.Src}, Data: o.Dst, Time: o.Time, Adds: AddsRecords}
}

// XattrFlags are the flags of setxattr(2).
type XattrFlags uint8

// XattrCreate fails with ErrExist if the attribute exists. XattrReplace fails with ErrNoXattr if it
// does not.
const (
	XattrCreate  XattrFlags = 1
	XattrReplace XattrFlags = 2
	// XattrSetFlags is not a flag of setxattr(2). It sets the flags of an inode (XattrInodeFlags) to
	// Value. Clusters that do not enforce them yet refuse it with ErrInvalid.
	XattrSetFlags XattrFlags = 4
)

// Setxattr sets an extended attribute; see setxattr(2).
//
// Setting an access ACL also sets the permission bits of the mode. The ACL itself is stored only if
// it says more than these. Errors of ACLs: ErrInvalid (malformed), ErrNotSupported (on a symlink),
// ErrAccess (a default ACL on anything but a directory).
//
// All operations but UpdateAtime fail with ErrPermission if the InodeFlags of an inode that they would
// change forbid that.
type Setxattr struct {
	Ino   Ino
	Name  string // 1 … NameMax bytes, including the namespace ("user.", …)
	Value []byte // at most XattrMax bytes
	Flags XattrFlags
	Time  Time
	// KillSetgid makes an access ACL remove the set-gid bit, because the caller is neither in the
	// inode's group nor privileged.
	KillSetgid bool
}

func (o *Setxattr) Effects() Effects { return Effects{Changes: []Ino{o.Ino}, Adds: AddsRecords} }

// Removexattr removes an extended attribute; see removexattr(2). It fails with ErrNoXattr if there
// is none, except for an ACL: removing an ACL that does not exist succeeds.
type Removexattr struct {
	Ino  Ino
	Name string
	Time Time
}

func (o *Removexattr) Effects() Effects { return Effects{Changes: []Ino{o.Ino}} }

// UpdateAtime records that a file was read: it sets the atime to Time if the atime is still Seen.
// Version and ctime do not change. It never fails a transaction: if the inode is gone, or is
// outside of the session's subtree, nothing happens.
type UpdateAtime struct {
	Ino  Ino
	Seen Time // the atime that the reader knew
	Time Time
}

// Effects lists no inode: no lease covers the atime of a read, which others may see late.
func (o *UpdateAtime) Effects() Effects { return Effects{} }

// Access is the former name of UpdateAtime.
//
// Deprecated: Use UpdateAtime.
type Access = UpdateAtime

// Check is a precondition: the transaction fails with ErrConflict unless the inode has this
// Version.
type Check struct {
	Ino     Ino
	Version uint64
}

// VersionWithoutQuota makes a Check fail with ErrBusy if the directory has a quota or policy of its
// own, which its Version does not show. Before feature level 15 it always fails with ErrConflict.
const VersionWithoutQuota uint64 = 1 << 63

func (o *Check) Effects() Effects { return Effects{Reads: []Ino{o.Ino}} }

// Remap says that some bytes of a regular file have been copied to a new blob. Those bytes that the
// file still has where they were copied from are mapped to their copies. Bytes that were written or
// removed meanwhile stay as they are. So a reader sees no difference, and the attributes stay the
// same, including Version. Remap needs no lease, and never fails because a file has changed or is
// gone. The Result has only N, the number of bytes that are mapped to their copies now.
//
// From feature level 18 on, snapshots that have the same bytes in a blob use the copies, too,
// unless a mirror is reading them. For extents that only snapshots have, Ino is the file in the
// newest of these.
//
// Sessions that are bound to a subtree get ErrAccess. Before feature level 2 the error is
// ErrNotSupported.
type Remap struct {
	Ino     Ino
	From    []Extent // what was copied, by rising offset, not overlapping
	Blob    BlobID   // has the copies, one directly after the other
	BlobOff uint64   // where the first copy begins, bytes
}

// Effects lists no inode: readers see no difference, so their leases stay valid.
func (o *Remap) Effects() Effects { return Effects{Adds: AddsRecords} }

func (o *Create) Describe() string {
	return fmt.Sprintf("create %d/%s → %d", o.Parent, o.Name, o.Ino)
}
func (o *Link) Describe() string   { return fmt.Sprintf("link %d → %d/%s", o.Ino, o.Parent, o.Name) }
func (o *Unlink) Describe() string { return fmt.Sprintf("unlink %d/%s", o.Parent, o.Name) }
func (o *Rmdir) Describe() string  { return fmt.Sprintf("rmdir %d/%s", o.Parent, o.Name) }
func (o *Rename) Describe() string {
	return fmt.Sprintf("rename %d/%s → %d/%s", o.Parent, o.Name, o.NewParent, o.NewName)
}
func (s *Setattr) Describe() string { return fmt.Sprintf("setattr %d", s.Ino) }
func (o *Write) Describe() string   { return fmt.Sprintf("write %d, %d extents", o.Ino, len(o.Extents)) }
func (o *Allocate) Describe() string {
	return fmt.Sprintf("allocate %d [%d, +%d)", o.Ino, o.Off, o.Len)
}
func (o *Clone) Describe() string {
	return fmt.Sprintf("clone %d [%d, +%d) → %d at %d", o.Src, o.SrcOff, o.Len, o.Dst, o.DstOff)
}
func (o *Setxattr) Describe() string    { return fmt.Sprintf("setxattr %d %s", o.Ino, o.Name) }
func (o *Removexattr) Describe() string { return fmt.Sprintf("removexattr %d %s", o.Ino, o.Name) }
func (o *UpdateAtime) Describe() string { return fmt.Sprintf("access %d", o.Ino) }
func (o *Check) Describe() string       { return fmt.Sprintf("check %d at version %d", o.Ino, o.Version) }
func (o *Remap) Describe() string {
	return fmt.Sprintf("remap %d, %d extents → blob %s", o.Ino, len(o.From), o.Blob)
}

func (*Create) isOp()      {}
func (*Link) isOp()        {}
func (*Unlink) isOp()      {}
func (*Rmdir) isOp()       {}
func (*Rename) isOp()      {}
func (*Setattr) isOp()     {}
func (*Write) isOp()       {}
func (*Allocate) isOp()    {}
func (*Clone) isOp()       {}
func (*Setxattr) isOp()    {}
func (*Removexattr) isOp() {}
func (*UpdateAtime) isOp() {}
func (*Check) isOp()       {}
func (*Remap) isOp()       {}
