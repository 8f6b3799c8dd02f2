package fs

import (
	"context"
	"fmt"
	"strings"
	"time"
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

// Addition is what a session is about to add to the cluster, and who pays for it.
type Addition struct {
	// Ino is the file that is written, or the directory in which something is created.
	Ino Ino
	// UID owns what is added; nil: the owner of Ino does.
	UID *uint32
	// GID is the group of what is added; nil: that of Ino.
	GID *uint32
	Usage
	// Announced is the length of an upload that has not begun, in bytes. If it is set, Usage must be
	// zero: nothing is reserved, and the request fails with ErrQuota or ErrNoSpace if the upload
	// cannot fit. Leaders of older versions ignore it.
	Announced uint64
}

// Reservation is the reply to a request for a reservation: how much data a mount may accept into
// memory before it flushes, and how many inodes it may create before it commits its journal,
// without the risk that a quota or the disks are full by then.
type Reservation struct {
	// Bytes is the size of the reservation; 0 if nothing could be reserved. Data that the mount
	// accepts within the reservation's time will find space when it is flushed.
	Bytes uint64
	// Inodes is the same for new inodes. It is 0 if no inodes were asked for.
	Inodes uint64
	// Tree is the quota tree that pays; 0 if there is none. The reservation is good for all
	// additions of the same UID, GID and Tree.
	Tree Ino
	// Counting says that who pays may change: by a quota scan, or because the file has a name in another
	// tree. Then the reservation is good for this inode only, and the leader must decide what is
	// created, linked or moved here.
	Counting bool
	// Millis is how long the reservation lasts, milliseconds, counted from the moment of the
	// request.
	Millis int64
	// Wait matters if less was reserved than was asked for. True: present reservations, possibly the
	// session's own, take up the space. The mount should flush, return its own reservations (see
	// Return), and ask again later. It does so for Millis at most.
	//
	// False: there is too little space to reserve any. The leader keeps what is left for this
	// session for a while. The mount should flush each write at once, and return the outcome to the
	// program.
	Wait bool
	// Left is how many bytes are left, reservations not subtracted.
	Left uint64
	// Full says that a quota is exhausted: a write that extends the file would fail with ErrQuota.
	Full bool
}

// ReservationUse is how long a mount at most uses a reservation, and what the leader has said about who
// pays. The reservation itself lasts twice as long, so that there is time to flush.
const ReservationUse = 2 * time.Second

// ReservationLate is the age from which on unflushed changes need a reservation that may be over
// soon; see Keepalive.Late. It is a bit less than the time for which a mount uses a reservation.
const ReservationLate = 1500 * time.Millisecond

// Return releases a session's earlier reservations as part of a new request.
type Return struct {
	All  bool  // release all of them; if false, nothing is released
	Held Usage // what the mount has accepted but not flushed or committed; it stays reserved
}

// Space reserves space for data and new inodes that only a mount knows so far. That is why write(2)
// and creat(2) themselves fail with ErrQuota or ErrNoSpace, and not a later flush. The leader keeps
// reservations in its memory: after a change of leaders, a flush of data may still fail for lack of
// space.
type Space interface {
	// Reserve reserves space for what a session is about to add. Mounts need reservations only while
	// Event.Limits says so. ErrFenced: the session has ended. ErrNotExist: there is no such inode.
	// ErrNoSpace: a node's disk has no space for more metadata, so nothing can be written.
	Reserve(ctx context.Context, s Session, add Addition, back Return) (Reservation, error)
}
