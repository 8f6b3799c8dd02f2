package tables

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"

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
	if int64(binary.BigEndian.Uint32(rest)) <= int64(len(body)) {
		return nil // not torn: an open database has appended the record since the replay
	}
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	for sum := uint32(0); sum != want; body = body[1:] {
		if len(body) == 0 {
			return nil
		}
		sum = crc32.Update(sum, castagnoli, body[:1])
	}
	return fmt.Errorf("the length of the record at %d in %s is damaged: %w", end, manifest.Name(), fs.ErrCorrupt)
}

// readsMax bounds the reads of readSettled. Badger appends once for each flush or compaction, and
// syncs after that. So a second read nearly always finds the files at rest.
const readsMax = 10

// readSettled calls read, which reads the manifest and the key registry in dir. An open database may
// append to these meanwhile, and Badger's readers can take that for damage. So if read fails while
// one of the files has changed its size, readSettled calls it again.
func readSettled(dir string, read func() error) error {
	for reads := 1; ; reads++ {
		before := listSizes(dir)
		err := read()
		if err == nil || reads == readsMax || listSizes(dir) == before {
			return err
		}
	}
}

// listSizes returns the sizes of the manifest and of the key registry.
func listSizes(dir string) (sizes [2]int64) {
	for i, name := range []string{badger.ManifestFilename, badger.KeyRegistryFileName} {
		if info, err := os.Stat(filepath.Join(dir, name)); err == nil { // otherwise the read fails, too
			sizes[i] = info.Size()
		}
	}
	return sizes
}
