package record

import (
	"bytes"
	"encoding/binary"
	"slices"

	"dfs/fs"
	"dfs/fs/wire"
)

// The history of a snapshot with Snapshot.Indexed has three more kinds of records. The first two
// lie in the history of the number 0, which no snapshot has. So older programs drop them with the
// history when they trim a dump.
const (
	historyHolder = 'H' // h<0>H<kind><ino><snapshot>: Holder
	historyBytes  = 'B' // h<0>B<snapshot><era>: KeptBytes
	// KeyRegion is the kind of h<snapshot>X<ino><region>, whose value is Empty with the era of the
	// snapshot's record of that inode. It says that bytes in the region were written after the
	// snapshot, and before the next one. The other records do not show a write into a hole. Region
	// 0 has no such record.
	KeyRegion = 'X'
)

// inodePrefixLen is the length of the kind and the inode number, with which each key of the tree
// begins.
const inodePrefixLen = 9

// InodePrefix returns the kind and the inode number in a key of the tree.
func InodePrefix(key []byte) []byte { return key[:min(len(key), inodePrefixLen)] }

// Holder says that the history of a snapshot has records of one kind and one inode.
type Holder struct {
	Oldest fs.SnapshotID // none of these records has a lower era
}

func (r *Holder) wire(c *wire.Coder) { wire.Uint(c, &r.Oldest) }

// HoldersKey returns the common beginning of the keys of all Holders, followed by rest.
func HoldersKey(rest []byte) []byte {
	return append(HistoryKey(0, []byte{historyHolder}), rest...)
}

// HolderKey returns the key of the Holder for a key of the tree.
func HolderKey(key []byte, s fs.SnapshotID) []byte {
	return binary.BigEndian.AppendUint64(HoldersKey(InodePrefix(key)), uint64(s))
}

// scanHolders calls fn for the holders in a range of their keys that may have a value of the
// snapshot s. It stops after the inode at which it has read limit holders, and then returns the
// prefix of the next one.
func scanHolders(r Reader, from, to []byte, s fs.SnapshotID, limit int,
	fn func(holder fs.SnapshotID) (more bool, err error)) (next []byte, err error) {
	skip := len(HoldersKey(nil))
	var last []byte
	err = Scan(r, from, to, func(key, value []byte) (bool, error) {
		holder, err := KeyNumber(key, skip+inodePrefixLen)
		if err != nil {
			return false, err
		}
		prefix := InodePrefix(key[skip:])
		if limit <= 0 && !bytes.Equal(prefix, last) {
			next = slices.Clone(prefix)
			return false, nil
		}
		last, limit = append(last[:0], prefix...), limit-1
		var h Holder
		if err := Decode(value, &h); err != nil || fs.SnapshotID(holder) < s || h.Oldest >= s {
			return true, err
		}
		return fn(fs.SnapshotID(holder))
	})
	return next, err
}

// ExtentHolders returns the indexed snapshots whose histories have extents of a file.
func ExtentHolders(r Reader, ino fs.Ino) (list []fs.SnapshotID, err error) {
	prefix := HoldersKey(Key1(KeyExtent, uint64(ino)))
	err = Scan(r, prefix, PrefixEnd(prefix), func(key, _ []byte) (bool, error) {
		holder, err := KeyNumber(key, len(prefix))
		list = append(list, fs.SnapshotID(holder))
		return true, err
	})
	return list, err
}

// KeptBytes is the length of all extents of one era in the history of a snapshot. It is never 0.
type KeptBytes struct{ Bytes uint64 }

func (r *KeptBytes) wire(c *wire.Coder) { c.Uint64(&r.Bytes) }

// KeptBytesPrefix returns the common beginning of the keys of all KeptBytes.
func KeptBytesPrefix() []byte { return HistoryKey(0, []byte{historyBytes}) }

func KeptBytesKey(s, era fs.SnapshotID) []byte {
	return HistoryKey(0, key2(historyBytes, uint64(s), uint64(era)))
}

// BytesSince returns the length of the extents from an era on in the history of an indexed snapshot.
func BytesSince(r Reader, s, era fs.SnapshotID) (sum uint64, err error) {
	err = Scan(r, KeptBytesKey(s, era), KeptBytesKey(s, s), func(_, value []byte) (bool, error) {
		var kept KeptBytes
		err := Decode(value, &kept)
		sum += kept.Bytes
		return true, err
	})
	return sum, err
}

// RegionBytes is the length of a region of a file; see KeyRegion.
const RegionBytes = 4 << 20

// RegionOf returns the region in which the extent with a key ends.
func RegionOf(extentKey []byte) (uint64, error) {
	end, err := KeyNumber(extentKey, inodePrefixLen)
	return (end - 1) / RegionBytes, err
}

func RegionKey(s fs.SnapshotID, ino fs.Ino, region uint64) []byte {
	return HistoryKey(s, key2(KeyRegion, uint64(ino), region))
}

// ChangedRegions returns the regions of a file in which an extent may end that was written or deleted
// while an indexed snapshot was the newest. The snapshot must have the file. It may leave out region 0.
func ChangedRegions(r Reader, s fs.SnapshotID, ino fs.Ino) (regions []uint64, err error) {
	err = Scan(r, RegionKey(s, ino, 0), RegionKey(s, ino+1, 0), func(history, _ []byte) (bool, error) {
		region, err := KeyNumber(history, 9+inodePrefixLen)
		regions = append(regions, region)
		return true, err
	})
	if err != nil {
		return nil, err
	}
	extents := HistoryKey(s, Key1(KeyExtent, uint64(ino)))
	err = Scan(r, extents, PrefixEnd(extents), func(history, _ []byte) (bool, error) {
		region, err := RegionOf(history[9:])
		if len(regions) == 0 || regions[len(regions)-1] != region {
			regions = append(regions, region)
		}
		return true, err
	})
	return regions, err
}
