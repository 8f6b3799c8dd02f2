package fs

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Ino is an inode number. The state machine allocates inode numbers to sessions in ranges and never
// reuses one.
type Ino uint64

// RootIno is the inode number of the root directory.
const RootIno Ino = 1

// InoMax is the highest number of an inode in the present.
const InoMax Ino = 1<<snapshotShift - 1

// SnapshotID is the number of a snapshot of the cluster. Later snapshots have higher numbers, and no
// number is used again. 0 means the present.
type SnapshotID uint32

// Slot returns the part of the number that fits into inode numbers. No two snapshots have the same slot
// at a time. That of a removed snapshot is used again, but not within the next 2¹⁸ numbers.
func (s SnapshotID) Slot() SnapshotID { return s & SnapshotList }

const (
	// SnapshotIDMax is the highest Slot that a snapshot can have.
	SnapshotIDMax SnapshotID = 1<<19 - 2
	// SnapshotList stands for all snapshots: the number of a directory in it is a directory that has one
	// entry for each snapshot, with the name of the snapshot. That is the directory as it was then.
	SnapshotList = SnapshotIDMax + 1
)

// Numbers of inodes in snapshots have pastBit. The bits from snapshotShift on are the slot, the
// lower ones the number that the inode has in the present.
const (
	pastBit       Ino = 1 << 61
	snapshotShift     = 42
)

// In returns the number by which an inode can be read as it was in a snapshot.
func (i Ino) In(s SnapshotID) Ino {
	if s == 0 {
		return i
	}
	return pastBit | Ino(s.Slot())<<snapshotShift | i
}

// Snapshot returns the Slot of the snapshot that an inode number refers to, 0 for the present, and the
// number that the inode has in the present.
func (i Ino) Snapshot() (SnapshotID, Ino) {
	if i&pastBit == 0 {
		return 0, i
	}
	return SnapshotID(i >> snapshotShift).Slot(), i & InoMax
}

// NodeID is the name of a node. It is chosen when the node's data directory is created, and stored
// there.
type NodeID string

// SessionID identifies a session. Session ids are never reused.
type SessionID uint64

// ParitySession is the session in the ids of parity blobs, which no mount writes. It is greater
// than the id of any mount's session.
const ParitySession SessionID = math.MaxUint64 - 2

// StripeMax is the largest number of blobs in a stripe of erasure-coded blobs.
const StripeMax = 32

// Epoch is a session's fencing token: the Raft index of the command that opened the session. After
// the session has ended, the state machine refuses transactions with its epoch, and storage nodes
// refuse blobs with it.
type Epoch uint64

// TxID identifies a flush transaction.
type TxID struct {
	Session SessionID // the session that coordinates the transaction
	Seq     uint64    // the session's own sequence number, from 1 up
}

func (t TxID) String() string {
	return strconv.FormatUint(uint64(t.Session), 10) + "." + strconv.FormatUint(t.Seq, 10)
}

// ParseTxID is the inverse of [TxID.String]. It returns [ErrInvalid] for any other text.
func ParseTxID(s string) (TxID, error) {
	a, b, err := parsePair(s)
	if err != nil {
		return TxID{}, fmt.Errorf("transaction id %q is not SESSION.SEQ: %w", s, ErrInvalid)
	}
	return TxID{SessionID(a), b}, nil
}

// BlobID identifies a blob. Blob ids are never reused. The zero value means "no blob".
type BlobID struct {
	Session SessionID // the session that wrote the blob
	Counter uint64    // the session's own counter, from 1 up
}

func (b BlobID) String() string { return fmt.Sprintf("%d-%d", b.Session, b.Counter) }

// IsZero reports whether b is the zero value.
func (b BlobID) IsZero() bool { return b == BlobID{} }

// Less orders blob ids by session, then by counter. Their database keys have the same order.
func (b BlobID) Less(o BlobID) bool {
	if b.Session != o.Session {
		return b.Session < o.Session
	}
	return b.Counter < o.Counter
}

// Compare returns -1, 0 or 1 for the order of Less.
func (b BlobID) Compare(o BlobID) int {
	return cmp.Or(cmp.Compare(b.Session, o.Session), cmp.Compare(b.Counter, o.Counter))
}

// Cookie is the position of an entry in its directory, as in getdents(2). Readdir returns entries
// by rising cookie. 0 is the position before the first entry.
//
// A new entry gets a cookie that the directory has never used. An entry keeps its cookie when it is
// renamed within the directory, and a name keeps its cookie when a rename makes it refer to another
// inode. So a listing that takes several calls returns every entry that exists throughout.
type Cookie uint64

// FirstCookie is the smallest cookie of an entry. Smaller ones are reserved for "." and "..".
const FirstCookie Cookie = 3

func parsePair(s string) (uint64, uint64, error) {
	l, r, ok := strings.Cut(s, ".")
	if !ok {
		return 0, 0, ErrInvalid
	}
	a, err := strconv.ParseUint(l, 10, 64)
	if err != nil {
		return 0, 0, err
	}
	b, err := strconv.ParseUint(r, 10, 64)
	return a, b, err
}
