package ledger

import (
	"sync/atomic"

	"dfs/fs"
)

// Counters are the numbers that go on from one process of a mount to the next.
type Counters struct {
	Process    atomic.Uint64 // how many processes came before this one
	LockLosses atomic.Uint64 // how often a session has ended with file locks
	SyncError  atomic.Uint64 // the fs.Code that the next sync of the whole mount reports
	// Replayed is the fs.Position up to which inotify replay has repeated the changes of other mounts:
	// Index<<20 | N.
	Replayed atomic.Uint64
	// LockedUpto is the number of the last request that programs made before a crash took their locks.
	LockedUpto atomic.Uint64
	// DentriesFor is the Process that finds all of the kernel's names in Dentries. Releases up to 0.3.0
	// record none.
	DentriesFor atomic.Uint64

	// LoggedFor is the last Process that finds all unsynced work and all locks in the Heap.
	// Releases up to 0.5.0 keep neither there.
	LoggedFor    atomic.Uint64
	LastItem     atomic.Uint64 // the number of the newest Item
	NewestBuffer atomic.Uint64 // the offset of its chunk
	// Deliveries counts the processes that have begun to deliver the redo log since it was last
	// shortened.
	Deliveries atomic.Uint32
	IsLate     atomic.Bool // the redo log is of a session that has ended
	Halted     atomic.Bool // the mount has given up on its redo log, and refuses all changes
}

// Request is the beginning of a request of the kernel that has no reply yet. read(2) copies it here,
// so there is no moment in which the request is neither in the kernel's queue nor in the ledger. It
// holds all of each request that changes nothing.
type Request struct {
	_     [0]uint64
	Bytes [512]byte
}

// Handle is a file or directory that the kernel has open.
type Handle struct {
	Ino        fs.Ino
	ID         uint64 // the kernel's number for it
	Request    uint64 // the number of the request that has opened it
	LockLosses uint64 // Counters.LockLosses at that time
	Until      fs.Cookie
	Flags      uint32 // of vfs.FS.Open
	IsDir      bool
	LostStores bool   // a mapping through the handle may have lost stores
	LossesSeen uint16 // the Change.Losses that the handle has reported
	State      HandleState
	Name       Name
}

// HandleState says whether the user of a handle relies on file locks.
type HandleState struct {
	Locks  atomic.Int32 // owners that hold locks which were taken through the handle
	Failed atomic.Bool  // such a lock, or written data, is lost: all calls fail
}

// Lease says that the kernel may have cached names or attributes of an inode.
type Lease struct{ Ino fs.Ino }

// Change is an inode with changes that are lost. Releases up to 0.5.0 also record their unsynced
// ones.
type Change struct {
	Ino fs.Ino
	// Error is the fs.Code of the inode's last loss. Unreported: no descriptor that was opened
	// later has reported it.
	Error      atomic.Uint32
	Unreported atomic.Bool
	Unsynced   atomic.Bool
	Created    bool   // the leader may not know the inode
	Content    bool   // what is unsynced, or lost and unreported, includes data of the file
	Losses     uint16 // how many there were
	Name       Name
}

// Base is the committed state of an inode that entries of the redo log change.
type Base struct {
	Ino           fs.Ino
	Stand         fs.Ino // the inode that takes these changes in its place; 0: none
	Version, Size uint64 // of that inode, after the mount's last commit
	WrittenAt     fs.Time
	UID, GID      uint32
	Mode          uint32
	Type          fs.FileType
	IsNew         bool // the log has its creation
	IsLeased      bool // the session has the exclusive lease
	IsUnnamed     bool // the mount has removed its last name
	IsForeign     bool // others have changed it, or may rely on it as it is
	IsCopy        bool // Stand is a conflict copy
	IsChecked     bool // a delivery has set LacksData
	LacksData     bool // the file has lost data before the delivery, and so gets no new name
	Name          Name
}

