package state

import "dfs/fs"

// access records the atime of a read; see fs.UpdateAtime. The inode keeps its Version, because its
// cached attributes and pages stay valid elsewhere.
func (c *change) access(s *SessionRecord, o *fs.UpdateAtime) (opResult, error) {
	if s.bound() {
		in, err := c.ancestry().within(o.Ino, s.Root)
		if err != nil || !in {
			return opResult{}, err
		}
	}
	i, err := c.inode(o.Ino)
	if err != nil || i == nil {
		return opResult{}, err
	}
	f, err := c.flags(i)
	if err != nil {
		return opResult{}, err
	}
	if i.Atime == o.Seen && f&fs.NoAtime == 0 {
		i.Atime = o.Time
		i.dirty = true
	}
	return opResult{inode: i}, nil
}
