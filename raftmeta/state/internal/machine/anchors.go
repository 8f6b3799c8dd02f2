package machine

import (
	"cmp"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// anchors reads the anchors once for each command. It never returns nil.
func (c *history) anchors() (_ *record.Anchors, err error) {
	if c.knownAnchors == nil {
		c.knownAnchors = &record.Anchors{}
		*c.knownAnchors, err = record.ReadAnchors(c.KV, &c.policies)
	}
	return c.knownAnchors, err
}

func (c *history) anchorSnapshot(m *command.AnchorSnapshot) error {
	if c.n.Level < record.LevelMovedHistory {
		return record.Refuse(fs.ErrNotSupported)
	}
	list, err := record.Snapshots(c.KV, 0)
	if err != nil {
		return err
	}
	find := func(name string) int {
		return slices.IndexFunc(list, func(s record.NumberedSnapshot) bool { return s.Name == name && !s.Removed })
	}
	n, from := find(m.Name), fs.SnapshotID(0)
	if n < 0 {
		return record.Refuse(fs.ErrNotExist)
	}
	if k := find(m.Base); k >= 0 && k < n {
		base := &list[k]
		base.Anchored, base.AnchoredFrom = false, 0
		from, err = base.ID, c.Put(record.SnapshotKey(base.ID), &base.Snapshot)
	}
	s := &list[n]
	if s.Anchored {
		from = 0
	}
	s.Anchored, s.AnchoredFrom = true, from
	return cmp.Or(err, c.Put(record.SnapshotKey(s.ID), &s.Snapshot))
}
