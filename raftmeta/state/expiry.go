package state

import (
	"slices"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// expiries lists the last automatic snapshots that the cluster has removed, in that order.
type expiries struct{ list []fs.ExpiredSnapshot }

func (r *expiries) wire(c *wire.Coder) { wire.Slice(c, &r.list, command.WireExpiredSnapshot) }

// add appends an entry. Early and regular removals are bounded separately, so that the regular ones
// of every hour do not hide an early one.
func (r *expiries) add(e fs.ExpiredSnapshot) {
	r.list = append(r.list, e)
	alike := 0
	for i := len(r.list) - 1; i >= 0; i-- {
		if r.list[i].Early != e.Early {
			continue
		}
		if alike++; alike > fs.ExpiredMax {
			r.list = slices.Delete(r.list, i, i+1)
		}
	}
}

// expireSnapshot removes an automatic snapshot, and records why. It refuses to remove any other:
// the name may belong to a manual snapshot by now.
func (c *change) expireSnapshot(m *command.ExpireSnapshot) error {
	if c.n.level < LevelSnapshotOrigins {
		return refuse(fs.ErrNotSupported)
	}
	list, err := snapshots(c.kv, 0)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(list, func(s numberedSnapshot) bool { return s.name == m.Name && s.isAutomatic() && !s.removed }) {
		return refuse(fs.ErrNotExist)
	}
	if err := c.removeSnapshot(&command.RemoveSnapshot{Name: m.Name}); err != nil {
		return err
	}
	var r expiries
	if _, err := get(c.kv, []byte(keyExpiries), &r); err != nil {
		return err
	}
	r.add(m.ExpiredSnapshot)
	return c.kv.Set([]byte(keyExpiries), encode(&r))
}

// SnapshotsStatus counts the snapshots, and lists the last ones that the cluster has removed.
func (v View) SnapshotsStatus() (status fs.SnapshotsStatus, err error) {
	list, err := v.Snapshots(false)
	if err != nil {
		return status, err
	}
	for _, s := range list {
		if s.Origin.Automatic() {
			status.Automatic++
		} else {
			status.Manual++
		}
	}
	var n counters
	if _, err := readCounters(v.r, &n); err != nil {
		return status, err
	}
	var r expiries
	_, err = get(v.r, []byte(keyExpiries), &r)
	status.Bytes, status.Expired = n.historyBytes, r.list
	return status, err
}

// OldestToFreeSpace returns the name of the oldest automatic snapshot that keeps something which
// neither the present tree nor a manual snapshot has: bytes in blobs, or, with metadata, any
// record. It returns "" if the removal of all automatic snapshots would free nothing. It reads the
// history.
func (v View) OldestToFreeSpace(metadata bool) (string, error) {
	list, err := snapshots(v.r, 0)
	if err != nil {
		return "", err
	}
	list = slices.DeleteFunc(list, func(s numberedSnapshot) bool { return s.removed })
	var kind []byte
	if !metadata {
		kind = []byte{keyExtent}
	}
	oldest, manual := len(list), fs.SnapshotID(0)
	for _, s := range list {
		if !s.isAutomatic() {
			manual = s.id
			continue
		}
		from := historyKey(s.id, kind)
		err := scan(v.r, from, prefixEnd(from), func(history, value []byte) (bool, error) {
			era, _ := splitEra(value)
			if era < manual {
				return true, nil
			}
			if !metadata {
				if e, err := decodeExtent(history[9:], value); err != nil || e.Inline() {
					return true, err
				}
			}
			oldest = min(oldest, slices.IndexFunc(list, func(s numberedSnapshot) bool { return s.id > era }))
			return true, nil
		})
		if err != nil {
			return "", err
		}
	}
	if oldest == len(list) {
		return "", nil
	}
	return list[oldest].name, nil
}

// HasGarbageUpTo reports whether a blob that became garbage up to a Raft index is still to be
// deleted.
func (v View) HasGarbageUpTo(index uint64) (found bool, err error) {
	err = v.each(keyGarbage, nil, func(_, value []byte) (bool, error) {
		var g garbage
		err := decode(value, &g)
		found = g.since <= index
		return !found, err
	})
	return found, err
}
