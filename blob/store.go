// Package blob defines the interface of blob stores and the checksums that protect blobs.
//
// A blob is an immutable run of 1 to fs.BlobMax bytes. Its id is never reused. A writer first
// stages a blob under a transaction; the blob becomes live after that transaction has committed. A
// [Store] is a local disk (badgerstore), memory (memstore), another node (blobrpc) or all replicas
// together (replica). All of them pass the test suite in package blobtest.
//
// Caveat: a Store never decides by itself to keep or delete a blob. Only the replicated metadata
// knows that, and its decisions arrive as calls of Commit, Drop and Delete; see DESIGN.md.
package blob

import (
	"context"
	"math"

	"dfs/fs"
)

// Store stores blobs. All methods may be called concurrently, and every call may be repeated.
type Store interface {
	// Stage stores b under the transaction tx: it is the "prepare" step of a two-phase commit. It
	// returns the nodes that have synced the bytes to disk. Each of them has thereby voted yes, and
	// can commit the blob even after a power cut. Stage reads b.Data until it returns, and not
	// after that.
	//
	// Staging the same bytes again succeeds; Tx.Supersedes says to which transaction the blob then
	// belongs. Other bytes under the same id are ErrInvalid.
	// ErrNoSpace: the disk is full or read-only. ErrFenced: the session of tx has ended.
	// ErrUnavailable: too few nodes have voted yes, or a disk that may have space does not work.
	Stage(ctx context.Context, tx Tx, b *Blob) ([]fs.NodeID, error)
	// Commit makes staged blobs live. It ignores ids that are live already or unknown.
	Commit(ctx context.Context, ids []fs.BlobID) error
	// Drop deletes blobs, each only if it is still staged under the named transaction or, if that is
	// zero, only if it is live.
	Drop(ctx context.Context, staged []Staged) error
	// Delete deletes blobs, staged or live. It works on a full disk. It ignores unknown ids.
	Delete(ctx context.Context, ids []fs.BlobID) error
	// Get returns the chunks that cover the bytes [off, off+n) of a blob, staged or live. The range
	// must lie within info.Length. ErrNotExist: the store does not have the blob; see also
	// DiskFailedError. ErrCorrupt: its copy does not match the checksums. If ctx has a FileRef, a node
	// may reply with just the bytes asked for (see Range.Cut), or with ErrAccess if the FileRef is wrong.
	Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*Range, error)
	// List returns the blobs with ids above after, in ascending order: at most limit (1 to
	// ListMax). Fewer than limit mean that the list has ended. After an error the caller must not
	// draw any conclusion from the pages that it has, such as that a blob is missing.
	List(ctx context.Context, after fs.BlobID, limit int) ([]Entry, error)
	// Usage reports disk space and the number of blobs.
	Usage(ctx context.Context) (Usage, error)
}

// Tx is the transaction under which a blob is staged, with the epoch of the session that runs it.
type Tx struct {
	ID    fs.TxID
	Epoch fs.Epoch
}

// Blob is a blob to be staged.
type Blob struct {
	ID   fs.BlobID
	Data []byte
	Sums Sums // of Data
	// Copies asks a store that spans several nodes for more replicas than it makes by default.
	Copies int
	// Class asks for disks of a class; "": any. If they are full or missing, other disks get the blob.
	Class string
}

// New returns a Blob with the checksums of data. The Blob refers to data: the caller must not
// change it any more.
func New(id fs.BlobID, data []byte) *Blob { return &Blob{ID: id, Data: data, Sums: SumsOf(data)} }

// Info describes b as the metadata will record it, with the given replicas.
func (b *Blob) Info(replicas []fs.NodeID) fs.BlobInfo {
	return fs.BlobInfo{ID: b.ID, Length: uint32(len(b.Data)), Sum: b.Sums.Root(), Replicas: replicas, WantedClass: b.Class}
}

// Staged identifies a staged blob and the transaction under which it was staged. For a live blob, Tx
// is zero.
type Staged struct {
	ID fs.BlobID
	Tx fs.TxID
}

// Entry describes one blob of a store; see Store.List.
type Entry struct {
	ID     fs.BlobID
	Length uint32
	Sum    uint32 // root checksum, as recorded when the blob was staged
	Staged bool   // false: the blob is live
	Tx     Tx     // under which the blob is staged; zero if it is live
	// Damaged says that the node has found the copy damaged, and could not replace it. Only the
	// reply of a node has it.
	Damaged bool
}

// Usage is the disk space of a store and the number of its blobs.
type Usage struct {
	TotalBytes uint64 // size of the disk
	FreeBytes  uint64 // space for further blobs, without the reserve that the store keeps free
	UsedBytes  uint64 // size of the store's own files
	Content    uint64 // length of all blobs, before compression; 0: unknown
	Blobs      uint64 // staged and live
	Staged     uint64
	ReadOnly   bool // the store refuses new blobs
	// FreeingBytes is the space of deleted blobs that is not in FreeBytes yet.
	FreeingBytes uint64
}

// JustBelow returns the greatest id that is smaller than id. List(JustBelow(id)) begins with id.
func JustBelow(id fs.BlobID) fs.BlobID {
	if id.Counter == 0 {
		return fs.BlobID{Session: id.Session - 1, Counter: math.MaxUint64}
	}
	return fs.BlobID{Session: id.Session, Counter: id.Counter - 1}
}
