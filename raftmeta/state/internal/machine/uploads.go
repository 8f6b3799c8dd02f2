package machine

import (
	"cmp"

	"dfs/fs"
	"dfs/raftmeta/state/internal/posix"
	"dfs/raftmeta/state/internal/record"
)

// announcedMax bounds the length of an upload, bytes. The sums of the accounts must not overflow.
const announcedMax = 1 << 44

// announce implements fs.Announce. Of a longer upload, it reserves announcedMax.
func (c *change) announce(o *fs.Announce) (posix.OpResult, error) {
	if c.n.Level < record.LevelUploads {
		return posix.OpResult{}, record.Refuse(fs.ErrNotSupported)
	}
	i, err := c.Inode(o.Ino)
	if i == nil {
		return posix.OpResult{}, cmp.Or(err, record.Refuse(fs.ErrNotExist))
	}
	if !i.Nameless || i.Type != fs.TypeRegular {
		return posix.OpResult{}, record.Refuse(fs.ErrInvalid)
	}
	i.Upload, i.Replaces = record.Upload{Length: min(o.Length, announcedMax)}, false
	c.Touch(i)
	old, err := c.Inode(o.Replaces)
	switch {
	case old == nil || old.Nlink == 0:
	case o.Part:
		c.quotas.replacedBytes = old.Used
		if old.Used > i.Loan.Bytes {
			i.Loan = record.Loan{From: old.Ino, Bytes: old.Used}
		}
	default:
		i.Replaces = true
		if i.Upload.Credit, err = old.CreditFor(i.Ino, c.Inode); i.Upload.Credit > 0 {
			old.LentTo, old.Dirty = i.Ino, true
		}
	}
	return posix.OpResult{Inode: i}, err
}

// promise implements fs.Promise, up to announcedMax for a file.
func (c *change) promise(o *fs.Promise) (posix.OpResult, error) {
	if c.n.Level < record.LevelPromises {
		return posix.OpResult{}, record.Refuse(fs.ErrNotSupported)
	}
	i, err := c.Inode(o.Ino)
	if i == nil {
		return posix.OpResult{}, cmp.Or(err, record.Refuse(fs.ErrNotExist))
	}
	if i.Type != fs.TypeRegular {
		return posix.OpResult{}, record.Refuse(fs.ErrInvalid)
	}
	i.Promised = min(max(i.Used, i.Promised)+i.GrowthBy(o), announcedMax)
	c.Touch(i)
	return posix.OpResult{Inode: i}, nil
}

// keepContent implements fs.KeepContent. Nobody has the copy open, so it is reaped at once, before a quota
// is charged for it.
func (c *change) keepContent(s *record.SessionRecord, o *fs.KeepContent) error {
	if c.n.Level < record.LevelUploads {
		return record.Refuse(fs.ErrNotSupported)
	}
	if s.Bound() {
		if in, err := c.reaches(s, o.Parent); !in {
			return cmp.Or(err, record.Refuse(fs.ErrAccess))
		}
	}
	file, err := c.FileToKeep(o)
	if err != nil {
		return err
	}
	c.replacing = true
	if on, err := c.trash.isOn(); !on {
		return err
	}
	if times, err := c.trash.trashTimes(o.Parent); times.For(file.UID) == 0 {
		return err
	}
	if err := c.CopyAsDeleted(file, o); err != nil {
		return err
	}
	return c.reapOne(o.Copy, new(int))
}

// isCheckedWithNext reports whether quotas check the first of some operations together with the second.
// They do that for a new file and its fs.Announce, for the steps of a replacement, and for a clone whose
// source is then punched out. So none of these needs room for what only moves.
func (c *change) isCheckedWithNext(ops []fs.Op) bool {
	if len(ops) < 2 || c.n.Level < record.LevelUploads {
		return false
	}
	if c.publication.whole {
		return true
	}
	if next, announces := ops[1].(*fs.Announce); announces {
		return ops[0].Effects().Creates == next.Ino
	}
	if c.replacing {
		return fs.Changed(ops[0]) != 0 && fs.Changed(ops[1]) != 0
	}
	clone, clones := ops[0].(*fs.Clone)
	hole, allocates := ops[1].(*fs.Allocate)
	return clones && allocates && hole.Mode == fs.AllocatePunch &&
		hole.Ino == clone.Src && hole.Off == clone.SrcOff && hole.Len == clone.Len
}
