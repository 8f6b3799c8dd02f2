package fs

import "context"

// ChangeKind is the kind of a Change.
type ChangeKind string

// The kinds of changes. A Rename that exchanges two names is reported as two changes, one for each
// name.
const (
	ChangeCreate   ChangeKind = "create" // of a file, a device, a FIFO or a socket
	ChangeMkdir    ChangeKind = "mkdir"
	ChangeSymlink  ChangeKind = "symlink"
	ChangeLink     ChangeKind = "link"
	ChangeUnlink   ChangeKind = "unlink"
	ChangeRmdir    ChangeKind = "rmdir"
	ChangeRename   ChangeKind = "rename"
	ChangeWrite    ChangeKind = "write" // of data, holes and clones; once per inode and transaction
	ChangeTruncate ChangeKind = "truncate"
	ChangeAttr     ChangeKind = "attributes"
	ChangeXattr    ChangeKind = "xattr"
)

// Position is the position of a change in the stream of all changes. It is the same on all nodes.
type Position struct {
	Index uint64 // Raft index of the log entry
	N     uint32 // number of the change within that entry, from 1 up
}

// Less reports whether p comes before q in the log.
func (p Position) Less(q Position) bool { return p.Index < q.Index || p.Index == q.Index && p.N < q.N }

// Change is a committed change of the directory tree.
type Change struct {
	Position
	Time Time // when the mount made the change, by the mount's clock
	Kind ChangeKind
	Ino  Ino
	Type FileType
	// Path is the inode's path from the root of the tree. If the inode has several names, it is one
	// below the watched directory. The last part is "?" if the name could not be found within
	// reasonable time; see raftmeta/changes/DESIGN.md.
	Path string
	// To is the new path of a Rename. Path and To are empty if the watcher may not see them.
	To string
	// Dir and ToDir are the directories that contain Path and To; 0 for the path of the root.
	Dir, ToDir Ino
	// Replaced is the inode that a Rename replaced; 0 if there was none.
	Replaced     Ino
	ReplacedType FileType
	Nlink        uint32 // names left after the change: of Replaced for a Rename, else of Ino
	Xattr        string // name of the extended attribute, for ChangeXattr
	Session      SessionID
	Host         string // the mount's machine
	Mount        string // the mount point
}

// WatchRequest says which part of the tree to watch.
type WatchRequest struct {
	// Path is a path from the root of the tree; symlinks are not followed. The watch follows the
	// inode that has this path at the beginning, even if it is renamed.
	Path string
	Ino  Ino // if not 0, the inode to watch, instead of Path
	// After asks for all changes after this position. Zero asks for changes from now on. If the
	// node does not remember all of them, Missing is set in the first Changes.
	After Position
}

// Changes is one reply of a ChangeStream. A reply without changes reports progress only.
type Changes struct {
	Watched Ino // the inode that is watched
	// List contains all changes after From, up to and including Upto, that the watcher may see. The
	// next reply begins at Upto, unless changes are lost in between.
	From, Upto Position
	List       []Change // in the order of the log
	// Missing says that changes before List were lost, because the watcher was too slow or the node
	// does not remember them.
	Missing bool
}

// ChangeStream is an open watch. Only one goroutine at a time may use it.
type ChangeStream interface {
	// Recv waits for the next changes.
	Recv(ctx context.Context) (Changes, error)
	// Close ends the watch.
	Close() error
}

// Watcher reports changes of the directory tree.
type Watcher interface {
	// Watch reports the changes that are committed below a directory. ctx bounds only this call,
	// not the stream. ErrNotExist, ErrNotDir: there is no such path. ErrAccess: the caller may not
	// see it. ErrUnavailable: there are too many watchers.
	Watch(ctx context.Context, r WatchRequest) (ChangeStream, error)
}
