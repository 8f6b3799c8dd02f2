package badgerstore

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"fmt"

	"github.com/klauspost/compress/zstd"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/keyring"
)

// codec converts between blobs and what lies on the disk: it compresses a chunk first, and then
// encrypts it. The zero value stores blobs as they are. Its methods may be called from any goroutine.
type codec struct {
	keys     *keyring.Keys // nil: new blobs are not encrypted, and the store has no encrypted ones
	mask     cipher.Block  // hides checksums in the index; set if keys is set
	compress bool          // new blobs are compressed; old ones may be in any case

	// Each call uses one thread. There are at most as many calls at a time as there are processors,
	// and further ones wait, so the memory is bounded.
	encoder *zstd.Encoder
	decoder *zstd.Decoder
}

func newCodec(cfg *Config) (c *codec, err error) {
	c = &codec{keys: cfg.Keys, compress: cfg.Compress}
	c.encoder, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(blob.ChunkSize),
		zstd.WithEncoderCRC(false))
	if err == nil {
		c.decoder, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(blob.ChunkSize))
	}
	if err == nil && c.keys != nil {
		err = c.openMask()
	}
	if err != nil {
		return nil, fmt.Errorf("blob store: prepare compression and encryption: %w", err)
	}
	return c, nil
}

func (c *codec) openMask() error {
	key, err := c.keys.Derive("checksums of blobs")
	if err == nil {
		c.mask, err = aes.NewCipher(key)
	}
	return err
}

// formatVersion returns the oldest format of the directory that has all that c writes.
func (c *codec) formatVersion() int {
	if c.compress || c.keys != nil {
		return formatVersion
	}
	return 1
}

// fingerprint says with which keys the blobs are encrypted. It is "" without encryption.
func (c *codec) fingerprint() string {
	if c.keys == nil {
		return ""
	}
	return fmt.Sprintf("%08x", c.maskOf(fs.BlobID{})) // no blob has this id
}

// maskOf returns a number that only this node can compute. The root checksum of a blob is stored XOR
// this number, because it would tell whether the blob has a certain content. A blob's id is never used
// for other content, so no number is used for two checksums.
func (c *codec) maskOf(id fs.BlobID) uint32 {
	var b [aes.BlockSize]byte
	binary.LittleEndian.PutUint64(b[:], uint64(id.Session))
	binary.LittleEndian.PutUint64(b[8:], id.Counter)
	c.mask.Encrypt(b[:], b[:])
	return binary.LittleEndian.Uint32(b[:])
}

// seal encrypts a part of a blob's value and appends it to dst. The part is the number of a chunk, or
// headerPart.
func (c *codec) seal(dst, plain []byte, id fs.BlobID, part int) []byte {
	return c.keys.Seal(dst, plain, sealContext(id, part))
}

func (c *codec) unseal(dst, sealed []byte, id fs.BlobID, part int) ([]byte, error) {
	if c.keys == nil {
		return nil, fmt.Errorf("it is encrypted, and this node has no keys: %w", fs.ErrCorrupt)
	}
	return c.keys.Open(dst, sealed, sealContext(id, part))
}

const headerPart = -1

func sealContext(id fs.BlobID, part int) []byte {
	return binary.LittleEndian.AppendUint32(keyOf(valuePrefix, id), uint32(part))
}

// packer compresses the chunks of one blob, in order. Data that is compressed already, such as a video,
// does not become smaller, and trying costs time. So after a chunk that does not compress, the packer
// skips one chunk, after the next such chunk two, then four, and so on. Of the 64 chunks of the largest
// blob it tries six.
type packer struct {
	zstd *zstd.Encoder
	buf  []byte
	wait int // chunks to skip before the next attempt
	skip int // the last value that wait was set to; 0 if the last attempt was successful
}

// pack returns the compressed chunk, which is valid until the next call, or the chunk itself if
// compression would save less than an eighth.
func (p *packer) pack(chunk []byte) []byte {
	if p.wait > 0 {
		p.wait--
		return chunk
	}
	p.buf = p.zstd.EncodeAll(chunk, p.buf[:0])
	if len(p.buf) < len(chunk)-len(chunk)/8 {
		p.skip = 0
		return p.buf
	}
	p.skip = max(1, 2*p.skip)
	p.wait = p.skip
	return chunk
}

// unpack appends the content of a stored chunk to dst. size is the length of the content. A damaged
// chunk gives an error or wrong bytes, so the caller must compare the checksum.
func (c *codec) unpack(dst, stored []byte, size int) ([]byte, error) {
	if len(stored) == size {
		return append(dst, stored...), nil
	}
	// The decoder limits the length of what it appends to, too. So it gets the free part of dst only.
	// It normally writes there, and append copies the bytes to where they are.
	content, err := c.decoder.DecodeAll(stored, dst[len(dst):])
	if err != nil {
		return nil, fmt.Errorf("decompress: %w: %w", err, fs.ErrCorrupt)
	}
	return append(dst, content...), nil
}
