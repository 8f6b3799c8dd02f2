package blob

import (
	"context"
	"hash/crc32"
)

type trimKey struct{}

// WithTrim returns a context for a Get whose caller needs no bytes besides those that it asks for.
// A store on another node may then reply with a trimmed Range (see Range.Trim), or with whole
// chunks as usual. Range.Verify accepts both.
func WithTrim(ctx context.Context) context.Context { return context.WithValue(ctx, trimKey{}, true) }

// WantsTrim reports whether ctx is from WithTrim.
func WantsTrim(ctx context.Context) bool { return ctx.Value(trimKey{}) != nil }

// Trim reduces r, which has the whole chunks that cover [off, off+n), to these bytes. It records the
// checksums of the two ends that it removes. With them, Verify can still compute the checksums of
// the whole chunks, and compare these with the metadata. So the reader need not trust the node, as
// it must for a Cut.
func (r *Range) Trim(off, n uint32) {
	head := off - r.Off
	r.HeadSum, r.TailSum = crc32.Checksum(r.Data[:head], castagnoli), crc32.Checksum(r.Data[head+n:], castagnoli)
	if head > 0 {
		copy(r.Data, r.Data[head:head+n]) // the buffer keeps its start, so that it can return to its pool
	}
	r.Off, r.Data = off, r.Data[:n]
}

// chunkSum computes the checksum of a chunk that r has in whole or in part. length is the blob's.
func (r *Range) chunkSum(chunk int, length uint32) (sum uint32) {
	start, end := uint32(chunk)*ChunkSize, min(uint32(chunk+1)*ChunkSize, length)
	from, to := max(start, r.Off), min(end, r.Off+uint32(len(r.Data)))
	if from > start {
		sum = r.HeadSum
	}
	sum = crc32.Update(sum, castagnoli, r.Data[from-r.Off:to-r.Off])
	if to < end {
		sum = joinSums(sum, r.TailSum, end-to)
	}
	return sum
}

var zeros [ChunkSize]byte

// joinSums returns the checksum of two runs of bytes from the checksum of each. The second run has
// n bytes, at most ChunkSize. A CRC is linear, so the first run contributes what it would if zeros
// followed it. The two negations undo those of crc32.Update.
func joinSums(first, second, n uint32) uint32 {
	return ^crc32.Update(^first, castagnoli, zeros[:n]) ^ second
}
