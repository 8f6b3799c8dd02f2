package fs

// Explanation is everything that the responding node's state says about the inode at a path.
type Explanation struct {
	Path   string // cleaned; symlinks in it are not followed
	Node   NodeID // the responding node
	Quorum bool   // see Status.Quorum
	Index  uint64 // Raft index of the state that the reply was read from

	Attr    Attr
	Target  string       // target of a symlink
	Extents []Extent     // by rising offset; the Data of inline extents is left out
	Blobs   []BlobOrigin // one for each blob that Extents refer to, in the same order
	More    uint64       // 0, or the offset at which to continue: the reply was cut
	Nodes   []NodeInfo   // the nodes that store these blobs, by id
}

// BlobOrigin describes a blob and the transaction that created it.
type BlobOrigin struct {
	BlobInfo
	Wanted    int    // how many replicas the blob should have
	LiveBytes uint64 // bytes that files and snapshots map; a byte that is mapped twice counts twice
	Tx        TxID   // the transaction that created the blob
	Index     uint64 // Raft index of that transaction's decision
	Stripe    BlobID // the stripe of an erasure-coded blob; zero: it is replicated
	// SnapshotBytes is the part of LiveBytes that only snapshots map. Only Admin.Explain counts it.
	SnapshotBytes uint64 `json:",omitempty"`
	// Class is the class of disks that its policy wants for it now. Old says that it has reached Policy.OldAfter,
	// or has left a full class early.
	Class string `json:",omitempty"`
	Old   bool   `json:",omitempty"`
}

// Needed reports whether the blob must be kept, for files or for other blobs of its stripe.
func (b *BlobOrigin) Needed() bool { return b.LiveBytes > 0 || !b.Stripe.IsZero() }
