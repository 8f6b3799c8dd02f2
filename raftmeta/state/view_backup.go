package state

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// backupWindow bounds the inodes and the blobs that EachBackupRecord has in memory.
const backupWindow = 1 << 19

// notInBackups has the kinds of keys that no restore reads.
const notInBackups = string(record.KeyHistory) + string(record.KeySnapshot) + string(record.KeyTrash) +
	string(record.KeyOrphan) + string(record.KeyYoung) + string(record.KeyUncoded) + string(record.KeyReplica) +
	string(record.KeyUnderReplicated) + string(record.KeyMisplaced) + string(record.KeyGarbage) +
	string(record.KeyResult) + string(record.KeyCommitted) + string(record.KeyLogin) + string(record.KeyToken)

// EachBackupRecord calls fn for the records that a restore reads, in the order of their keys. They describe
// the files of a snapshot, or the present ones for "". Snapshots, the trash, the data of orphans and the
// accounts are left out, and a blob has live bytes only if the remaining files may need it. Key and value
// are valid only during the call. It ends early if interrupted returns an error, as Context.Err does.
//
// The memory is bounded. It reads all extents once more for each 250,000 blobs that have bytes of what is
// left out.
func (v View) EachBackupRecord(snapshot string, interrupted func() error, fn func(key, value []byte) error) error {
	return v.eachBackupRecord(backupWindow, snapshot, interrupted, fn)
}

func (v View) eachBackupRecord(window int, snapshot string, interrupted func() error, fn func(key, value []byte) error) error {
	now := interruptible{v.r, interrupted}
	b := &backupRecords{now: now, tree: now, window: window, emit: fn}
	if snapshot != "" {
		if err := b.openSnapshot(v, snapshot); err != nil {
			return err
		}
	}
	for kind := record.KeysFrom[0]; kind < record.KeysTo[0]; kind++ {
		if err := b.emitKind(kind); err != nil {
			return err
		}
	}
	return nil
}

// interruptible ends its scans when interrupted returns an error.
type interruptible struct {
	Reader
	interrupted func() error
}

func (r interruptible) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	err := r.Reader.Scan(from, to, func(key, value []byte) bool { return r.interrupted() == nil && fn(key, value) })
	return cmp.Or(err, r.interrupted())
}

type backupRecords struct {
	now, tree Reader
	snapshot  fs.SnapshotID // of tree; 0: it is the present
	window    int           // see backupWindow
	emit      func(key, value []byte) error
}

func (b *backupRecords) openSnapshot(v View, name string) error {
	if m, err := v.Mirror(); err != nil || m.Active() { // the snapshot could have half of a round
		return cmp.Or(err, fmt.Errorf("back up a mirror without --snapshot: %w", fs.ErrNotSupported))
	}
	all, err := record.Snapshots(b.now, 0)
	if err != nil {
		return err
	}
	n, err := findSnapshot(all, name)
	if err == nil {
		b.tree, b.snapshot = record.PastOf(b.now, all[n:]), all[n].ID
	}
	return err
}

func (b *backupRecords) emitKind(kind byte) error {
	switch {
	case strings.IndexByte(notInBackups, kind) >= 0:
		return nil
	case kind == record.KeyBlob:
		return b.emitBlobs()
	case kind == record.KeyExtent:
		return b.eachExtent(b.tree, func(key, value []byte, isNamed bool) error {
			if !isNamed {
				return nil
			}
			return b.emit(key, value)
		})
	}
	return record.Each(b.tree, kind, nil, func(key, value []byte) (bool, error) {
		if stays, err := b.stays(key); !stays {
			return true, err
		}
		return true, b.emit(key, value)
	})
}

// stays reports whether a record of a kind that backups have belongs into this one.
func (b *backupRecords) stays(key []byte) (bool, error) {
	if key[0] == record.KeyTree && b.snapshot != 0 {
		ino, err := record.KeyNumber(key, 1)
		if err != nil {
			return false, err
		}
		return b.hasName(ino)
	}
	isLeftOut := bytes.HasPrefix(key, []byte(record.KeyEvent)) || bytes.HasPrefix(key, []byte(record.KeyDocument))
	return !isLeftOut && string(key) != record.KeyUncodedIndex, nil
}

func (b *backupRecords) hasName(ino uint64) (bool, error) {
	i, err := record.ReadInode(b.tree, fs.Ino(ino))
	return i != nil && i.Nlink > 0, err
}

// eachExtent calls fn for all extents of r. isNamed is false only if the file has no name in the backup.
func (b *backupRecords) eachExtent(r Reader, fn func(key, value []byte, isNamed bool) error) error {
	for from := uint64(0); ; {
		unnamed, end, err := b.unnamedFrom(from)
		if err != nil {
			return err
		}
		to := record.PrefixEnd([]byte{record.KeyExtent})
		if end != 0 {
			to = record.Key1(record.KeyExtent, end)
		}
		err = record.Scan(r, record.Key1(record.KeyExtent, from), to, func(key, value []byte) (bool, error) {
			ino, err := record.KeyNumber(key, 1)
			if err != nil {
				return false, err
			}
			return true, fn(key, value, !unnamed[ino])
		})
		if err != nil || end == 0 {
			return err
		}
		from = end
	}
}