// Receipt says what a request without a reply has changed. If Item or TxSeq is not 0, the request
// has taken effect only if the Heap has that item, or if that transaction is committed.
type Receipt struct {
	Request       uint64
	Item, TxSeq   atomic.Uint64
	TxSession     fs.SessionID
	Ino, Replaced fs.Ino
	Bytes         uint64      // that it has written
	Op            uint32      // the operation of the transaction whose result has Ino and Replaced
	IsUnknown     atomic.Bool // the request has several effects
}

// unused is the record of a table that only keeps the places of the later ones in the header.
type unused [2]uint64

// Place says where the kernel has a directory, or where the path of an inode in a snapshot leads today.
type Place struct {
	Node    uint64
	Lookups uint64 // the kernel's references
	Parent  uint64 // node id; 0: never told
	Unsure  bool   // the kernel may have the directory elsewhere
	Cycle   uint16 // of an inode in a snapshot: the bits of the snapshot's number above its slot
	Name    Name
}

// AddPlace adds a Place of which nothing is known yet.
func AddPlace(t Records[Place], node uint64) *Place {
	p := t.Reserve()
	p.Lookups, p.Parent, p.Unsure, p.Cycle = 0, 0, false, 0
	p.Name.Set(0, "", false)
	t.Publish(p, node)
	return p
}

// Dentry is a name that the kernel may have cached, also as missing.
type Dentry struct {
	Dir  fs.Ino
	Name Name
	Reply
}

// Reply is a reply that its thread may not have processed yet. Thread is 0 if there is none.
type Reply struct {
	Unique uint64
	Thread uint32
}

// AddDentry adds a Dentry.
func AddDentry(t Records[Dentry], dir fs.Ino, name string, pending Reply) *Dentry {
	d := t.Reserve()
	d.Name.Set(dir, name, false)
	d.Reply = pending
	t.Publish(d, uint64(dir))
	return d
}

// Helper is a process whose system calls on the mount must change nothing.
type Helper struct {
	PID   uint64
	Start uint64 // in clock ticks since boot; it tells the process from later ones with the same id
}

// Unclosed is a watched file that another mount has written, and whose close inotify replay has not reported.
type Unclosed struct {
	Ino    fs.Ino
	Writer fs.SessionID
	IfOpen bool // the file was only renamed, so there is no close unless the writer has it open
	Name   Name
}

// Access is the mode and the owner that the kernel has of an open file.
type Access struct {
	Ino            fs.Ino
	Process        uint64 // Counters.Process of the last process that has kept the record current
	Mode, UID, GID uint32
}

// AddAccess adds an Access with the values in a.
func (l *Ledger) AddAccess(a *fs.Attr) *Access {
	record := l.Access.Reserve()
	record.Process, record.Mode, record.UID, record.GID = l.Process.Load(), a.Mode, a.UID, a.GID
	l.Access.Publish(record, uint64(a.Ino))
	return record
}

// Name is a name in a directory.
type Name struct {
	Dir   fs.Ino // 0: not known
	IsDir bool
	len   uint8
	bytes [fs.NameMax]byte
}

// Set replaces the name.
func (n *Name) Set(dir fs.Ino, name string, isDir bool) {
	n.Dir, n.IsDir, n.len = dir, isDir, uint8(copy(n.bytes[:], name))
}

func (n *Name) String() string { return string(n.bytes[:n.len]) }

// Namer sets name to the name by which programs have reached an inode. It must not block.
type Namer func(ino fs.Ino, name *Name)

// SetNamer sets the source of the names in records. Without one, they have none.
func (l *Ledger) SetNamer(n Namer) { l.namer.Store(&n) }

// Name sets name to the name of an inode, if that is known.
func (l *Ledger) Name(ino fs.Ino, name *Name) {
	name.Set(0, "", false)
	if n := l.namer.Load(); n != nil {
		(*n)(ino, name)
	}
}

// AddChange records that an inode has lost changes. The caller removes the record from Changes.
func (l *Ledger) AddChange(ino fs.Ino, created bool) *Change {
	c := l.Changes.Reserve()
	c.Error.Store(0)
	c.Unreported.Store(false)
	c.Unsynced.Store(false)
	c.Created, c.Content, c.Losses = created, false, 0
	l.Name(ino, &c.Name)
	l.Changes.Publish(c, uint64(ino))
	return c
}
