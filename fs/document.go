package fs

import "context"

// DocumentBytesMax bounds Document.Content.
const DocumentBytesMax = 512 << 10

// DocumentName names one of the few documents.
type DocumentName string

// The documents. Their content is JSON.
const (
	DocumentReceivers DocumentName = "receivers" // where alerts go, with passwords
	DocumentMessages  DocumentName = "messages"  // which alerts each receiver has got
	DocumentSpace     DocumentName = "space"     // daily figures
)

// Document is a small record that the cluster replicates, and only its programs interpret. Backups do not
// have it.
type Document struct {
	Name    DocumentName
	Version uint64 // counts the changes; 0: it does not exist
	Content Secret
}

// Documents is for admins, and needs feature level 18.
type Documents interface {
	Document(ctx context.Context, name DocumentName) (Document, error)
	// PutDocument replaces the document that has d.Version. It may be repeated. ErrStale: somebody else has
	// changed it.
	PutDocument(ctx context.Context, d Document) error
}
