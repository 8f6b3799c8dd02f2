package machine

import (
	"cmp"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/posix"
	"dfs/raftmeta/state/internal/record"
)

// purgeExtents bounds the extents that one command.TendTrash frees.
const purgeExtents = 4096

// trash keeps deleted names and their inodes; see DESIGN.md, "The trash".
type trash struct {
	*env
	history *history

	state   *record.Trash // nil: nothing is kept
	loaded  bool
	removal fs.Cookie  // Removal.From while names go as a part of an fs.RemoveTree; otherwise 0
	deleter fs.Deleter // of the names that go now
	dropped bool       // a name was not kept, because of fs.XattrTrash

	// The share that was changed last, and is not stored yet. Most commands change only one.
	shareID record.ShareID
	share   record.Share

	orphanBytes uint64   // of files that were purged early, before they were reaped
	purgedTrees []fs.Ino // Inode.Tree of the files whose extents were purged
}

// isOn loads the state of the trash. Commands that delete nothing never read it.
func (c *trash) isOn() (on bool, err error) {
	if !c.loaded && c.n.Level >= record.LevelTrash {
		c.loaded = true
		c.state, err = record.ReadTrash(c.KV)
	}
	return c.state != nil, err
}

func (c *trash) storeTrash() error {
	if c.state == nil {
		return nil
	}
	return cmp.Or(c.storeShare(), c.Put(record.TrashKey(record.TrashGlobal), c.state))
}

// KeepName implements posix.Ledger.
func (c *trash) KeepName(i, dir *record.Inode, name string, t fs.Time) error {
	if on, err := c.isOn(); !on {
		return err
	}
	keep, incomplete, err := c.keeping(i, dir)
	if err != nil || keep == 0 {
		c.dropped = true
		return err
	}
	cookie := c.state.NextCookie
	if c.state.SortedFrom == 0 && c.n.Level >= record.LevelSortedTrash {
		c.state.SortedFrom = cookie
	}
	c.state.NextCookie++
	c.state.Names++
	// The clock is up to one tick behind.
	d := &record.Deleted{Name: name, Ino: i.Ino, Time: t, Due: c.state.Clock + record.TrashTick + keep, By: c.deleter}
	if i.IsDir() {
		d.From, d.Incomplete = c.removal, incomplete
	}
	if c.n.Level >= record.LevelTrashShares {
		d.Share = record.ShareOf(i.UID)
	}
	if err = cmp.Or(c.storeName(dir.Ino, cookie, d), c.changeShare(d.Share, 1, 0)); err == nil {
		err = c.addDeletion(dir.Ino, name, cookie)
	}
	if err == nil && i.Nlink == 0 {
		err = c.Put(record.OrphanKey(i.Ino), &record.Orphan{Cookie: cookie})
	}
	return err
}

func (c *trash) trashTimes(dir fs.Ino) (record.TrashTimes, error) {
	return record.ReadTrashTimes(c.KV, c.n.Level, dir, c.Inode)
}

// keeping returns for how many seconds a name is kept that an inode has lost in dir, and whether the
// inode is a directory whose files were not all kept.
func (c *trash) keeping(i, dir *record.Inode) (seconds uint64, incomplete bool, _ error) {
	if !i.IsDir() {
		times, err := c.trashTimes(dir.Ino)
		return times.For(i.UID), false, err
	}
	// A directory stays as long as anybody's files, which can only be found through it.
	times, err := c.trashTimes(i.Ino)
	if err != nil || c.n.Level < record.LevelTrashOwners {
		return times.Longest(), false, err
	}
	incomplete = times.DropsSome() && i.NextCookie > fs.FirstCookie
	if times.Longest() == 0 { // its name must stay, or the directory above it would look complete
		times, err = c.trashTimes(dir.Ino)
	}
	return times.Longest(), incomplete, err
}

func (c *trash) storeName(dir fs.Ino, cookie fs.Cookie, d *record.Deleted) error {
	in := &record.TrashDir{Dir: dir}
	err := cmp.Or(c.Put(record.DeletedKey(dir, cookie), d), c.Put(record.DueKey(d.Due, cookie), in))
	if err != nil || d.Share == 0 {
		return err
	}
	return c.Put(record.OwnedKey(d.Share, d.Due, cookie), in)
}

// deleteExpiry removes a name from the indexes that sort by expiry.
func (c *trash) deleteExpiry(cookie fs.Cookie, d *record.Deleted) error {
	if err := c.KV.Delete(record.DueKey(d.Due, cookie)); err != nil || d.Share == 0 {
		return err
	}
	return c.KV.Delete(record.OwnedKey(d.Share, d.Due, cookie))
}

