package fs

import (
	"context"
	"fmt"
	"math"
	"strings"
	"unicode/utf8"
)

// UsageCounter adds up the space that a directory tree uses, like du(1).
type UsageCounter interface {
	// DiskUsage counts the tree in one state of the metadata. It takes time in proportion to the size
	// of the tree, and only ctx limits that time. ErrNotExist, ErrNotDir; ErrAccess: the caller may
	// not reach or read the top of the tree; ErrNotSupported: the nodes run an older version.
	DiskUsage(ctx context.Context, r DiskUsageRequest) (*DiskUsage, error)
}

type usageProgress struct{}

// WithUsageProgress returns a context with which DiskUsage calls report now and then, one call at a
// time. done estimates the files counted so far. The size of the tree is not known before the end,
// so total is that of the whole filesystem, or 0 if the caller may not see all files.
func WithUsageProgress(ctx context.Context, report func(done, total uint64)) context.Context {
	return context.WithValue(ctx, usageProgress{}, report)
}

// UsageProgressOf returns the function that was given to WithUsageProgress, or nil.
func UsageProgressOf(ctx context.Context) func(done, total uint64) {
	report, _ := ctx.Value(usageProgress{}).(func(done, total uint64))
	return report
}

// The limits of a DiskUsageRequest and of its reply.
const (
	UsageDepthMax   = 64
	UsageEntriesMax = 10_000 // in a whole reply; the smallest entries are left out
	UsageUsersMax   = 10_000 // the same for DiskUsage.Users
	usageGroupsMax  = 65_536 // NGROUPS_MAX of Linux
)

// UsageOrder says by which number of a TreeSize entries are sorted, largest first.
type UsageOrder string

// The orders. The empty one is OrderSize.
const (
	OrderSize      UsageOrder = "size"
	OrderApparent  UsageOrder = "apparent"
	OrderFiles     UsageOrder = "files" // files and directories together
	OrderSnapshots UsageOrder = "snapshots"
	OrderTrash     UsageOrder = "trash"
)

// DiskUsageRequest says what to count. The zero value asks for the total of all that the caller sees.
type DiskUsageRequest struct {
	// Dir is the inode at which Path begins; it may be in a snapshot. 0: the root of the filesystem.
	Dir Ino
	// Path may lead through SnapshotDir. Symlinks are not followed, and ".." stays below Dir. If Dir is
	// 0 and Path is empty, they mean the subtree of the caller's certificate.
	Path string

	Depth int // how many levels of entries the reply lists; the totals always include all levels
	Limit int // how many entries it lists of each directory; 0: as many as fit into the reply
	Order UsageOrder

	ByUser   bool // fill in DiskUsage.Users
	Retained bool // fill in SnapshotBytes and TrashBytes
	// Flush makes all mounts commit their changes first, which delays their writes. Otherwise the reply
	// lacks what they have not flushed.
	Flush bool

	User *UsageUser // whose permissions apply; nil: root
}

// UsageUser is a user without privileges.
type UsageUser struct {
	UID    uint32
	Groups []uint32 // all groups of the user, including the primary one
}

// Validate returns ErrInvalid for a request that is beyond the limits.
func (r *DiskUsageRequest) Validate() error {
	switch {
	case len(r.Path) > PathMax || strings.ContainsRune(r.Path, 0):
		return fmt.Errorf("the path must have at most %d bytes, and no NUL: %w", PathMax, ErrInvalid)
	case r.Depth < 0 || r.Depth > UsageDepthMax:
		return fmt.Errorf("the depth is %d, want 0 to %d: %w", r.Depth, UsageDepthMax, ErrInvalid)
	case r.Limit < 0 || r.Limit > UsageEntriesMax:
		return fmt.Errorf("the limit is %d, want 0 to %d: %w", r.Limit, UsageEntriesMax, ErrInvalid)
	case r.User != nil && len(r.User.Groups) > usageGroupsMax:
		return fmt.Errorf("the user has more than %d groups: %w", usageGroupsMax, ErrInvalid)
	}
	switch r.Order {
	case "", OrderSize, OrderApparent, OrderFiles, OrderSnapshots, OrderTrash:
		return nil
	}
	return fmt.Errorf("cannot sort by %q; use size, apparent, files, snapshots or trash: %w", r.Order, ErrInvalid)
}

