package blob

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"dfs/fs"
)

// ChunkSize is the number of bytes that one checksum covers. The last chunk of a blob may be
// shorter.
const ChunkSize = 64 << 10

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Sums are the CRC32C checksums of a blob's chunks, in order. The writer computes them. They are
// sent and stored together with the bytes. A reader compares them with the bytes, and compares
// their Root with the metadata.
type Sums []uint32

// SumsOf computes the checksums of a blob's data.
func SumsOf(data []byte) Sums {
	s := make(Sums, 0, (len(data)+ChunkSize-1)/ChunkSize)
	for chunk := range slices.Chunk(data, ChunkSize) {
		s = append(s, crc32.Checksum(chunk, castagnoli))
	}
	return s
}

// Root returns the checksum of the checksums. The metadata records this one number for each blob.
func (s Sums) Root() uint32 {
	var b [4]byte
	var crc uint32
	for _, v := range s {
		binary.LittleEndian.PutUint32(b[:], v)
		crc = crc32.Update(crc, castagnoli, b[:])
	}
	return crc
}

// Range is the reply to a Get: whole chunks of a blob, and the checksums of all of its chunks. The
// reply to a Get with a FileRef or WithTrim may have fewer bytes: see Cut and Trim.
type Range struct {
	Off  uint32 // offset of Data in the blob: a multiple of ChunkSize, unless it is cut or trimmed
	Data []byte // the caller owns it
	Sums Sums
	// Checksums of the bytes that Trim has removed from the first chunk, and from the last one.
	HeadSum, TailSum uint32
	Backoff          Backoff // see InBackground

	verified bool // Data was compared with Sums
}

// Cover returns the range of whole chunks that contains [off, off+n), for a blob of length bytes.
func Cover(length, off, n uint32) (from, to uint32) {
	from = off / ChunkSize * ChunkSize
	to = min((off+n+ChunkSize-1)/ChunkSize*ChunkSize, length)
	return from, to
}

// Verify compares r with info, which comes from the metadata, and returns the bytes [off, off+n) as
// a slice of r.Data. It returns ErrCorrupt if bytes are missing or a checksum does not match. It
// computes the checksums of r.Data only once, also if it is called again.
func (r *Range) Verify(info *fs.BlobInfo, off, n uint32) ([]byte, error) {
	from, to := Cover(info.Length, off, n)
	trimmed := r.Off == off && uint32(len(r.Data)) == n
	if !trimmed && (r.Off != from || uint32(len(r.Data)) != to-from) {
		return nil, fmt.Errorf("blob %s: got %d bytes at offset %d, want %d at %d: %w",
			info.ID, len(r.Data), r.Off, to-from, from, fs.ErrCorrupt)
	}
	if want := (int(info.Length) + ChunkSize - 1) / ChunkSize; len(r.Sums) != want {
		return nil, fmt.Errorf("blob %s: got %d checksums, want %d: %w", info.ID, len(r.Sums), want, fs.ErrCorrupt)
	}
	if root := r.Sums.Root(); root != info.Sum {
		return nil, fmt.Errorf("blob %s: the root checksum is %08x, want %08x: %w", info.ID, root, info.Sum, fs.ErrCorrupt)
	}
	if !r.verified {
		for chunk := int(from / ChunkSize); chunk < Chunks(to); chunk++ {
			if sum := r.chunkSum(chunk, info.Length); sum != r.Sums[chunk] {
				return nil, fmt.Errorf("blob %s: chunk %d has the checksum %08x, want %08x: %w",
					info.ID, chunk, sum, r.Sums[chunk], fs.ErrCorrupt)
			}
		}
		r.verified = true
	}
	return r.Data[off-r.Off : off-r.Off+n], nil
}
