package tables

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sort"
	"sync"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/y"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
)

// blocks verifies single blocks of a table that is not compressed. Badger's package table can only
// verify all of them. A table file consists of:
//
//	blocks    each: entries, checksum, length of the checksum
//	index     the first key, the position and the length of each block, and a Bloom filter of the keys
//	footer    length of the index, its checksum, length of the checksum
//
// If the table is encrypted, so are the index and each block, and their initialization vector
// follows them. The methods may panic if the file is damaged; see catchPanics.
type blocks struct {
	file   []byte         // mapped
	key    *pb.DataKey    // nil: the table is not encrypted
	cipher cipher.Block   // with key, or nil
	index  *fb.TableIndex // in file, unless that is encrypted
	count  int            // of blocks
	filter filter
}

// openBlocks maps a table, and verifies its index. first is the key of the table's first entry, with the
// timestamp. encryption is the database's master key, and empty if it is not encrypted.
func openBlocks(path string, first, encryption []byte) (b *blocks, err error) {
	b = &blocks{}
	read := b.readIndex
	if len(encryption) > 0 {
		keys, err := readDataKeys(filepath.Dir(path), encryption)
		if err != nil {
			return nil, fmt.Errorf("read the keys of the tables: %w", err)
		}
		read = func() error { return b.readEncryptedIndex(keys, first) }
	}
	if b.file, err = mapFile(path); err != nil {
		return nil, unreadable(path, err)
	}
	if err := catchPanics(path, read); err != nil {
		return nil, errors.Join(err, b.close())
	}
	return b, nil
}

func mapFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // it was only read
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	mapped, err := unix.Mmap(int(f.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return nil, err
	}
	_ = unix.Madvise(mapped, unix.MADV_RANDOM) // it is only advice; see prefetch.go
	return mapped, nil
}

func (b *blocks) close() error { return unix.Munmap(b.file) }

// storedIndex verifies the checksum of the table's index, and returns the index without decrypting it.
func (b *blocks) storedIndex() ([]byte, error) {
	rest, sum := cutLast(b.file)
	data, index := cutLast(rest)
	b.readAhead(len(data), len(b.file))
	return index, verifySum(index, sum)
}

func (b *blocks) readIndex() error {
	index, err := b.storedIndex()
	if err == nil {
		b.useIndex(index)
	}
	return err
}

func (b *blocks) readEncryptedIndex(keys []*pb.DataKey, first []byte) error {
	index, err := b.storedIndex()
	if err != nil {
		return err
	}
	if b.key, index, err = decryptIndex(keys, index, first); err != nil {
		return err
	}
	b.useIndex(index)
	b.cipher, err = aes.NewCipher(b.key.GetData())
	return err
}

func (b *blocks) useIndex(plain []byte) {
	b.index = fb.GetRootAsTableIndex(plain, 0)
	b.count, b.filter = b.index.OffsetsLength(), newFilter(b.index.BloomFilterBytes())
}

// cutLast splits data that ends with a field and the length of that field.
func cutLast(data []byte) (rest, field []byte) {
	end := len(data) - 4
	begin := end - int(binary.BigEndian.Uint32(data[end:]))
	return data[:begin], data[begin:end]
}

func verifySum(data, encoded []byte) error {
	var sum pb.Checksum
	if err := proto.Unmarshal(encoded, &sum); err != nil {
		return err
	}
	return y.VerifyChecksum(data, &sum)
}

// decrypt returns data itself if the table is not encrypted. Otherwise it uses the space of buf.
func (b *blocks) decrypt(buf, data []byte) []byte {
	if b.cipher == nil {
		return data
	}
	n := len(data) - aes.BlockSize
	buf = append(buf[:0], data[:n]...)
	cipher.NewCTR(b.cipher, data[n:]).XORKeyStream(buf, buf)
	return buf
}

// plainBlock has the space for one decrypted block of the usual size.
type plainBlock [8 << 10]byte

var plainBlocks = sync.Pool{New: func() any { return new(plainBlock) }}

// find returns the number of the block in which a key would be.
func (b *blocks) find(key []byte) int {
	var block fb.BlockOffset
	return max(sort.Search(b.count, func(i int) bool {
		b.index.Offsets(&block, i)
		return y.CompareKeys(block.KeyBytes(), key) > 0
	})-1, 0)
}

// longBlocks is after how many blocks verify reads ahead. Those of a long scan may have left the
// page cache.
const longBlocks = 16

// verify verifies the block in which the key from would be, and the following ones that begin at or
// before the key to, but no more than limit. The keys have timestamps.
//
// A damaged index may lead Badger to the wrong block. So verify compares what the index says about
// these blocks, and about the next one, with the blocks themselves.
func (b *blocks) verify(from, to []byte, limit int) error {
	var block fb.BlockOffset
	buf := plainBlocks.Get().(*plainBlock)
	defer plainBlocks.Put(buf)
	first, ahead := b.find(from), 0
	for i, next := first, uint32(0); i < b.count && i-first < limit; i++ {
		b.index.Offsets(&block, i)
		beyond := y.CompareKeys(block.KeyBytes(), to) > 0
		if at := int(block.Offset()); i-first >= longBlocks && at >= ahead {
			b.readAhead(at, at+2*aheadBytes)
			ahead = at + aheadBytes
		}
		data := b.file[block.Offset():][:block.Len()]
		if (i == 0 || i > first) && block.Offset() != next || b.cipher == nil && !bytes.Equal(firstKey(data), block.KeyBytes()) {
			return errIndex
		}
		if beyond {
			break
		}
		if err := verifySum(cutLast(b.decrypt(buf[:], data))); err != nil {
			return err
		}
		next = block.Offset() + block.Len()
	}
	return nil
}

// firstKey returns the key of the first entry in a block. An entry begins with the length of the
// prefix that it shares with that key, and the length of the rest.
func firstKey(block []byte) []byte { return block[4:][:binary.NativeEndian.Uint16(block[2:])] }