// changeShare adds to what an owner has in the trash.
func (c *trash) changeShare(id record.ShareID, names, bytes int64) error {
	if id == 0 || names == 0 && bytes == 0 {
		return nil
	}
	if id != c.shareID {
		if err := c.storeShare(); err != nil {
			return err
		}
		c.shareID, c.share = id, record.Share{}
		if _, err := record.Get(c.KV, record.ShareKey(id), &c.share); err != nil {
			return err
		}
	}
	c.share.Names += uint64(names)
	c.share.Bytes += uint64(bytes)
	return nil
}

func (c *trash) storeShare() error {
	if c.shareID == 0 {
		return nil
	}
	if c.share.Names == 0 {
		return c.KV.Delete(record.ShareKey(c.shareID))
	}
	return c.Put(record.ShareKey(c.shareID), &c.share)
}

// addDeletion notes the newest deletion of a name. If the name has too many, the oldest one expires at
// the next tick. Otherwise one database would fill the trash with its journals, whose data is in the
// metadata.
func (c *trash) addDeletion(dir fs.Ino, name string, cookie fs.Cookie) error {
	key := record.NewestKey(dir, name)
	var of record.Deletions
	again, err := record.Get(c.KV, key, &of)
	if again && c.state.IsSorted(of.Newest) {
		err = c.Put(record.OlderKey(dir, name, of.Newest), &record.Deletions{Newest: of.Newest})
	}
	if err != nil {
		return err
	}
	if again {
		of.Older = append(of.Older, of.Newest)
	}
	if of.Newest = cookie; len(of.Older) >= fs.TrashVersionsMax {
		err, of.Older = c.expireSoon(dir, of.Older[0]), of.Older[1:]
	}
	return cmp.Or(err, c.Put(key, &of))
}

func (c *trash) expireSoon(dir fs.Ino, cookie fs.Cookie) error {
	d, err := record.ReadDeleted(c.KV, dir, cookie)
	if d == nil {
		return err
	}
	if err := c.deleteExpiry(cookie, d); err != nil {
		return err
	}
	d.Due = min(d.Due, c.state.Clock+record.TrashTick)
	return c.storeName(dir, cookie, d)
}

// keepInode copies an orphan that is being reaped to the trash, if its last name is still there.
func (c *trash) keepInode(i *record.Inode, o record.Orphan) (kept bool, err error) {
	if o.Cookie == 0 {
		return false, nil
	}
	d, err := record.ReadDeleted(c.KV, i.ParentDir, o.Cookie)
	if d == nil {
		return false, err
	}
	if on, err := c.isOn(); !on {
		return false, cmp.Or(err, record.Corrupt("orphan %d has a name in the trash, but there is no trash", i.Ino))
	}
	c.state.Bytes += i.Used
	return true, cmp.Or(c.changeShare(d.Share, 0, int64(i.Used)),
		c.Put(record.KeptKey(i.Ino), &record.Kept{Cookie: o.Cookie, Era: c.n.LastSnapshot, Inode: *i}))
}

// startEmptying notes a request to purge the names of one owner below a directory; share 0 means all
// names. A request for all replaces any other one.
func (c *trash) startEmptying(dir fs.Ino, share record.ShareID) error {
	if on, err := c.isOn(); !on {
		return err
	}
	if share != 0 {
		var earlier record.Emptying
		if found, err := record.Get(c.KV, record.EmptyingKey(dir), &earlier); err != nil || found && earlier.Share != share {
			return cmp.Or(err, record.Refuse(fs.ErrBusy))
		}
	}
	end := c.state.NextCookie
	if c.n.Level >= record.LevelEmptyings {
		// A directory may have moved here since an equal request. The leader must see a new one, so
		// that it begins its scan again.
		c.state.NextCookie++
	}
	return c.Put(record.EmptyingKey(dir), &record.Emptying{End: end, Share: share})
}

// emptyTrash implements fs.EmptyTrash.
func (c *trash) emptyTrash(o *fs.EmptyTrash) (posix.OpResult, error) {
	if c.n.Level < record.LevelTrashOwners {
		return posix.OpResult{}, record.Refuse(fs.ErrNotSupported)
	}
	dir, err := c.Inode(o.Dir)
	switch {
	case err != nil:
		return posix.OpResult{}, err
	case dir == nil:
		return posix.OpResult{}, record.Refuse(fs.ErrNotExist)
	case !dir.IsDir():
		return posix.OpResult{}, record.Refuse(fs.ErrNotDir)
	}
	return posix.OpResult{Inode: dir}, c.startEmptying(o.Dir, record.ShareOf(o.Owner))
}

