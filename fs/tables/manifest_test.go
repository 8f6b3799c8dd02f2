package tables

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"google.golang.org/protobuf/proto"

	"dfs/fs"
	"dfs/test/must"
)

func TestManifest_AFlippedBitIsDamageAndATornEndIsNot(t *testing.T) {
	dir := t.TempDir()
	db := must.Get(badger.Open(badger.DefaultOptions(dir).WithLogger(nil).WithMemTableSize(8 << 20).WithValueLogFileSize(1 << 20)))
	must.Do(db.Update(func(txn *badger.Txn) error { return txn.Set([]byte("key"), nil) }))
	must.Do(db.Close())
	path := filepath.Join(dir, badger.ManifestFilename)
	sound := must.Get(os.ReadFile(path))
	read := func(content []byte) error {
		must.Do(os.WriteFile(path, content, 0o600))
		_, err := dataKeys(dir, nil)
		return err
	}
	for bit := range 8 * len(sound) {
		flipped := slices.Clone(sound)
		flipped[bit/8] ^= 1 << (bit % 8)
		if err := read(flipped); !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("bit %d of byte %d: %v", bit%8, bit/8, err)
		}
	}
	const magicBytes = 8
	for length := magicBytes; length <= len(sound); length++ {
		if err := read(sound[:length]); err != nil {
			t.Errorf("the first %d bytes: %v", length, err)
		}
	}
}

func TestManifest_ARecordThatIsAppendedAfterTheReplayIsNoDamage(t *testing.T) {
	path := newManifest(t)
	end := must.Get(os.Stat(path)).Size()
	appendTo(path, creation(1, 1))
	f := must.Get(os.Open(path))
	defer f.Close()
	must.Succeed(t, checkManifestEnd(f, end))
}

func TestDataKeys_FindsNoDamageWhileTheManifestGrows(t *testing.T) {
	path := newManifest(t)
	empty := must.Get(os.Stat(path)).Size()
	record := creation(1, 20) // longer than the file was, which Badger's replay takes for damage
	for range 3000 {
		must.Do(os.Truncate(path, empty))
		var writer sync.WaitGroup
		writer.Go(func() { appendTo(path, record) })
		var keys map[uint64]*pb.DataKey
		var err error
		for len(keys) == 0 && err == nil {
			keys, err = dataKeys(filepath.Dir(path), nil)
			runtime.Gosched() // for the writer, if there is only one processor
		}
		writer.Wait()
		must.Succeed(t, err)
	}
}

func TestReadSettled_RepeatsOnlyAFailureDuringAChange(t *testing.T) {
	for _, c := range []struct {
		name, file         string
		changes, wantReads int
	}{
		{"no change", badger.ManifestFilename, 0, 1},
		{"a new table", badger.ManifestFilename, 1, 2},
		{"a new key", badger.KeyRegistryFileName, 1, 2},
		{"changes without end", badger.ManifestFilename, math.MaxInt, readsMax},
	} {
		dir, reads := filepath.Dir(newManifest(t)), 0
		err := readSettled(dir, func() error {
			reads++
			if reads <= c.changes {
				appendTo(filepath.Join(dir, c.file), []byte{0})
			}
			return fs.ErrCorrupt
		})
		if reads != c.wantReads || !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("%s: %d reads, want %d; %v", c.name, reads, c.wantReads, err)
		}
	}
}

// newManifest creates an empty Badger database, closes it, and returns the path of its MANIFEST file.
func newManifest(t *testing.T) string {
	dir := t.TempDir()
	db := must.Get(badger.Open(badger.DefaultOptions(dir).WithLogger(nil).WithMemTableSize(8 << 20).WithValueLogFileSize(1 << 20)))
	must.Do(db.Close())
	return filepath.Join(dir, badger.ManifestFilename)
}

// creation returns a record of the manifest that adds the tables from first to last.
func creation(first, last uint64) []byte {
	var set pb.ManifestChangeSet
	for id := first; id <= last; id++ {
		set.Changes = append(set.Changes, &pb.ManifestChange{Id: id, Op: pb.ManifestChange_CREATE})
	}
	body := must.Get(proto.Marshal(&set))
	record := binary.BigEndian.AppendUint32(nil, uint32(len(body)))
	record = binary.BigEndian.AppendUint32(record, crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
	return append(record, body...)
}

func appendTo(path string, data []byte) {
	f := must.Get(os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0))
	must.Get(f.Write(data))
	must.Do(f.Close())
}
