package snapshot

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage/internal/ondisk"
)

// A dump is the content of a snapshot file. It consists of blocks: length, CRC-32C, payload. The
// first byte of a payload is the kind of the block. The first block is the head, with the format
// version and the position in the log. Blocks with keys and values follow, in rising order of the
// keys. The last block has the number of keys and the SHA-256 of the payloads of all blocks with
// keys.
const (
	dumpVersion  = 1
	dumpBlock    = 256 << 10 // a block is written when it has so many bytes
	dumpBlockMax = 16 << 20  // the longest payload that is accepted, bytes; the largest value has fs.TxBytesMax
	blockHead    = 'h'
	blockPairs   = 'k'
	blockEnd     = 'e'
)

// All keys of the state are in [KeysFrom, KeysTo).
const KeysFrom, KeysTo = "\x00", "\xff"

type dumpHead struct {
	version uint64
	at      ondisk.Position // of the last entry applied to the state
}

func (h *dumpHead) wire(c *wire.Coder) {
	c.Uint64(&h.version)
	c.Uint64(&h.at.Index)
	c.Uint64(&h.at.Term)
}

type dumpEnd struct {
	count uint64
	sum   []byte
}

func (e *dumpEnd) wire(c *wire.Coder) {
	c.Uint64(&e.count)
	c.Blob(&e.sum)
}

// dumper writes a dump.
type dumper struct {
	to    *bufio.Writer
	buf   []byte // the block being filled
	count uint64
	sum   hash.Hash
}

// WriteDump writes all keys and values of r, which is the state at a position. Nodes use
// ReadView.Dump, which also verifies that the state is complete.
func WriteDump(to io.Writer, r state.Reader, at ondisk.Position) error {
	d := &dumper{to: bufio.NewWriterSize(to, dumpBlock), sum: sha256.New(), buf: []byte{blockPairs}}
	head := dumpHead{dumpVersion, at}
	if err := d.block(encodeBlock(blockHead, head.wire)); err != nil {
		return err
	}
	var failed error
	err := r.Scan([]byte(KeysFrom), []byte(KeysTo), func(key, value []byte) bool {
		failed = d.pair(key, value)
		return failed == nil
	})
	if err = errors.Join(err, failed, d.flush()); err != nil {
		return err
	}
	end := dumpEnd{d.count, d.sum.Sum(nil)}
	if err := d.block(encodeBlock(blockEnd, end.wire)); err != nil {
		return err
	}
	return d.to.Flush()
}

func encodeBlock(kind byte, fields func(*wire.Coder)) []byte {
	c := wire.Encoder([]byte{kind})
	fields(c)
	return c.Bytes()
}

func (d *dumper) pair(key, value []byte) error {
	c := wire.Encoder(d.buf)
	c.Blob(&key)
	c.Blob(&value)
	d.buf = c.Bytes()
	d.count++
	if len(d.buf) < dumpBlock {
		return nil
	}
	return d.flush()
}

func (d *dumper) flush() error {
	if len(d.buf) == 1 {
		return nil
	}
	d.sum.Write(d.buf) // a hash never fails
	err := d.block(d.buf)
	d.buf = d.buf[:1]
	return err
}

func (d *dumper) block(payload []byte) error {
	var head [8]byte
	binary.BigEndian.PutUint32(head[:4], uint32(len(payload)))
	binary.BigEndian.PutUint32(head[4:], crc32.Checksum(payload, ondisk.Castagnoli()))
	if _, err := d.to.Write(head[:]); err != nil {
		return err
	}
	_, err := d.to.Write(payload)
	return err
}

// ReadDump reads a dump. It calls begin once with the position, and then set for each key and
// value, which set may keep. Unless ReadDump returns nil, the dump is incomplete or damaged, and
// all keys and values must be dropped.
func ReadDump(from io.Reader, begin func(ondisk.Position), set func(key, value []byte) error) error {
	r := bufio.NewReaderSize(from, dumpBlock)
	kind, c, _, err := readBlock(r)
	if err != nil {
		return err
	}
	var head dumpHead
	head.wire(c)
	switch {
	case kind != blockHead || c.Err() != nil:
		return badDump("the first block is not a head")
	case head.version != dumpVersion:
		return fmt.Errorf("the snapshot has format version %d, but this version of dfs supports only version %d: %w",
			head.version, dumpVersion, command.ErrUnknown)
	}
	begin(head.at)
	sum, count := sha256.New(), uint64(0)
	for {
		kind, c, payload, err := readBlock(r)
		if err != nil {
			return err
		}
		switch kind {
		case blockPairs:
			sum.Write(payload) // a hash never fails
			n, err := readPairs(c, set)
			if err != nil {
				return err
			}
			count += n
		case blockEnd:
			var end dumpEnd
			end.wire(c)
			if c.End() != nil || end.count != count || string(end.sum) != string(sum.Sum(nil)) {
				return badDump("the keys and values do not match the checksum at the end")
			}
			return nil
		default:
			return badDump("a block has an unknown kind")
		}
	}
}

func readPairs(c *wire.Coder, set func(key, value []byte) error) (n uint64, err error) {
	for c.Left() > 0 {
		var key, value []byte
		c.Blob(&key)
		c.Blob(&value)
		if c.Err() != nil {
			return n, badDump("a block cannot be decoded")
		}
		if err := set(key, value); err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

func readBlock(r io.Reader) (kind byte, c *wire.Coder, payload []byte, err error) {
	var head [8]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, nil, badDump("the end is missing")
	}
	n := binary.BigEndian.Uint32(head[:4])
	if n < 1 || n > dumpBlockMax {
		return 0, nil, nil, badDump("a block has an invalid length")
	}
	payload = make([]byte, n)
	if _, err := io.ReadFull(r, payload); err != nil {
		return 0, nil, nil, badDump("the end is missing")
	}
	if crc32.Checksum(payload, ondisk.Castagnoli()) != binary.BigEndian.Uint32(head[4:]) {
		return 0, nil, nil, badDump("a block does not match its checksum")
	}
	return payload[0], wire.Decoder(payload[1:]), payload, nil
}

func badDump(why string) error { return fmt.Errorf("read snapshot: %s: %w", why, fs.ErrCorrupt) }
