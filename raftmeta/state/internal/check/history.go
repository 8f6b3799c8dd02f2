package check

import (
	"bytes"
	"cmp"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// checkHistory checks the snapshots, their histories, and the index of these.
func (a *audit) checkHistory() error {
	list, err := record.Snapshots(a.r, 0)
	if err != nil {
		return err
	}
	h := historyAudit{audit: a, indexed: a.checkSnapshots(list)}
	if err := a.scan(record.HistoryKey(1, nil), record.PrefixEnd([]byte{record.KeyHistory}), h.checkValue); err != nil {
		return err
	}
	return a.checkIndex(h.wanted)
}

// checkSnapshots returns for each snapshot whether it is indexed.
func (a *audit) checkSnapshots(list []record.NumberedSnapshot) (indexed map[fs.SnapshotID]bool) {
	indexed = map[fs.SnapshotID]bool{}
	taken := map[fs.SnapshotID]bool{0: true, fs.SnapshotList: true}
	newest := fs.SnapshotID(0)
	for n, s := range list {
		if taken[s.ID.Slot()] {
			a.fault("the slot of snapshot %d is not its own", s.ID)
		}
		if n > 0 && list[n-1].Indexed && !s.Indexed {
			a.fault("snapshot %d has no index, but an older one has", s.ID)
		}
		taken[s.ID.Slot()], indexed[s.ID] = true, s.Indexed
		if !s.Removed {
			newest = s.ID
		}
	}
	if newest != a.n.Newest || len(list) > 0 && list[len(list)-1].ID > a.n.LastSnapshot {
		a.fault("the newest snapshot is %d, the counters say %d; the last number was %d", newest, a.n.Newest, a.n.LastSnapshot)
	}
	return indexed
}

// indexSums describes the index of the history in little memory.
type indexSums struct {
	holders int
	bytes   uint64 // each KeptBytes times the hash of its snapshot and its era
}

type historyAudit struct {
	*audit
	indexed map[fs.SnapshotID]bool
	wanted  indexSums

	holderKey []byte // of the last value
	holder    record.Holder
}

// checkValue checks that a value in the history is one that its snapshot has, and that the index
// leads to it.
func (h *historyAudit) checkValue(history, value []byte) error {
	id, err := record.KeyNumber(history, 1)
	if err != nil {
		return err
	}
	s, key := fs.SnapshotID(id), history[9:]
	era, _ := record.SplitEra(value)
	indexed, known := h.indexed[s]
	isRegion := indexed && len(key) > 0 && key[0] == record.KeyRegion
	if !known || era >= s || len(key) == 0 || !record.InHistory(key) && !isRegion {
		h.fault("the history has a value of era %d under key %x", era, history)
		return nil
	}
	if !indexed || isRegion {
		return nil
	}
	if holderKey := record.HolderKey(key, s); !bytes.Equal(holderKey, h.holderKey) {
		h.holderKey, h.holder = holderKey, record.Holder{Oldest: s} // too new for any value, if it is missing
		h.wanted.holders++
		if _, err := record.Get(h.r, holderKey, &h.holder); err != nil {
			return err
		}
	}
	if era < h.holder.Oldest {
		h.fault("the index of the history does not lead to key %x", history)
	}
	if key[0] != record.KeyExtent {
		return nil
	}
	e, err := record.DecodeExtent(key, value)
	h.wanted.bytes += e.Len * hash(id, uint64(era))
	return err
}

func (a *audit) checkIndex(wanted indexSums) error {
	var found indexSums
	holders, counters := record.HoldersKey(nil), record.KeptBytesPrefix()
	err := a.scan(record.HistoryKey(0, nil), record.HistoryKey(1, nil), func(key, value []byte) error {
		switch {
		case bytes.HasPrefix(key, holders):
			found.holders++
		case bytes.HasPrefix(key, counters):
			var kept record.KeptBytes
			s, _ := record.KeyNumber(key, len(counters)) // it comes before the era
			era, err := record.KeyNumber(key, len(counters)+8)
			err = cmp.Or(err, record.Decode(value, &kept))
			found.bytes += kept.Bytes * hash(s, era)
			return err
		default:
			a.fault("the index of the history has the unknown key %x", key)
		}
		return nil
	})
	if err == nil && found.holders != wanted.holders {
		a.fault("the index of the history has %d holders, and should have %d", found.holders, wanted.holders)
	}
	if err == nil && found.bytes != wanted.bytes {
		a.fault("the index of the history has other sums of bytes than the extents there")
	}
	return err
}
