package fs

import (
	"context"
	"fmt"
	"strings"
)

// Usage is what counts towards a quota.
type Usage struct {
	Bytes  uint64 // mapped by extents (see Attr.Used): holes do not count, clones do
	Inodes uint64 // of any type, including orphans
}

// Limits are the hard limits of a quota; 0 means unlimited. An operation that would exceed one
// fails with ErrQuota.
type Limits struct {
	Bytes  uint64
	Inodes uint64
}

// Exceeds reports whether a change from one usage to another must be refused. A usage that is
// already above a limit may still shrink, or stay the same.
func (l Limits) Exceeds(from, to Usage) bool {
	return l.Bytes > 0 && to.Bytes > from.Bytes && to.Bytes > l.Bytes ||
		l.Inodes > 0 && to.Inodes > from.Inodes && to.Inodes > l.Inodes
}

// XattrUploadParts marks a directory that collects the parts of an upload. A file that gets its first
// name there still counts for the quotas of the directory that it was made for, until it leaves.
const XattrUploadParts = "user.dfs.upload"

// LimitChange sets one or both limits of a quota.
type LimitChange struct {
	SetBytes, SetInodes bool // which fields of Limits to apply; the other limit stays as it is
	Limits              Limits
}

// Apply changes l.
func (c LimitChange) Apply(l *Limits) {
	if c.SetBytes {
		l.Bytes = c.Limits.Bytes
	}
	if c.SetInodes {
		l.Inodes = c.Limits.Inodes
	}
}

// QuotaOf names the subject of a quota: a user, a group, or a directory with everything below it (a
// tree).
type QuotaOf struct {
	User bool
	UID  uint32 // if User
	Path string // otherwise: the directory, as in Mount.Subtree; empty for the root

	Group bool   // never together with User
	GID   uint32 // if Group
}

// IsTree reports whether the subject is a directory.
func (of QuotaOf) IsTree() bool { return !of.User && !of.Group }

// String returns "user 7", "group 7", or the path.
func (of QuotaOf) String() string {
	switch {
	case of.User:
		return fmt.Sprintf("user %d", of.UID)
	case of.Group:
		return fmt.Sprintf("group %d", of.GID)
	}
	return "/" + strings.TrimPrefix(of.Path, "/")
}

// QuotaID identifies a quota. Quotas are ordered: first those of trees by inode number, then those
// of users by uid, then those of groups by gid. The zero QuotaID comes before all of them.
type QuotaID struct {
	User   bool
	Number uint64 // the directory's inode number, the uid, or the gid
	Group  bool   `json:",omitempty"`
}

// IsTree reports whether the quota is that of a directory.
func (id QuotaID) IsTree() bool { return !id.User && !id.Group }

// Of returns the subject of the quota. path is that of the directory, if it is a tree.
func (id QuotaID) Of(path string) QuotaOf {
	switch {
	case id.User:
		return QuotaOf{User: true, UID: uint32(id.Number)}
	case id.Group:
		return QuotaOf{Group: true, GID: uint32(id.Number)}
	}
	return QuotaOf{Path: path}
}

// The values of Quota.State. A new quota for a tree that is not empty starts with a quota scan,
// which counts the present files in the background.
const (
	QuotaCounted  = "counted"  // Used is exact
	QuotaCounting = "counting" // the quota scan is running: Used is still too low
	QuotaWaiting  = "waiting"  // the quota scan starts when that of another tree has finished
	QuotaLeaving  = "leaving"  // removed: a scan moves its usage to the quota of the tree around it
)

// QuotasMax is the maximum number of quotas in one reply.
const QuotasMax = 256

// Quota describes a quota and its usage.
type Quota struct {
	ID     QuotaID
	Path   string // of a tree, from the root; empty if the directory has no name any more
	Limits Limits
	Used   Usage
	State  string // QuotaCounted, …

	Policy Policy // of a tree
	// PolicyPending says that the policy has not reached all older files yet.
	PolicyPending bool
}

// Quotas manages the quotas of a cluster, and the storage policies of directories. A directory with a
// policy is a tree, as one with a quota. Its methods run on the leader.
type Quotas interface {
	// SetQuota creates a quota or changes its limits. ErrNotExist, ErrNotDir: the path is not a
	// directory. ErrBusy: an earlier quota of this tree is still being removed. ErrNotSupported: a
	// node runs a version that has no quotas for groups.
	SetQuota(ctx context.Context, of QuotaOf, change LimitChange) error
	// RemoveQuota removes a quota. ErrNotExist: there is none.
	RemoveQuota(ctx context.Context, of QuotaOf) error
	// SetPolicy sets the settings that p has for a directory. It returns the same errors as SetQuota,
	// and ErrNotSupported while a node runs a version that has no policies.
	SetPolicy(ctx context.Context, path string, p Policy) error
	// RemovePolicy removes the policy of a directory. ErrNotExist: there is none.
	RemovePolicy(ctx context.Context, path string) error
	// Quotas lists at most limit quotas (1 … QuotasMax) that come after the given one. Trees that have
	// only a policy, and the usage of users and groups without a limit, are listed only if all is
	// true. The cluster counts the usage of groups from the first quota of a group on.
	Quotas(ctx context.Context, after QuotaID, limit int, all bool) ([]Quota, error)
}
