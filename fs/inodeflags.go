package fs

import "encoding/binary"

// InodeFlags are the flags of files and directories that chattr(1) sets, with the values of
// ioctl_iflags(2). The state machine enforces the first two, so they hold for every client.
type InodeFlags uint32

const (
	// Immutable forbids every change: of data, attributes, extended attributes, names, and entries.
	Immutable InodeFlags = 0x10
	// AppendOnly allows a file only to grow, and a directory only to get entries. Attributes other
	// than times do not change.
	AppendOnly InodeFlags = 0x20
	// NoAtime means that reads do not change the atime.
	NoAtime InodeFlags = 0x80

	// InodeFlagsAll has all flags that can be set.
	InodeFlagsAll = Immutable | AppendOnly | NoAtime
)

// XattrInodeFlags is the extended attribute that contains the flags of an inode, if it has any. It is
// not listed, and only a Setxattr with XattrSetFlags can change it.
const XattrInodeFlags = "system.dfs_flags"

// Encode returns the value of XattrInodeFlags.
func (f InodeFlags) Encode() []byte { return binary.LittleEndian.AppendUint32(nil, uint32(f)) }

// DecodeInodeFlags is the inverse of Encode. If the value is malformed or has unknown flags, it
// returns no flags, and false.
func DecodeInodeFlags(value []byte) (InodeFlags, bool) {
	if len(value) != 4 {
		return 0, false
	}
	f := InodeFlags(binary.LittleEndian.Uint32(value))
	if f&^InodeFlagsAll != 0 {
		return 0, false
	}
	return f, true
}
