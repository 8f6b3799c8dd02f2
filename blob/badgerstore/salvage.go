package badgerstore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4/y"

	"dfs/fs/durable"
)

// The log of a memtable has the format of a value-log file. These flags are in a record's first byte.
const (
	inTransaction    = 1 << 6
	endOfTransaction = 1 << 7
)

// salvageMemtables runs before Badger opens. Badger replays the log of a memtable only up to the first
// damaged record, and would lose the index records of up to 20,000 blobs. So salvageMemtables writes
// such a log anew without the damage.
//
// A blob may then have only one of its two keys. Get reports it as damaged or missing, and it is healed.
func salvageMemtables(dir string, logger *slog.Logger) error {
	list, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range list {
		if filepath.Ext(e.Name()) != ".mem" {
			continue
		}
		path := filepath.Join(dir, e.Name())
		log, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		runs := intactRuns(log)
		if len(runs) < 2 {
			continue
		}
		logger.Warn("the log of the index is damaged, or a crash has torn its end; keeping its intact records", "file", path)
		if err := durable.WriteFile(path, appendCommitted(make([]byte, vlogHeader), runs), 0o600); err != nil {
			return fmt.Errorf("salvage the log of the index: %w", err)
		}
	}
	return nil
}

// memRecord is an intact record in the log of a memtable.
type memRecord struct {
	bytes   []byte
	version uint64
}

// intactRuns returns the sequences of intact records, between which there is damage. The first may be empty.
func intactRuns(log []byte) (runs [][]memRecord) {
	end := len(bytes.TrimRight(log, "\x00"))
	for at := vlogHeader; at < end; at++ {
		run, n := intactRun(log[at:])
		// Skip short runs: the damaged record may hold a small blob whose bytes look like records.
		if at == vlogHeader || n > valueThreshold || at+n >= end {
			runs = append(runs, run)
			at += n
		}
	}
	return runs
}

// intactRun returns the intact records at the start of log, and their length.
func intactRun(log []byte) (run []memRecord, length int) {
	for {
		rest := log[length:]
		h, ok := parseRecordHead(rest)
		if !ok || h.value > valueThreshold || h.length() > len(rest) {
			return run, length
		}
		sumAt := h.length() - crc32.Size
		if crc32.Checksum(rest[:sumAt], castagnoli()) != binary.BigEndian.Uint32(rest[sumAt:]) {
			return run, length
		}
		run = append(run, memRecord{rest[:h.length()], y.ParseTs(rest[h.head : h.head+h.key])})
		length += h.length()
	}
}

// appendCommitted appends the records of the committed transactions, without their transaction
// flags. A transaction was committed if a later one has begun. A crash may have interrupted the
// last transaction, so it is kept only if all its records are intact.
func appendCommitted(log []byte, runs [][]memRecord) []byte {
	var newest uint64
	isWhole := false
	for i, run := range runs {
		sawStart := i == 0
		for _, r := range run {
			if r.version > newest {
				newest, isWhole = r.version, false
			}
			if r.bytes[0]&endOfTransaction != 0 {
				isWhole = sawStart
			}
			sawStart = sawStart || r.bytes[0]&inTransaction == 0
		}
	}
	for _, r := range slices.Concat(runs...) {
		flags := r.bytes[0]
		if flags&endOfTransaction != 0 || flags&inTransaction != 0 && r.version == newest && !isWhole {
			continue
		}
		start := len(log)
		log = append(log, r.bytes[:len(r.bytes)-crc32.Size]...)
		log[start] &^= inTransaction
		log = binary.BigEndian.AppendUint32(log, crc32.Checksum(log[start:], castagnoli()))
	}
	return log
}
