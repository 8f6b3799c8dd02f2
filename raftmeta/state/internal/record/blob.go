package record

import (
	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// ReplicasMax bounds how many replicas a blob can have or want.
const ReplicasMax = 64

type BlobRecord struct {
	fs.BlobInfo
	Wanted int // wanted number of replicas
	// Mapped by extents; bytes that are mapped twice count twice. 0: no extent can map the blob
	// again.
	LiveBytes uint64
	// Seq of the transaction that registered the blob; its session is that of the blob's ID
	Seq   uint64
	Index uint64 // Raft index at which that transaction was decided

	UnderReplicated bool // the blob has an under-replicated key

	Stripe fs.BlobID // the stripe that the blob is in, or zero

	// Policy joins those of the files that use the blob; see fs.Policy.Join. Its Placement is never
	// fs.PolicyAny.
	Policy    fs.Policy
	Mapped    uint64 // Raft index at which a file last mapped the blob, after Index, while there were policies
	Misplaced bool   // the blob has a misplaced key
	Old       bool   // it has reached Policy.OldAfter, or has left a full class early
}

// Class returns the class of the disks that should have the blob now; "": any.
func (r *BlobRecord) Class() string { return r.Policy.ClassOf(r.Old) }

func (r *BlobRecord) InStripe() bool { return !r.Stripe.IsZero() }

// CodedBytes returns what the blob adds to Stats.CodedBytes.
func (r *BlobRecord) CodedBytes() uint64 {
	if !r.InStripe() || r.ID.Session == fs.ParitySession {
		return 0
	}
	return uint64(r.Length)
}

// Info returns the BlobInfo with its WantedClass, which is not stored.
func (r *BlobRecord) Info() fs.BlobInfo {
	info := r.BlobInfo
	info.WantedClass = r.Class()
	return info
}

// Needed reports whether the blob must be kept: files use it, or the other blobs of its stripe need
// it. Otherwise it is garbage.
func (r *BlobRecord) Needed() bool { return r.LiveBytes > 0 || r.InStripe() }

func (r *BlobRecord) wire(c *wire.Coder) {
	command.WireBlobInfo(c, &r.BlobInfo)
	wire.Int(c, &r.Wanted)
	c.Uint64(&r.LiveBytes)
	c.Uint64(&r.Seq)
	c.Uint64(&r.Index)
	c.Bool(&r.UnderReplicated)
	// These fields have no tags, so they alone never cause the tagged form, which "dfs backup" of
	// older versions cannot read. frozenTail has them in the frozen forms.
	if c.Tagged() {
		command.WireBlobID(c, &r.Stripe)
		command.WirePolicy(c, &r.Policy)
		c.Uint64(&r.Mapped)
		c.Bool(&r.Misplaced)
	}
	wire.Required(c, 1, &r.Old, (*wire.Coder).Bool)
}

// Garbage holds the Raft index since which a blob has been garbage.
type Garbage struct{ Since uint64 }

func (r *Garbage) wire(c *wire.Coder) { c.Uint64(&r.Since) }

// StripeRecord is a stripe: blobs of which any Data are enough to compute the others.
type StripeRecord struct {
	Data  int         // number of data blobs; the others are parity blobs
	Blobs []fs.BlobID // first the data blobs
	Sums  [][]byte    // the checksums of the chunks of each data blob; see command.MakeStripe
	// Dissolving says that the live blobs are being replicated, so that the stripe can end.
	Dissolving bool
}

// ID returns the id of the stripe, which is that of its first parity blob.
func (r *StripeRecord) ID() fs.BlobID { return r.Blobs[r.Data] }

func (r *StripeRecord) wire(c *wire.Coder) {
	wire.Int(c, &r.Data)
	wire.Slice(c, &r.Blobs, command.WireBlobID)
	wire.Slice(c, &r.Sums, (*wire.Coder).Blob)
	c.Bool(&r.Dissolving)
	if r.Data < 1 || r.Data >= len(r.Blobs) || r.Data != len(r.Sums) {
		c.Fail(wire.ErrMalformed)
	}
}