// unnamedFrom returns the orphans and the inodes of the trash in [from, end), as far as they have no name
// in the backup. An end of 0 is no bound.
func (b *backupRecords) unnamedFrom(from uint64) (unnamed map[uint64]bool, end uint64, _ error) {
	unnamed = map[uint64]bool{}
	for _, first := range [][]byte{record.OrphanKey(fs.Ino(from)), record.KeptKey(fs.Ino(from))} {
		prefix, left := first[:len(first)-8], b.window
		err := record.Scan(b.now, first, record.PrefixEnd(prefix), func(key, _ []byte) (bool, error) {
			ino, err := record.KeyNumber(key, len(prefix))
			if err != nil || end != 0 && ino >= end {
				return false, err
			}
			if left == 0 {
				end = ino
				return false, nil
			}
			left--
			isNamed := false
			if b.snapshot != 0 {
				isNamed, err = b.hasName(ino)
			}
			unnamed[ino] = !isNamed
			return true, err
		})
		if err != nil {
			return nil, 0, err
		}
	}
	return unnamed, end, nil
}

// emitBlobs emits the blob table, window by window, without the live bytes of what the backup leaves out.
func (b *backupRecords) emitBlobs() error {
	for from := (fs.BlobID{}); ; {
		w := &droppedBytes{from: from, blobsMax: b.window, of: map[fs.BlobID]uint64{}}
		if err := b.countDropped(w); err != nil {
			return err
		}
		_, to := BlobKeys()
		if !w.end.IsZero() {
			to = record.BlobKey(record.KeyBlob, w.end)
		}
		err := record.Scan(b.now, record.BlobKey(record.KeyBlob, from), to, func(key, value []byte) (bool, error) {
			value, err := w.subtractFrom(value)
			if err != nil {
				return false, err
			}
			return true, b.emit(key, value)
		})
		if err != nil || w.end.IsZero() {
			return err
		}
		from = w.end
	}
}

// countDropped counts the extents that are certainly not in the backup.
func (b *backupRecords) countDropped(w *droppedBytes) error {
	isOlder := func(value []byte) bool {
		era, _ := record.SplitEra(value)
		return era < b.snapshot
	}
	err := b.eachExtent(b.now, func(key, value []byte, isNamed bool) error {
		if isNamed && (b.snapshot == 0 || isOlder(value)) {
			return nil
		}
		return w.add(key, value)
	})
	if err != nil {
		return err
	}
	const historyPrefixLen = 9
	return record.Each(b.now, record.KeyHistory, nil, func(key, value []byte) (bool, error) {
		if len(key) <= historyPrefixLen || key[historyPrefixLen] != record.KeyExtent {
			return true, nil
		}
		holder, err := record.KeyNumber(key, 1)
		if err != nil || holder >= uint64(b.snapshot) && isOlder(value) {
			return true, err
		}
		return true, w.add(key[historyPrefixLen:], value)
	})
}

// droppedBytes sums up extents for the blobs in [from, end). It lowers end to stay within blobsMax.
type droppedBytes struct {
	from, end fs.BlobID // a zero end is no bound
	blobsMax  int
	of        map[fs.BlobID]uint64
}

func (w *droppedBytes) add(key, value []byte) error {
	e, err := record.DecodeExtent(key, value)
	if err != nil || e.Inline() || e.Blob.Less(w.from) || !w.end.IsZero() && !e.Blob.Less(w.end) {
		return err
	}
	w.of[e.Blob] += e.Len
	if len(w.of) > w.blobsMax {
		ids := slices.SortedFunc(maps.Keys(w.of), func(a, b fs.BlobID) int {
			return cmp.Or(cmp.Compare(a.Session, b.Session), cmp.Compare(a.Counter, b.Counter))
		})
		w.end = ids[len(ids)/2]
		maps.DeleteFunc(w.of, func(id fs.BlobID, _ uint64) bool { return !id.Less(w.end) })
	}
	return nil
}

// subtractFrom returns the record of a blob without the dropped bytes.
func (w *droppedBytes) subtractFrom(value []byte) ([]byte, error) {
	blob, err := DecodeBlob(value)
	dropped := w.of[blob.ID]
	if err != nil || dropped == 0 {
		return value, err
	}
	if blob.LiveBytes < dropped {
		return nil, record.Corrupt("blob %v has fewer live bytes than its extents map", blob.ID)
	}
	blob.LiveBytes -= dropped
	return record.Encode(&blob), nil
}
