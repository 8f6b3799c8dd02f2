package tables

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"

	"dfs/fs"
)

// manifestHead is the size of a record's header in the manifest, in bytes. The header has the
// record's length and its CRC32C, both big-endian.
const manifestHead = 8

// checkManifestEnd examines the bytes that Badger takes for a torn record, from the offset end on.
// Badger would cut them off, and delete the tables that they name. A length has no checksum. So if
// a shorter record matches the stored checksum, that record is whole, and its length is damaged.
func checkManifestEnd(manifest *os.File, end int64) error {
	rest, err := io.ReadAll(io.NewSectionReader(manifest, end, math.MaxInt64-end))
	if err != nil || len(rest) < manifestHead {
		return err
	}
	want, body := binary.BigEndian.Uint32(rest[4:]), rest[manifestHead:]
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	for sum := uint32(0); sum != want; body = body[1:] {
		if len(body) == 0 {
			return nil
		}
		sum = crc32.Update(sum, castagnoli, body[:1])
	}
	return fmt.Errorf("the length of the record at %d in %s is damaged: %w", end, manifest.Name(), fs.ErrCorrupt)
}
