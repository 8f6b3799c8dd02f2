package state

import (
	"bytes"
	"cmp"
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// Removals returns at most limit directories that fs.RemoveTree has removed and that still have entries.
func (v clusterView) Removals(limit int) ([]fs.Ino, error) {
	return record.TrashDirs(v.r, record.TrashRemoval, limit)
}

// PruneDepth returns how many levels of a removed tree a command.PruneTree reaches, including the top.
// At the last level, it also removes the names of directories that have entries.
func (v View) PruneDepth() (int, error) {
	level, err := v.Level()
	return record.PruneDepth(level), err
}

// flagScanMax is the number of extended attributes in the cluster up to which it is faster to read
// them all than to ask each file of a tree for its flags.
const flagScanMax = 16 << 10

// MayRemoveTree returns ErrAccess or ErrPermission unless "rm -r" could remove all that o would. It
// also returns the directory, and the inodes in it whose permissions or owners it has relied on. It ends
// early if stop returns an error.
//
// It reads no inode of a file unless the file is in a sticky directory of another user. In a cluster
// with few extended attributes, it lists no directory without subdirectories, and none for root.
func (v View) MayRemoveTree(o *fs.RemoveTree, stop func() error) (top fs.Ino, relied []fs.Ino, err error) {
	a, err := v.Lookup(o.Parent, o.Name)
	if err != nil {
		return 0, nil, err
	}
	if !a.IsDir() {
		return 0, nil, fmt.Errorf("%q: %w", o.Name, fs.ErrNotDir)
	}
	c := treeCheck{View: v, stop: stop, root: o.By.Root, user: User{UID: o.By.UID, Groups: o.By.Groups}}
	parent, err := v.dir(o.Parent)
	if err == nil {
		err = cmp.Or(c.may(parent, PermWrite|PermExecute), c.mayUnstick(parent, a.Ino), c.checkAllFlags(a.Ino))
	}
	if err != nil || c.root && c.flagsChecked {
		return a.Ino, nil, err
	}
	dirs := []fs.Ino{a.Ino}
	for n := 0; n < len(dirs) && err == nil; n++ {
		dirs, err = c.checkDir(dirs[n], dirs)
	}
	return a.Ino, append(dirs, c.stuck...), err
}

type treeCheck struct {
	View
	stop         func() error
	root         bool
	user         User
	flagsChecked bool     // no inode of the tree is immutable or append-only
	stuck        []fs.Ino // the files in sticky directories whose owners were read
}

// checkAllFlags looks at the flags of all inodes of the cluster, unless that takes too long.
func (c *treeCheck) checkAllFlags(top fs.Ino) error {
	var flagged []fs.Ino
	left := flagScanMax
	err := record.Each(c.r, record.KeyXattr, nil, func(key, _ []byte) (bool, error) {
		ino, err := record.KeyNumber(key, 1)
		if bytes.HasSuffix(key, []byte(fs.XattrInodeFlags)) {
			flagged = append(flagged, fs.Ino(ino))
		}
		left--
		return left > 0, err
	})
	if c.flagsChecked = left > 0; !c.flagsChecked {
		return err
	}
	for _, ino := range flagged {
		in, failed := c.Within(ino, top)
		if in {
			failed = c.checkFlags(ino)
		}
		err = cmp.Or(err, failed)
	}
	return err
}

func (c *treeCheck) checkFlags(ino fs.Ino) error {
	var x record.Xattr
	_, err := record.Get(c.r, record.XattrKey(ino, fs.XattrInodeFlags), &x)
	if flags, _ := fs.DecodeInodeFlags(x.Value); flags&(fs.Immutable|fs.AppendOnly) != 0 {
		return fmt.Errorf("inode %d is immutable or append-only: %w", ino, fs.ErrPermission)
	}
	return err
}

// checkDir checks that the entries of a directory may be removed, and appends its subdirectories to dirs.
func (c *treeCheck) checkDir(ino fs.Ino, dirs []fs.Ino) ([]fs.Ino, error) {
	d, err := c.dir(ino)
	if err != nil || d.Entries == 0 {
		return dirs, cmp.Or(err, c.stop())
	}
	if err := cmp.Or(c.may(d, PermRead), c.may(d, PermWrite|PermExecute), c.stop()); err != nil {
		return dirs, err
	}
	subdirs, everyEntry := d.Nlink-2, !c.flagsChecked || c.isSticky(d)
	if subdirs == 0 && !everyEntry {
		return dirs, nil
	}
	from := record.Key1(record.KeyCookie, uint64(ino))
	err = record.Scan(c.r, from, record.PrefixEnd(from), func(_, value []byte) (bool, error) {
		var e record.Entry
		err := cmp.Or(record.Decode(value, &e), c.stop())
		if err == nil && everyEntry {
			err = cmp.Or(c.checkFlags(e.Ino), c.mayUnstick(d, e.Ino))
		}
		if e.Type == fs.TypeDir {
			dirs, subdirs = append(dirs, e.Ino), subdirs-1
		} else if c.isSticky(d) {
			c.stuck = append(c.stuck, e.Ino)
		}
		return subdirs > 0 || everyEntry, err
	})
	return dirs, err
}

func (c *treeCheck) may(dir *record.Inode, want uint32) error {
	if c.root {
		return nil
	}
	var acl record.Xattr
	if dir.XattrBytes > 0 {
		if _, err := record.Get(c.r, record.XattrKey(dir.Ino, fs.XattrACLAccess), &acl); err != nil {
			return err
		}
	}
	ok, err := c.user.Permits(&dir.Attr, acl.Value, want)
	if err == nil && !ok {
		err = fmt.Errorf("user %d may not empty directory %d: %w", c.user.UID, dir.Ino, fs.ErrAccess)
	}
	return err
}

// isSticky reports whether the user may remove only their own files from a directory.
func (c *treeCheck) isSticky(dir *record.Inode) bool {
	return !c.root && dir.Mode&fs.ModeSticky != 0 && dir.UID != c.user.UID
}

func (c *treeCheck) mayUnstick(dir *record.Inode, ino fs.Ino) error {
	if !c.isSticky(dir) {
		return nil
	}
	a, err := c.named(ino)
	if err == nil && !c.user.MayRemove(&dir.Attr, &a) {
		err = fmt.Errorf("inode %d belongs to another user, in a sticky directory: %w", ino, fs.ErrPermission)
	}
	return err
}
