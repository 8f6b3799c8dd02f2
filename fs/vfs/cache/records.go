package cache

import (
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/journal"
	"dfs/raftmeta/state"
)

// ListingMax is how many entries a directory may have for its listing to be cached.
const ListingMax = 1 << 16

// Attr returns the cached attributes of an inode, and how long the front end may use them.
func (c *Cache) Attr(ino fs.Ino) (a fs.Attr, valid time.Duration, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.attr(ino)
}

func (c *Cache) attr(ino fs.Ino) (a fs.Attr, valid time.Duration, ok bool) {
	e := c.usable(ino)
	if e == nil {
		return fs.Attr{}, 0, false
	}
	if a, ok = c.records.Attr(ino); !ok {
		return fs.Attr{}, 0, false
	}
	return a, c.validity(e), true
}

// Latest returns the cached attributes instead of a, unless a has a higher Version. This mount may
// have changed the inode since a was read, and the Version counts committed changes only.
func (c *Cache) Latest(a fs.Attr) fs.Attr {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cached := c.cachedOr(a); cached.Version >= a.Version {
		return cached
	}
	return a
}

// cachedOr returns the cached attributes of an inode if there are any, and otherwise a.
func (c *Cache) cachedOr(a fs.Attr) fs.Attr {
	if cached, ok := c.records.Attr(a.Ino); ok && c.usable(a.Ino) != nil {
		return cached
	}
	return a
}

// Lookup returns the attributes of the inode that has a name. Their Ino is 0 if the name does not
// exist. ok is false if the name or the attributes are not known.
func (c *Cache) Lookup(dir fs.Ino, name string) (a fs.Attr, valid Validity, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	d := c.usable(dir)
	if d == nil {
		return fs.Attr{}, Validity{}, false
	}
	ino, ok := c.records.Name(dir, name)
	if ok && ino != 0 {
		a, valid.Attr, ok = c.attr(ino)
	}
	if ok {
		valid.Entry = c.validity(d)
	}
	return a, valid, ok
}

// List returns all entries of a directory, and the cookie behind them.
func (c *Cache) List(dir fs.Ino) (all []fs.Dirent, end fs.Cookie, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.usable(dir) == nil || !c.records.Whole(dir) {
		return nil, 0, false
	}
	all, end, err := c.records.Entries(dir)
	return all, end, err == nil
}

// LearnListing caches a complete listing of a directory, whose first part was requested at a stamp.
func (c *Cache) LearnListing(dir fs.Ino, at Stamp, all []fs.Dirent) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if (Answer{c: c}).isCurrent(dir, at) && c.pending[dir] == nil && len(all) <= ListingMax {
		c.records.LearnEntries(dir, all)
	}
}

// Read calls read with the records, to read those of one inode. It returns state.ErrUnknown if a
// record is missing, or if there is no lease that may be used. read must not call the cache.
func Read[T any](c *Cache, ino fs.Ino, read func(state.View) (T, error)) (T, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.usable(ino) == nil {
		var none T
		return none, state.ErrUnknown
	}
	return read(state.NewView(c.records))
}

// MayHaveXattrs reports whether an inode has extended attributes or may have some.
func (c *Cache) MayHaveXattrs(ino fs.Ino) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.usable(ino) == nil || c.records.MayHaveXattrs(ino)
}

// xattr returns an extended attribute from the records, whether or not their lease may be used.
func (c *Cache) xattr(ino fs.Ino, name string) ([]byte, error) {
	if !c.records.MayHaveXattrs(ino) {
		return nil, fs.ErrNoXattr
	}
	return state.NewView(c.records).Getxattr(ino, name)
}

// Flags returns the flags that chattr(1) has set, as far as this mount knows them. The state
// machine enforces them in any case. The mount looks at them before it takes a change into memory,
// so that the call itself fails, and not a later flush.
func (c *Cache) Flags(ino fs.Ino) fs.InodeFlags {
	c.mu.Lock()
	defer c.mu.Unlock()
	value, err := c.xattr(ino, fs.XattrInodeFlags)
	if err != nil {
		return 0
	}
	flags, _ := fs.DecodeInodeFlags(value)
	return flags
}

// MayWrite returns ErrPermission if the flags of a file forbid writing to it.
func (c *Cache) MayWrite(ino fs.Ino, appends bool) error {
	flags := c.Flags(ino)
	if flags&fs.Immutable != 0 || flags&fs.AppendOnly != 0 && !appends {
		return fmt.Errorf("the file is immutable or append-only: %w", fs.ErrPermission)
	}
	return nil
}

// IsUnnamed reports whether the records say that an inode has no name.
func (c *Cache) IsUnnamed(ino fs.Ino) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	a, ok := c.records.Attr(ino)
	return ok && a.Nlink == 0
}

// ChangedBy returns the inodes that operations change: by number, and by name as far as the mount
// knows the names. New inodes are not among them.
func (c *Cache) ChangedBy(ops ...fs.Op) []fs.Ino {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changedBy(ops...)
}

func (c *Cache) changedBy(ops ...fs.Op) []fs.Ino {
	list := journal.InosOf(ops...)
	for _, op := range ops {
		if _, creates := op.(*fs.Create); creates {
			continue
		}
		for _, n := range journal.NamesOf(op) {
			ino, _ := c.records.Name(n.Dir, n.Name)
			list = append(list, ino)
		}
	}
	return journal.Distinct(list)
}

// Bytes returns about how much memory the records take.
func (c *Cache) Bytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.records.Bytes()
}
