package blob

import (
	"context"
	"fmt"
	"slices"

	"dfs/fs"
)

// FileRef states which file the bytes of a Get belong to. One blob holds the bytes of many files, so
// a session that may read only some files has to say which file it reads. The node checks this
// against the metadata and returns just these bytes (see Range.Cut).
type FileRef struct {
	Session fs.SessionID // the session that reads
	Epoch   fs.Epoch
	Ino     fs.Ino
	Off     uint64 // offset in the file of the first byte that Get asks for
	Index   uint64 // Raft index of the metadata from which the reader knows this; see fs.Layout
}

type fileRefKey struct{}

// WithFileRef returns a context for a Get that reads from file c. The caller checks the reply with
// VerifyFor.
func WithFileRef(ctx context.Context, c FileRef) context.Context {
	return context.WithValue(ctx, fileRefKey{}, c)
}

// FileRefOf returns the FileRef in ctx; ok is false if there is none.
func FileRefOf(ctx context.Context) (c FileRef, ok bool) {
	c, ok = ctx.Value(fileRefKey{}).(FileRef)
	return c, ok
}

// Cut returns the bytes [off, off+n) of r with new checksums, computed from these bytes alone. The
// result tells nothing about neighbouring bytes, which may belong to files that the reader must not
// see. The caller must have verified r.
func (r *Range) Cut(off, n uint32) *Range {
	data := slices.Clone(r.Data[off-r.Off : off-r.Off+n])
	return &Range{Off: off, Data: data, Sums: SumsOf(data)}
}

// VerifyCut checks a Range made by Cut and returns its bytes. It detects damage since the cut was
// made. It cannot detect damage from before: the node that made the cut has checked the blob.
func (r *Range) VerifyCut(id fs.BlobID, off, n uint32) ([]byte, error) {
	if r.Off != off || uint32(len(r.Data)) != n {
		return nil, fmt.Errorf("blob %s: got %d bytes at offset %d, want %d at %d: %w",
			id, len(r.Data), r.Off, n, off, fs.ErrCorrupt)
	}
	if !r.verified && !slices.Equal(SumsOf(r.Data), r.Sums) {
		return nil, fmt.Errorf("blob %s: %d bytes at offset %d do not match their checksums: %w",
			id, n, off, fs.ErrCorrupt)
	}
	r.verified = true
	return r.Data, nil
}

// VerifyFor checks the reply to a Get that was called with ctx: by VerifyCut if ctx has a
// FileRef, and by Verify if not.
func (r *Range) VerifyFor(ctx context.Context, info *fs.BlobInfo, off, n uint32) ([]byte, error) {
	if _, ok := FileRefOf(ctx); ok {
		return r.VerifyCut(info.ID, off, n)
	}
	return r.Verify(info, off, n)
}
