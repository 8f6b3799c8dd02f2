// Package mounthelper makes system calls on the mount, in a helper process. They make the kernel do
// what FUSE has no message for: move a directory in its cache, read a file ahead, or notify inotify
// watches. The mount recognizes the helper's requests by its process id.
//
// The serving process must not make these calls itself: if it were killed during a call, the call
// would wait for a reply that the process can no longer send.
package mounthelper

import (
	"errors"
	"time"

	"dfs/fs"
)

type Kind uint8

const (
	CallCreate Kind = iota + 1 // create a name
	CallRemove
	CallRename
	CallWrite      // report a write to a file, but no close
	CallSetattr    // change attributes
	CallLookup     // look up a directory that another mount has moved; see package moved
	CallReadAhead  // read a region of a file into the page cache; see package randomreads
	CallClose      // open a file for writing, and close it
	CallCloseFake  // the same for a fake inode that has the file's name
	CallLookupPath // CallLookup for a helper that cannot open inodes by their numbers
)

// ErrNoPath says that the helper cannot walk to a directory, however often it tries.
var ErrNoPath = errors.New("the user who has mounted cannot reach its new place")

// Call is one system call for the helper. Directories are node ids; 0 is the hidden
// directory, which stands for a directory that no program watches.
type Call struct {
	Kind   Kind
	Dir    uint64
	Name   string
	ToDir  uint64 // for CallRename
	ToName string // for CallRename
	// Node is the inode for CallWrite, CallSetattr, CallClose, CallReadAhead and the lookups. For CallRemove
	// it is 0, unless the inode itself is watched and has lost its last name.
	Node   uint64
	Type   fs.FileType
	ByNode bool     // for CallWrite, CallSetattr and CallClose: open the inode by its number, not by its name
	Off    uint64   // for CallReadAhead: where the region begins
	Path   []string // for CallLookupPath: the names that lead from the root to Dir
}

// FakesName reports whether the helper sees another inode, or none, under the names of the call.
func (c *Call) FakesName() bool { return c.Kind <= CallRename || c.Kind == CallCloseFake }

// Hello is the first message to a helper.
type Hello struct {
	Mount string // the mount point
	Dev   uint64 // st_dev of the mount, to detect another mount at the same place
	// Generation is that of all inodes.
	Generation uint32
}

// result is the reply to each message.
type result struct {
	Err    string // empty: success
	NoPath bool   // the error is ErrNoPath
	Thread uint32 // in the answer to Hello: the thread that makes the calls
}

const (
	// HiddenDir is the name, in the root of the mount, of a directory that only the helper can see.
	HiddenDir = ".dfs-echo"
	// ReplayXattr is an extended attribute that the helper removes. No file has it.
	ReplayXattr = "trusted.dfs.echo"
	// RegionBytes is how much CallReadAhead reads: the size of a blob, and of the kernel's read-ahead.
	RegionBytes = fs.BlobMax
	// Timeout bounds one call. After that the process is killed.
	Timeout = 20 * time.Second
)
