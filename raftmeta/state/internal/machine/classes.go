package machine

import (
	"cmp"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// The classes of disks, and the ages of blobs. See DESIGN.md, "Classes and ages".

// markShare bounds the error of an age: the marks around an entry are at most this share of its age apart.
const markShare = 32

func (c *env) markAge(m *command.MarkAge) error {
	if c.n.Level < record.LevelClasses {
		return record.Refuse(fs.ErrNotSupported)
	}
	var r record.Ages
	found, err := record.Get(c.KV, []byte(record.KeyAges), &r)
	if err != nil {
		return err
	}
	mark := record.AgeMark{Index: c.index} // all data before the first mark counts as old as the cluster
	if found {
		r.Clock = r.ClockAt(m.Time)
		mark.Clock = r.Clock
	} else {
		r.Clock = max(fs.Age(m.Time-c.config.Created), 0)
	}
	r.Time, r.Marks = m.Time, thinMarks(append(r.Marks, mark), r.Clock)
	return c.Put([]byte(record.KeyAges), &r)
}

// thinMarks keeps the first and the last mark, and enough others for markShare. Ten years need about 700.
func thinMarks(marks []record.AgeMark, clock fs.Age) (kept []record.AgeMark) {
	for i, m := range marks {
		if i == 0 || i == len(marks)-1 || marks[i+1].Clock-kept[len(kept)-1].Clock > (clock-marks[i+1].Clock)/markShare {
			kept = append(kept, m)
		}
	}
	return kept
}

func (c *blobTable) ageBlobs(m *command.AgeBlobs) error {
	if c.n.Level < record.LevelClasses {
		return record.Refuse(fs.ErrNotSupported)
	}
	for _, id := range m.Blobs {
		b, err := c.blob(id)
		if err != nil {
			return err
		}
		if b != nil && b.YoungKey() != nil {
			was := b.Class()
			if b.Old, b.dirty = true, true; b.Class() != was {
				c.recompressed = append(c.recompressed, b.ID)
			}
		}
	}
	return nil
}

// hasReachedAge reports whether a blob was old by its policy at the last mark. So old data that gets a
// policy does not go to the class for new data first.
func (c *blobTable) hasReachedAge(b *blob) (bool, error) {
	if b.isNew || b.Policy.OldAfter == 0 {
		return false, nil
	}
	if c.ages == nil {
		c.ages = &record.Ages{}
		if _, err := record.Get(c.KV, []byte(record.KeyAges), c.ages); err != nil {
			return false, err
		}
	}
	return b.Index <= c.ages.Older(b.Policy.OldAfter, c.ages.Time), nil
}

// inheritAge is called when compaction copies bytes from one blob to a new one. If the source is
// old, it marks the new blob as old, too. Otherwise the copied data would count as freshly written,
// and would return to the disks for new data.
func (c *blobTable) inheritAge(to, from fs.BlobID) {
	if b, source := c.byID[to], c.byID[from]; b.isNew && b.Policy.OldAfter > 0 && source != nil && source.Old {
		b.Old = true
	}
}

// isOnNodeWithoutClass reports whether a blob has a replica on a node that lacks the blob's class.
func (c *blobTable) isOnNodeWithoutClass(b *blob) (bool, error) {
	if b.Class() == "" {
		return false, nil
	}
	if c.classes == nil {
		c.classes = &record.Classes{}
		if _, err := record.Get(c.KV, []byte(record.KeyClasses), c.classes); err != nil {
			return false, err
		}
	}
	return slices.ContainsFunc(b.Replicas, func(id fs.NodeID) bool {
		has := c.classes.Of(id)
		return has != nil && !slices.Contains(has, b.Class())
	}), nil
}

// lacksClass reports whether a replica of a blob could move to a node with the blob's class, without a
// change for the worse in its zones. For the blobs of stripes, see updateStripeClasses.
func (c *blobTable) lacksClass(b *blob) (bool, error) {
	if !b.Needed() || b.InStripe() {
		return false, nil
	}
	if is, err := c.isOnNodeWithoutClass(b); err != nil || !is {
		return false, err
	}
	var all, lacking, spare []string // zones
	for _, n := range c.classes.Nodes {
		var r record.Node
		if _, err := record.Get(c.KV, record.NodeKey(n.Node), &r); err != nil {
			return false, err
		}
		switch holds, lacks := slices.Contains(b.Replicas, n.Node), !slices.Contains(n.Classes, b.Class()); {
		case holds && lacks:
			all, lacking = append(all, r.Zone), append(lacking, r.Zone)
		case holds:
			all = append(all, r.Zone)
		case !lacks && (b.Policy.Zones() == nil || slices.Contains(b.Policy.Zones(), r.Zone)):
			spare = append(spare, r.Zone)
		}
	}
	return slices.ContainsFunc(spare, func(z string) bool { return slices.Contains(lacking, z) || !slices.Contains(all, z) }), nil
}

// setClasses forgets a node if the command has no classes.
func (c *nodeTable) setClasses(m *command.SetClasses) error {
	if c.n.Level < record.LevelClasses {
		return record.Refuse(fs.ErrNotSupported)
	}
	isInvalid := func(class string) bool { return fs.CheckClass(class) != nil }
	if len(m.Classes) > len(fs.NodeClasses{}) || slices.ContainsFunc(m.Classes, isInvalid) {
		return record.Refuse(fs.ErrInvalid)
	}
	if err := c.load(record.NodeKey(m.Node), nil); err != nil {
		return err
	}
	var r record.Classes
	if _, err := record.Get(c.KV, []byte(record.KeyClasses), &r); err != nil {
		return err
	}
	r.Nodes = slices.DeleteFunc(r.Nodes, func(n command.SetClasses) bool { return n.Node == m.Node })
	if len(m.Classes) > 0 {
		r.Nodes = append(r.Nodes, *m)
	}
	slices.SortFunc(r.Nodes, func(a, b command.SetClasses) int { return cmp.Compare(a.Node, b.Node) })
	return c.Put([]byte(record.KeyClasses), &r)
}
