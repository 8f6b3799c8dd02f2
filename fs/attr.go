package fs

import "time"

// FileType is the type of an inode. The values are those of DT_* in readdir(3).
type FileType uint8

// The file types of POSIX.
const (
	TypeFIFO    FileType = 1
	TypeChar    FileType = 2
	TypeDir     FileType = 4
	TypeBlock   FileType = 6
	TypeRegular FileType = 8
	TypeSymlink FileType = 10
	TypeSocket  FileType = 12
)

// Valid reports whether t is one of the types above.
func (t FileType) Valid() bool {
	switch t {
	case TypeFIFO, TypeChar, TypeDir, TypeBlock, TypeRegular, TypeSymlink, TypeSocket:
		return true
	}
	return false
}

// Mode bits, as in inode(7). The file type is not part of the mode; see [FileType].
const (
	ModeSetuid uint32 = 0o4000
	ModeSetgid uint32 = 0o2000
	ModeSticky uint32 = 0o1000
	ModePerm   uint32 = 0o777
	ModeMask   uint32 = 0o7777
)

// StatusDir is the name of the virtual directory, in the root of a mount, in which the mount shows
// files about itself. The replicated tree has no such entry.
const StatusDir = ".dfs"

// SnapshotDir is the name of a virtual directory that has one entry for each snapshot of the directory
// above it. The name is reserved everywhere, but front ends resolve it only where that is safe: a program
// that serves a directory must not publish its past.
const SnapshotDir = ".snapshots"

// SnapshotList returns the attributes of the SnapshotDir of a directory.
func (a *Attr) SnapshotList() Attr {
	list := *a
	list.Ino, list.Parent, list.Nlink, list.Mode = a.Ino.In(SnapshotList), a.Ino, 2, a.Mode&^0o222
	return list
}

// SnapshotNameValid is how long a mount may cache a name in SnapshotDir, from the start of its lookup.
const SnapshotNameValid = time.Second

// Time is a point in time, in nanoseconds since the Unix epoch. The sender of a change chooses its
// time: the state machine has no clock.
type Time int64

// TimeOf converts a time of the standard library.
func TimeOf(t time.Time) Time { return Time(t.UnixNano()) }

// Std converts t to a time of the standard library.
func (t Time) Std() time.Time { return time.Unix(0, int64(t)) }

// Attr holds the attributes of an inode, as stat(2) returns them.
type Attr struct {
	Ino   Ino
	Type  FileType
	Mode  uint32 // permission, set-id and sticky bits; see ModeMask
	Nlink uint32 // 0: the inode is an orphan, which has no name any more but may still be open
	UID   uint32
	GID   uint32
	Rdev  uint32 // device number of TypeChar and TypeBlock
	Size  uint64 // bytes; for a symlink the length of its target; for a directory 4096
	Used  uint64 // bytes that extents map; holes do not count
	Atime Time
	Mtime Time
	Ctime Time
	Btime Time // time of creation

	// Version rises with every change of the inode's attributes, data or (for a directory) entries.
	// Only the atime that [Access] records does not count as a change.
	Version uint64
	// Parent is the directory that contains this directory (".."). The root is its own parent. 0
	// for other types.
	Parent Ino
}

// IsDir reports whether a is a directory.
func (a *Attr) IsDir() bool { return a.Type == TypeDir }

// atimeAge is the age at which a read renews the atime even if the file has not changed since.
const atimeAge = Time(24 * time.Hour)

// StaleAtime reports whether a read at time t must update the atime. The rule is relatime's
// (mount(8)): yes, if the atime is not later than the mtime and the ctime, or if it is a day old.
func (a *Attr) StaleAtime(t Time) bool {
	return a.Atime <= a.Mtime || a.Atime <= a.Ctime || a.Atime <= t-atimeAge
}

// groupExec is the group's execute permission. Without it the set-gid bit of a file does not mean
// set-gid, but mandatory locking; see inode(7).
const groupExec = 0o010

// KillPriv removes the set-id bits from a program's mode, as write(2) and chown(2) do: always the
// set-uid bit, and the set-gid bit unless it means mandatory locking. Directories keep theirs.
func (a *Attr) KillPriv() {
	if a.IsDir() {
		return
	}
	a.Mode &^= ModeSetuid
	if a.Mode&groupExec != 0 {
		a.Mode &^= ModeSetgid
	}
}