func (c *trash) tendTrash(m *command.TendTrash) error {
	if c.n.Level < record.LevelTrash {
		return record.Refuse(fs.ErrNotSupported)
	}
	if len(m.Purge) > fs.TxOpsMax {
		return record.Refuse(fs.ErrTooLarge)
	}
	if on, err := c.isOn(); err != nil {
		return err
	} else if !on {
		c.state = &record.Trash{NextCookie: fs.FirstCookie}
	}
	c.state.Clock = max(c.state.Clock, m.Clock)
	left, before := purgeExtents, *c.state
	for n := 0; n < len(m.Purge) && left > 0; n++ {
		if err := c.purge(m.Purge[n], m.Early, &left); err != nil {
			return err
		}
	}
	if err := c.notePurge(m, before.Names-c.state.Names, before.Bytes-c.state.Bytes+c.orphanBytes); err != nil {
		return err
	}
	for _, tree := range c.purgedTrees {
		if err := c.history.blobs.noteUnmapped(tree); err != nil {
			return err
		}
	}
	var asked record.Emptying
	key := record.EmptyingKey(m.Emptied.Dir)
	if ok, err := record.Get(c.KV, key, &asked); !ok || asked.End != m.Emptied.End {
		return err
	}
	return c.KV.Delete(key)
}

// purge deletes a name, and the inode that is kept for it. If left extents are too few for that, the
// name stays for a later command, but cannot be read any more.
func (c *trash) purge(at command.TrashedName, early bool, left *int) error {
	d, err := record.ReadDeleted(c.KV, at.Dir, at.Cookie)
	if d == nil {
		return err
	}
	newest, err := record.IsNewest(c.KV, at.Dir, d.Name, at.Cookie)
	if err == nil && newest {
		if early {
			c.state.LostUpTo = max(c.state.LostUpTo, d.Time)
		}
		if err = c.markIncomplete(at, d); err == nil {
			err = c.KV.Delete(record.NewestKey(at.Dir, d.Name))
		}
	} else if err == nil && c.state.IsSorted(at.Cookie) {
		err = c.KV.Delete(record.OlderKey(at.Dir, d.Name, at.Cookie))
	}
	if err != nil {
		return err
	}
	k, err := record.ReadKept(c.KV, d.Ino)
	if k != nil && k.Cookie == at.Cookie {
		if err = c.purgeInode(k, d.Share, left); k.Inode.Used > 0 {
			return err
		}
	} else if early && err == nil {
		err = c.countOrphan(d.Ino, at.Cookie)
	}
	if err != nil {
		return err
	}
	c.state.Names--
	return cmp.Or(c.changeShare(d.Share, -1, 0), c.deleteExpiry(at.Cookie, d), c.KV.Delete(record.DeletedKey(at.Dir, at.Cookie)))
}

func (c *trash) purgeInode(k *record.Kept, share record.ShareID, left *int) error {
	i, before := &k.Inode, k.Inode.Used
	err := c.history.onlyUpTo(i.Ino, k.Era)
	if err == nil {
		err = c.freeExtents(i, left)
	}
	if err == nil {
		err = c.changeShare(share, 0, -int64(before-i.Used))
	}
	if err != nil {
		return err
	}
	if before > i.Used && !slices.Contains(c.purgedTrees, i.Tree) {
		c.purgedTrees = append(c.purgedTrees, i.Tree)
	}
	c.state.Bytes -= before - i.Used
	if i.Used > 0 {
		k.Purging = true
		return c.Put(record.KeptKey(i.Ino), k)
	}
	return cmp.Or(c.deleteXattrs(i), c.KV.Delete(record.KeptKey(i.Ino)))
}

// markLacking marks a removed directory as one that lacks a name.
func (c *trash) markLacking(ino fs.Ino) error {
	d, dir, cookie, err := record.LastName(c.KV, ino)
	if d == nil || d.Incomplete {
		return err
	}
	d.Incomplete = true
	return c.Put(record.DeletedKey(dir, cookie), d)
}

// markIncomplete marks the removed directories that a purged name has gone with.
func (c *trash) markIncomplete(at command.TrashedName, d *record.Deleted) error {
	for range fs.TrashDepthMax {
		above, dir, cookie, err := record.LastName(c.KV, at.Dir)
		if above == nil || above.Incomplete || !above.Includes(at.Cookie, d) {
			return err
		}
		above.Incomplete = true
		if err := c.Put(record.DeletedKey(dir, cookie), above); err != nil {
			return err
		}
		at, d = command.TrashedName{Dir: dir, Cookie: cookie}, above
	}
	return nil
}