// TreeSize is the size of a file, or of a directory with everything below it. A file with several
// names counts once, at the name that is nearest to the top of the request.
type TreeSize struct {
	// Bytes is the space in use, before replication: st_blocks of stat(2), in bytes. Holes do not
	// count, and a clone counts like a copy.
	Bytes         uint64 `json:"bytes"`
	ApparentBytes uint64 `json:"apparent_bytes"` // st_size, which is 4096 for a directory
	Files         uint64 `json:"files"`          // inodes other than directories
	Dirs          uint64 `json:"dirs"`           // a directory counts itself
	// SnapshotBytes is the data that was overwritten or deleted here, and that snapshots keep.
	SnapshotBytes uint64 `json:"snapshot_bytes"`
	TrashBytes    uint64 `json:"trash_bytes"` // of the files that were deleted here, and are in the trash
	// Unreadable counts the directories whose content is left out, because the user may not read them.
	Unreadable uint64 `json:"unreadable"`
}

// Add adds o to s. A few huge sparse files are enough to overflow ApparentBytes, so it saturates.
func (s *TreeSize) Add(o TreeSize) {
	s.Bytes += o.Bytes
	s.ApparentBytes += min(o.ApparentBytes, math.MaxUint64-s.ApparentBytes)
	s.Files += o.Files
	s.Dirs += o.Dirs
	s.SnapshotBytes += o.SnapshotBytes
	s.TrashBytes += o.TrashBytes
	s.Unreadable += o.Unreadable
}

// Of returns the number that an order sorts by.
func (s *TreeSize) Of(order UsageOrder) uint64 {
	switch order {
	case OrderApparent:
		return s.ApparentBytes
	case OrderFiles:
		return s.Files + s.Dirs
	case OrderSnapshots:
		return s.SnapshotBytes
	case OrderTrash:
		return s.TrashBytes
	case OrderSize:
	}
	return s.Bytes
}

// UsageEntry is a file or directory in a DiskUsage. The size of a directory is the sum of its Entries,
// its Rest, and the directory itself: its inode, and what was deleted from it.
type UsageEntry struct {
	Name string `json:"name"` // empty for DiskUsage.Top
	// NameBytes carries a Name that is not UTF-8 through JSON; see KeepNameBytes.
	NameBytes []byte `json:"name_base64,omitempty"`
	IsDir     bool   `json:"is_dir"`
	TreeSize
	Denied  bool         `json:"denied,omitempty"`  // the user may not read this directory
	Entries []UsageEntry `json:"entries,omitempty"` // largest first
	// More is how many entries are not listed although they are within the depth, and Rest is their sum.
	More uint64   `json:"more,omitempty"`
	Rest TreeSize `json:"rest,omitzero"`
}

// KeepNameBytes prepares an entry and those below it for JSON, whose strings can only be UTF-8.
func (e *UsageEntry) KeepNameBytes() {
	if !utf8.ValidString(e.Name) {
		e.NameBytes = []byte(e.Name)
	}
	for i := range e.Entries {
		e.Entries[i].KeepNameBytes()
	}
}

// UseNameBytes restores the exact names in an entry that was decoded from JSON, and in those below it.
func (e *UsageEntry) UseNameBytes() {
	if e.NameBytes != nil {
		e.Name, e.NameBytes = string(e.NameBytes), nil
	}
	for i := range e.Entries {
		e.Entries[i].UseNameBytes()
	}
}

// UserSize is the size of the inodes that one user owns. It has no SnapshotBytes and TrashBytes.
type UserSize struct {
	UID uint32 `json:"uid"`
	TreeSize
}

// DiskUsage is the reply to a DiskUsageRequest.
type DiskUsage struct {
	Top   UsageEntry `json:"top"`
	Users []UserSize `json:"users,omitempty"` // largest first
}
