package badgerstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4/y"

	"dfs/blob/blobtest"
	"dfs/fs"
	"dfs/test/must"
)

// crashedCopy returns a store with the files that a crash of the open store in dir would leave. The
// logs must have less than 1 MiB.
func crashedCopy(t *testing.T, dir string) Config {
	for _, path := range append(files(t, dir, ".mem"), files(t, dir, ".vlog")...) {
		must.Do(os.Truncate(path, mib))
	}
	return testConfig(t, copyOf(t, dir))
}

func TestDamagedMemtableLog_CostsOneBlob(t *testing.T) {
	const blobs, size = 12, 2000
	cfg := testConfig(t, t.TempDir())
	s := openStore(t, cfg)
	for i := range uint64(blobs) {
		must.Get(s.Stage(t.Context(), blobtest.Tx(1, 1), seeded(1, i+1, size)))
	}
	damaged := func(change func(log []byte)) (Config, int) {
		trial := crashedCopy(t, cfg.Dir)
		path := files(t, trial.Dir, ".mem")[0]
		log := must.Get(os.ReadFile(path))
		change(bytes.TrimRight(log, "\x00"))
		must.Do(os.WriteFile(path, log, 0o600))
		opened, missing := readAllBlobs(t, trial, blobs, size)
		if !opened {
			t.FailNow()
		}
		return trial, missing
	}
	for at := vlogHeader + 2; at < 200; at += 33 { // each kind of record
		if _, missing := damaged(func(log []byte) { log[at] ^= 4 }); missing > 1 {
			t.Errorf("a flipped bit at %d has cost %d blobs", at, missing)
		}
	}
	for _, back := range []int{40, 130} { // either key of the last blob
		torn, missing := damaged(func(log []byte) { log[len(log)-back] ^= 4 })
		if listed := must.Get(openStore(t, torn).List(t.Context(), fs.BlobID{}, 100)); missing != 1 || len(listed) != blobs-1 {
			t.Errorf("after a torn transaction, %d blobs are missing and %d listed", missing, len(listed))
		}
	}
}

func TestDamagedLengths_AreHealedAfterOneRestartEach(t *testing.T) {
	const size = 100_000
	cfg := testConfig(t, t.TempDir())
	s := must.Get(Open(t.Context(), cfg))
	blobs := fillBy(t, s, 1, 3, size, 1)
	read := func(i int) {
		info := seeded(1, blobs[i].ID.Counter, size).Info(nil)
		if _, err := s.Get(t.Context(), &info, 0, 1); !errors.Is(err, fs.ErrCorrupt) {
			t.Fatalf("get a damaged blob: %v", err)
		}
	}
	for i := range 2 {
		path := files(t, cfg.Dir, ".vlog")[0]
		keyAt := bytes.Index(must.Get(os.ReadFile(path)), keyOf(valuePrefix, blobs[i].ID))
		f := must.Get(os.OpenFile(path, os.O_WRONLY, 0))
		must.Get(f.WriteAt([]byte{0x7f}, int64(keyAt-2))) // the end of the value's length
		must.Do(f.Close())
		must.Happen(t, time.Minute, "the replayed log is flushed", func() bool { return len(files(t, cfg.Dir, ".mem")) == 1 })
		read(i)
		if err := s.Close(); !errors.Is(err, fs.ErrCorrupt) {
			t.Fatalf("close: %v", err)
		}
		cfg = crashedCopy(t, cfg.Dir)
		s = must.Get(Open(t.Context(), cfg))
	}
	defer closeStore(t, s)
	if left := files(t, cfg.Dir, "SUSPECTS"); len(left) > 0 {
		t.Errorf("the next process would not try the suspects again: %q", left)
	}
	for i := range 2 {
		read(i)
		must.Get(s.Stage(t.Context(), blobtest.Tx(1, 2), seeded(1, blobs[i].ID.Counter, size)))
	}
	checkAll(t, s, blobs, size, func(int) bool { return true })
}

// logRecord returns an intact record of a memtable's log.
func logRecord(key string) []byte {
	b := slices.Concat([]byte{0, 0, byte(len(key) + versionLen), 0, 0}, y.KeyWithTs([]byte(key), 1))
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli()))
}

// A small blob lies in the log, and its bytes may look like a record.
func TestSalvage_ReplacesTheLogAtomicallyAndTakesNoRecordFromInsideTheDamage(t *testing.T) {
	dir, logger := t.TempDir(), slog.New(slog.DiscardHandler)
	path, header, damage := filepath.Join(dir, "00001.mem"), make([]byte, vlogHeader), []byte("damage")
	log := slices.Concat(header, logRecord("first"), damage, logRecord("content"), damage, logRecord("last"))
	must.Succeed(t, os.WriteFile(path, log, 0o600), os.Mkdir(path+".tmp", 0o700))
	if err := salvageMemtables(dir, logger); err == nil || !bytes.Equal(must.Get(os.ReadFile(path)), log) {
		t.Errorf("the log is changed without a temporary file: %v", err)
	}
	must.Succeed(t, os.Remove(path+".tmp"), salvageMemtables(dir, logger))
	if got := must.Get(os.ReadFile(path)); !bytes.Equal(got, slices.Concat(header, logRecord("first"), logRecord("last"))) {
		t.Errorf("got %q", got)
	}
}

func TestSalvage_KeepsTheLastTransactionOnlyIfItIsWhole(t *testing.T) {
	part := func(flags byte, version uint64) memRecord {
		r := memRecord{logRecord("key"), version}
		r.bytes[0] = flags
		return r
	}
	first := []memRecord{part(inTransaction, 1), part(endOfTransaction, 1)}
	change, end := part(inTransaction, 2), part(endOfTransaction, 2)
	for name, c := range map[string]struct {
		runs [][]memRecord
		kept int
	}{
		"whole":           {[][]memRecord{nil, append(slices.Clone(first), change, end)}, 2},
		"without its end": {[][]memRecord{append(slices.Clone(first), change), nil}, 1},
		"with a gap":      {[][]memRecord{first, {change, end}}, 1},
	} {
		if got := appendCommitted(nil, c.runs); !bytes.Equal(got, bytes.Repeat(logRecord("key"), c.kept)) {
			t.Errorf("%s: got %q, want %d records", name, got, c.kept)
		}
	}
}
