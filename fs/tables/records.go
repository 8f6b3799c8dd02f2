package tables

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/dgraph-io/badger/v4/y"

	"dfs/fs"
)

// recordHead is the size of a record's header, in bytes. The header has the length and the CRC32C of
// the body, both big-endian.
const recordHead = 8

// recordFile is the content of Badger's manifest or of its key registry.
type recordFile struct {
	header []byte
	bodies [][]byte // of the whole records
}

// readRecords reads a file that has records after a header of headerSize bytes. Badger only appends
// to such a file, or replaces it whole. So a single read gets a consistent state of an open database.
//
// readRecords skips an incomplete last record, which Badger is still writing or a crash has cut short.
// It may mistake a record for incomplete if both its length and its checksum are damaged.
func readRecords(path string, headerSize int) (recordFile, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return recordFile{}, fs.Unreadable(err)
	}
	if len(content) < headerSize {
		return recordFile{}, damagedAt(path, 0)
	}
	file, rest := recordFile{header: content[:headerSize]}, content[headerSize:]
	for len(rest) >= recordHead {
		length, sum := int64(binary.BigEndian.Uint32(rest)), binary.BigEndian.Uint32(rest[4:])
		body := rest[recordHead:]
		whole := length <= int64(len(body))
		if !whole && !beginsWithChecksum(body, sum) {
			break
		}
		if !whole || crc32.Checksum(body[:length], y.CastagnoliCrcTable) != sum {
			return recordFile{}, damagedAt(path, len(content)-len(rest))
		}
		file.bodies, rest = append(file.bodies, body[:length]), body[length:]
	}
	return file, nil
}

func damagedAt(path string, offset int) error {
	return fmt.Errorf("%s is damaged at offset %d: %w", path, offset, fs.ErrCorrupt)
}

// beginsWithChecksum reports whether any beginning of data has the checksum want. A record's length
// has no checksum. So if a record seems torn but this is true, it is whole and its length is damaged.
// Badger would cut it off, and delete the tables that it names.
func beginsWithChecksum(data []byte, want uint32) bool {
	var sum uint32
	for ; sum != want && len(data) > 0; data = data[1:] {
		sum = crc32.Update(sum, y.CastagnoliCrcTable, data[:1])
	}
	return sum == want
}
