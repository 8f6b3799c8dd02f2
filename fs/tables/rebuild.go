package tables

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	iofs "io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"google.golang.org/protobuf/proto"

	"dfs/fs"
	"dfs/fs/durable"
)

// manifestHeader has Badger's magic number, the version of its user, and its own version.
const manifestHeader = "Bdgr\x00\x00\x00\x08"

// Rebuild keeps the records of intact tables that the manifest of a closed database does not list.
// Badger would delete these tables. It is right about those that a crash has left, but a manifest
// that has lost its end looks the same, and then they have the only copy of their records.
//
// Rebuild merges all tables into new ones, and then replaces the manifest. So it can be interrupted.
// It changes nothing if no intact table is unlisted, or if it finds damage in a table that may be
// needed; call Check afterwards. The database must be neither encrypted nor compressed.
func Rebuild(dir string, log *slog.Logger) error {
	present, err := tablesIn(dir)
	if err != nil || len(present) == 0 {
		return err
	}
	listed, obsolete, err := readHistory(dir)
	isLost := errors.Is(err, fs.ErrCorrupt) || errors.Is(err, iofs.ErrNotExist)
	if err != nil && !isLost {
		return err
	}
	var unlisted, torn []uint64
	for _, id := range present {
		if listed[id] || obsolete[id] {
			continue
		}
		switch err := checkUnlisted(table.NewFilename(id, dir)); {
		case err == nil:
			unlisted = append(unlisted, id)
		case errors.Is(err, fs.ErrCorrupt):
			torn = append(torn, id)
		default:
			return err
		}
	}
	kept := slices.DeleteFunc(slices.Clone(present), func(id uint64) bool { return !listed[id] })
	if len(torn) > 0 && (isLost || len(kept) < len(listed)) { // no crash explains that
		return nil
	}
	if len(torn) > 0 {
		log.Warn("deleting incomplete tables that the MANIFEST does not list, as a crash leaves them", "dir", dir, "tables", torn)
	}
	if len(unlisted) == 0 {
		return nil
	}
	log.Warn("the MANIFEST lacks intact tables, because of a crash or because it is damaged; rebuilding it with their records",
		"dir", dir, "tables", unlisted)
	for _, id := range kept {
		if err := checkTable(table.NewFilename(id, dir), nil, true); err != nil {
			return err
		}
	}
	merged, err := mergeTables(dir, slices.Concat(kept, unlisted), slices.Max(present)+1)
	if err != nil {
		return fmt.Errorf("rebuild the manifest: %w", err)
	}
	return writeManifest(dir, merged)
}

// tablesIn returns the ids of the table files in a directory, which need not exist.
func tablesIn(dir string) (ids []uint64, _ error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, iofs.ErrNotExist) {
		return nil, fmt.Errorf("list the tables: %w", err)
	}
	for _, e := range entries {
		if id, ok := table.ParseFileID(e.Name()); ok {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

// readHistory returns the tables that the manifest lists, and those that it says were replaced. After
// a restart, Badger uses the ids above the highest listed one again, so none of these is obsolete.
func readHistory(dir string) (listed, obsolete map[uint64]bool, _ error) {
	path := filepath.Join(dir, badger.ManifestFilename)
	if _, err := os.Stat(path); err != nil {
		return nil, nil, err
	}
	if _, err := readManifest(dir); err != nil {
		return nil, nil, err
	}
	records, err := readRecords(path, manifestHeaderSize)
	if err != nil {
		return nil, nil, err
	}
	listed, obsolete = map[uint64]bool{}, map[uint64]bool{}
	for _, body := range records.bodies {
		var set pb.ManifestChangeSet
		if err := proto.Unmarshal(body, &set); err != nil {
			return nil, nil, fs.Unreadable(err)
		}
		for _, change := range set.GetChanges() {
			if change.GetOp() == pb.ManifestChange_CREATE {
				listed[change.GetId()] = true
			} else {
				delete(listed, change.GetId())
				obsolete[change.GetId()] = true
			}
		}
	}
	highest := slices.Max(append(slices.Collect(maps.Keys(listed)), 0))
	maps.DeleteFunc(obsolete, func(id uint64, _ bool) bool { return id > highest })
	return listed, obsolete, nil
}

// checkUnlisted is checkTable for a file that may be empty, as it is while Badger creates or deletes it.
func checkUnlisted(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("check the tables: %w", err)
	}
	if info.Size() == 0 {
		return damagedAt(path, 0)
	}
	return checkTable(path, nil, true)
}

// writeManifest puts the tables into level 0. The next compaction then drops their dead records.
func writeManifest(dir string, ids []uint64) error {
	var set pb.ManifestChangeSet
	for _, id := range ids {
		set.Changes = append(set.Changes, &pb.ManifestChange{Id: id, Op: pb.ManifestChange_CREATE})
	}
	body, err := proto.Marshal(&set)
	if err != nil {
		return err
	}
	head := binary.BigEndian.AppendUint32([]byte(manifestHeader), uint32(len(body)))
	head = binary.BigEndian.AppendUint32(head, crc32.Checksum(body, y.CastagnoliCrcTable))
	return durable.WriteFile(filepath.Join(dir, badger.ManifestFilename), append(head, body...), 0o600)
}
