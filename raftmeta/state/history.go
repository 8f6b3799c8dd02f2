package state

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// historyKinds are the kinds of records that a snapshot keeps: those of the tree.
const historyKinds = string(keyXattr) + string(keyCookie) + string(keyInode) + string(keyName) + string(keyParent) + string(keyExtent)

// eraMark begins a value with an era. The era of a value is the newest snapshot that existed when the
// value was written. It follows the mark, and then comes the value itself. A value without a mark has
// era 0: there was no snapshot. No record has a format version that looks like the mark.
const eraMark = 0xff

func splitEra(value []byte) (era fs.SnapshotID, plain []byte) {
	if len(value) == 0 || value[0] != eraMark {
		return 0, value
	}
	n, length := binary.Uvarint(value[1:])
	if length <= 0 || n > uint64(fs.SnapshotIDMax) {
		return 0, value // decode refuses the mark as an unknown format version
	}
	return fs.SnapshotID(n), value[1+length:]
}

func withEra(era fs.SnapshotID, plain []byte) []byte {
	if era == 0 {
		return plain
	}
	value := binary.AppendUvarint(append(make([]byte, 0, len(plain)+4), eraMark), uint64(era))
	return append(value, plain...)
}

// plainValue returns a copy of a value without its era, as mounts know it.
func plainValue(value []byte) []byte {
	_, plain := splitEra(value)
	return bytes.Clone(plain)
}

func historyKey(s fs.SnapshotID, key []byte) []byte {
	return append(append(make([]byte, 0, 9+len(key)), key1(keyHistory, uint64(s))...), key...)
}

// keepHistory moves old values that a snapshot has to the history, before this command replaces them.
func (c *change) keepHistory() error {
	if c.n.newest == 0 {
		return nil
	}
	var changed []item
	c.kv.tree.Ascend(func(it item) bool {
		if inHistory(it.key) {
			changed = append(changed, it)
		}
		return true
	})
	for _, it := range changed {
		old, err := c.kv.base.Get(it.key)
		if err != nil {
			return fmt.Errorf("read key %x: %w", it.key, err)
		}
		if era, _ := splitEra(old); old != nil && era < c.n.newest {
			if err := c.keepValue(it.key, old); err != nil {
				return err
			}
		}
		if it.gone {
			continue
		}
		if err := c.kv.Set(it.key, withEra(c.n.newest, it.value)); err != nil {
			return err
		}
	}
	return nil
}

// keepValue adds the old value of a key to the history of the newest snapshot.
func (c *change) keepValue(key, old []byte) error {
	if key[0] == keyExtent { // it goes on using its blob
		e, err := decodeExtent(key, old)
		if err != nil {
			return err
		}
		if err := c.addReference(nil, &e); err != nil {
			return err
		}
		if !e.Inline() {
			c.n.historyBytes += e.Len
		}
	}
	return c.kv.Set(historyKey(c.n.newest, key), bytes.Clone(old))
}

// checkHistory checks that each value in the history is one that its snapshot has.
func (a *audit) checkHistory() error {
	list, err := snapshots(a.r, 0)
	if err != nil {
		return err
	}
	known := map[fs.SnapshotID]bool{}
	newest := fs.SnapshotID(0)
	for _, s := range list {
		if known[s.id] = true; !s.removed {
			newest = s.id
		}
	}
	if newest != a.n.newest || len(list) > 0 && list[len(list)-1].id > a.n.lastSnapshot {
		a.fault("the newest snapshot is %d, the counters say %d; the last number was %d", newest, a.n.newest, a.n.lastSnapshot)
	}
	return a.scanAll(keyHistory, func(history, value []byte) error {
		id, err := keyNumber(history, 1)
		era, _ := splitEra(value)
		if s := fs.SnapshotID(id); err == nil && (!known[s] || era >= s || len(history) < 10 || !inHistory(history[9:])) {
			a.fault("the history has a value of era %d under key %x", era, history)
		}
		return err
	})
}

// snapshotRecord is a snapshot. After its removal the record stays until its history is deleted.
type snapshotRecord struct {
	name    string
	time    fs.Time
	removed bool
	origin  fs.SnapshotOrigin // empty: it was not recorded
	by      string
}

func (r *snapshotRecord) wire(c *wire.Coder) {
	c.String(&r.name)
	wire.Int(c, &r.time)
	c.Bool(&r.removed)
	// Only records of version 2 have these fields.
	if c.Decoding() && c.Left() > 0 || r.origin != "" {
		c.String((*string)(&r.origin))
		c.String(&r.by)
	}
}

func (r *snapshotRecord) version() byte {
	if r.origin != "" {
		return 2
	}
	return recordVersion
}

// madeBy returns the origin of the snapshot, whether it was recorded or not.
func (r *snapshotRecord) madeBy() fs.SnapshotOrigin {
	if r.origin == "" {
		return fs.OriginByName(r.name, r.time)
	}
	return r.origin
}

func (r *snapshotRecord) isAutomatic() bool { return r.madeBy().Automatic() }

// numberedSnapshot is a snapshotRecord with its number.
type numberedSnapshot struct {
	id fs.SnapshotID
	snapshotRecord
}

