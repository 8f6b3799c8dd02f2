package fs

import (
	"context"
	"time"
)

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
	// Class is the class of disks that the tree's policy wants for new data; "": any.
	Class string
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
