package badgerstore

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"dfs/blob"
	"dfs/fs"
)

// record is the index entry of a blob. List needs only these records, not the value log.
type record struct {
	length uint32
	sum    uint32 // root checksum
	stored uint32 // length of its chunks on the disk
	// futile says that compression was tried and saves nothing. Then stored is length, also if the
	// chunks are encrypted and so a little longer.
	futile bool
	staged bool
	tx     blob.Tx // zero if the blob is live
}

// compressed reports whether the blob takes less space than its content.
func (r *record) compressed() bool { return r.stored < r.length }

// A record of version 1 has no field for stored, because that equals length. A record of version 2 in
// which both are equal says that compression is futile. (So do records of plain blobs that were made
// live after the store was first opened with keys. There are few, and they just stay uncompressed.)
const (
	recordLen1 = 1 + 1 + 4 + 4 + 8 + 8 + 8 + 4
	recordLen2 = recordLen1 + 4

	stagedFlag = 1
	maskedFlag = 2 // sum is stored XOR codec.maskOf; only in version 2
)

func (c *codec) encodeRecord(id fs.BlobID, r record) []byte {
	b := make([]byte, 0, recordLen2)
	version, flags := byte(1), byte(0)
	if r.staged {
		flags = stagedFlag
	}
	if r.stored != r.length || r.futile || c.keys != nil {
		version = 2
	}
	if c.keys != nil {
		flags |= maskedFlag
		r.sum ^= c.maskOf(id)
	}
	b = append(b, version, flags)
	b = binary.LittleEndian.AppendUint32(b, r.length)
	b = binary.LittleEndian.AppendUint32(b, r.sum)
	b = binary.LittleEndian.AppendUint64(b, uint64(r.tx.ID.Session))
	b = binary.LittleEndian.AppendUint64(b, r.tx.ID.Seq)
	b = binary.LittleEndian.AppendUint64(b, uint64(r.tx.Epoch))
	if version == 2 {
		b = binary.LittleEndian.AppendUint32(b, r.stored)
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli()))
}

func (c *codec) decodeRecord(id fs.BlobID, b []byte) (record, error) {
	known := len(b) == recordLen1 && b[0] == 1 && b[1]&^stagedFlag == 0 ||
		len(b) == recordLen2 && b[0] == 2 && b[1]&^(stagedFlag|maskedFlag) == 0
	if !known {
		return record{}, fmt.Errorf("the index record (%d bytes) has an unknown format: %w", len(b), fs.ErrCorrupt)
	}
	body, sum := b[:len(b)-4], binary.LittleEndian.Uint32(b[len(b)-4:])
	if crc32.Checksum(body, castagnoli()) != sum {
		return record{}, fmt.Errorf("the index record does not match its checksum: %w", fs.ErrCorrupt)
	}
	u32 := func(at int) uint32 { return binary.LittleEndian.Uint32(b[at:]) }
	u64 := func(at int) uint64 { return binary.LittleEndian.Uint64(b[at:]) }
	r := record{
		length: u32(2),
		sum:    u32(6),
		stored: u32(2),
		staged: b[1]&stagedFlag != 0,
		tx:     blob.Tx{ID: fs.TxID{Session: fs.SessionID(u64(10)), Seq: u64(18)}, Epoch: fs.Epoch(u64(26))},
	}
	if b[0] == 2 {
		r.stored = u32(34)
		r.futile = r.stored == r.length
	}
	if b[1]&maskedFlag != 0 {
		if c.keys == nil {
			return record{}, fmt.Errorf("the index record is encrypted, and this node has no keys: %w", fs.ErrCorrupt)
		}
		r.sum ^= c.maskOf(id)
	}
	return r, nil
}

func (r *record) entry(id fs.BlobID) blob.Entry {
	return blob.Entry{ID: id, Length: r.length, Sum: r.sum, Staged: r.staged, Tx: r.tx}
}

// castagnoli returns the CRC32C table. The standard library builds it once and shares it.
func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }

// Prefixes of keys. The index record decides whether the store has a blob; a value without an index
// record is garbage.
const (
	indexPrefix = 'i' // i<id> → record; always in the LSM tree
	valuePrefix = 'b' // b<id> → header and bytes; in the value log unless it is tiny
	// These keys sort before and after all others. The store writes and drops them to make Badger
	// flush and compact; see flush.
	lowPrefix  = '\x00'
	highPrefix = '~'
)

const keyLen = 1 + 8 + 8