// snapshots returns the snapshots from a number on, oldest first, with those that are being removed.
func snapshots(r Reader, from fs.SnapshotID) (list []numberedSnapshot, err error) {
	err = scan(r, snapshotKey(from), prefixEnd([]byte{keySnapshot}), func(key, value []byte) (bool, error) {
		number, err := keyNumber(key, 1)
		if err != nil {
			return false, err
		}
		s := numberedSnapshot{id: fs.SnapshotID(number)}
		err = decode(value, &s.snapshotRecord)
		list = append(list, s)
		return true, err
	})
	return list, err
}

func (c *change) makeSnapshot(m *command.MakeSnapshot) error {
	if c.n.level < LevelSnapshotOrigins {
		return refuse(fs.ErrNotSupported)
	}
	if m.Origin != fs.OriginManual && !m.Origin.Automatic() {
		return refuse(fs.ErrInvalid)
	}
	return c.createSnapshot(&snapshotRecord{name: m.Name, time: m.Time, origin: m.Origin, by: m.By})
}

// createSnapshot makes a snapshot of the present tree. Nothing is copied: from now on, changes keep the
// old values.
func (c *change) createSnapshot(r *snapshotRecord) error {
	if c.n.level < LevelSnapshots {
		return refuse(fs.ErrNotSupported)
	}
	if err := checkName(r.name); err != nil {
		return err
	}
	list, err := snapshots(c.kv, 0)
	if err != nil {
		return err
	}
	for _, s := range list {
		if s.name == r.name && !s.removed {
			return refuse(fs.ErrExist)
		}
	}
	if len(list) >= fs.SnapshotsMax || c.n.lastSnapshot >= fs.SnapshotIDMax {
		return refuse(fs.ErrTooLarge)
	}
	c.n.lastSnapshot++
	c.n.newest = c.n.lastSnapshot
	return c.kv.Set(snapshotKey(c.n.newest), encode(r))
}

// removeSnapshot marks a snapshot as removed. forgetHistory does the rest.
func (c *change) removeSnapshot(m *command.RemoveSnapshot) error {
	list, err := snapshots(c.kv, 0)
	if err != nil {
		return err
	}
	found := false
	c.n.newest = 0
	for _, s := range list {
		switch {
		case s.removed:
		case s.name != m.Name:
			c.n.newest = s.id
		default:
			found, s.removed = true, true
			if err := c.kv.Set(snapshotKey(s.id), encode(&s.snapshotRecord)); err != nil {
				return err
			}
		}
	}
	if !found {
		return refuse(fs.ErrNotExist)
	}
	return nil
}

// forgetHistory goes through the history of the oldest removed snapshot. What an older snapshot has,
// too, moves to the history of the newest of these; the rest is deleted.
func (c *change) forgetHistory(m *command.ForgetHistory) error {
	if m.Records < 1 {
		return refuse(fs.ErrInvalid)
	}
	list, err := snapshots(c.kv, 0)
	if err != nil {
		return err
	}
	var older, removed fs.SnapshotID
	for _, s := range list {
		if s.removed {
			removed = s.id
			break
		}
		older = s.id
	}
	if removed == 0 {
		return nil
	}
	var found []item
	prefix := key1(keyHistory, uint64(removed))
	err = c.kv.Scan(prefix, prefixEnd(prefix), func(key, value []byte) bool {
		found = append(found, item{key: bytes.Clone(key), value: bytes.Clone(value)})
		return len(found) < m.Records
	})
	if err != nil {
		return err
	}
	for _, it := range found {
		if err := c.forgetValue(it.key, it.value, older); err != nil {
			return err
		}
	}
	if len(found) < m.Records {
		return c.kv.Delete(snapshotKey(removed))
	}
	return nil
}

// forgetValue deletes a key of the history, or moves its value to the history of an older snapshot that
// has it, too.
func (c *change) forgetValue(history, value []byte, older fs.SnapshotID) error {
	if err := c.kv.Delete(history); err != nil {
		return err
	}
	key := history[9:]
	if era, _ := splitEra(value); era < older {
		return c.kv.Set(historyKey(older, key), value)
	}
	if key[0] != keyExtent {
		return nil
	}
	e, err := decodeExtent(key, value)
	if err != nil || e.Inline() {
		return err
	}
	c.n.historyBytes -= e.Len
	return c.dropReference(&e)
}

// schedule says how many automatic snapshots are kept. Without this record, it is
// fs.DefaultSnapshotSchedule.
type schedule struct{ fs.SnapshotSchedule }

func (r *schedule) wire(c *wire.Coder) { command.WireSnapshotSchedule(c, &r.SnapshotSchedule) }

func (c *change) scheduleSnapshots(m *command.ScheduleSnapshots) error {
	if c.n.level < LevelSnapshots {
		return refuse(fs.ErrNotSupported)
	}
	if m.Hourly < 0 || m.Daily < 0 || m.Hourly+m.Daily > fs.SnapshotsMax/2 {
		return refuse(fs.ErrInvalid)
	}
	return c.kv.Set([]byte(keySchedule), encode(&schedule{m.SnapshotSchedule}))
}
