package fs

// Limits of names, files and requests. A name, value or request that exceeds one of them is refused
// with [ErrNameTooLong], [ErrFileTooBig], [ErrTooLarge] or a similar error.
const (
	NameMax      = 255       // bytes in one name
	PathMax      = 4096      // bytes in a symlink's target
	SizeMax      = 1 << 60   // bytes in one file, holes included
	ZoneMax      = 64        // bytes in the name of a zone
	LinkMax      = 1 << 31   // names of one inode
	XattrMax     = 64 << 10  // bytes in the value of one extended attribute
	XattrsMax    = 256 << 10 // bytes of all extended attributes of one inode, names included
	InlineMax    = 4 << 10   // default bound of file data kept in the metadata, bytes
	BlobMax      = 4 << 20   // bytes in one blob
	TxOpsMax     = 4096      // operations in one transaction
	TxBytesMax   = 4 << 20   // bytes of one encoded transaction
	ExtentsMax   = 16 << 10  // extents that one operation may touch; see ErrTooManyExtents
	TxExtentsMax = 256 << 10 // extents that all operations of one transaction may touch together
	JournalMax   = 8         // transactions of a mount's journal that are not committed; while there are as many, changes wait
	ReaddirMax   = 4096      // entries in one reply of Readdir
	LayoutMax    = 4096      // extents in one reply of Layout
	InoRangeMax  = 1 << 16   // inode numbers allocated by one call
	GiveUpMax    = 1024      // blobs in one call of Membership.GiveUpReplicas

	BlobsListedMax = 1024 // blobs in one reply of Auditor.Blobs
	LostBlobsMax   = 1024 // blobs whose files Auditor.CheckMetadata can look for
	LostFilesMax   = 1000 // files in its reply
)

// Bounds of rate limits.
const (
	RateLimitsMax = 256      // in one cluster
	RateBytesMin  = 64 << 10 // a second; with less, a single call would wait for minutes
)
