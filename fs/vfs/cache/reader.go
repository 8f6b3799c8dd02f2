package cache

import (
	"errors"
	"fmt"
	"math"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/journal"
	"dfs/raftmeta/state"
)

// ListingMax is how many entries a directory may have for even a small cache to take its listing.
const ListingMax = 1 << 16

// reader serves calls from the records.
type reader struct {
	*table
	kernel *kernelCache
}

// Attr returns the cached attributes of an inode, and how long the front end may use them.
func (rd *reader) Attr(ino fs.Ino) (a fs.Attr, valid time.Duration, ok bool) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	return rd.attr(ino)
}

func (rd *reader) attr(ino fs.Ino) (a fs.Attr, valid time.Duration, ok bool) {
	e := rd.usable(ino)
	if e == nil {
		return fs.Attr{}, 0, false
	}
	if a, ok = rd.records.Attr(ino); !ok {
		return fs.Attr{}, 0, false
	}
	return a, rd.kernel.validity(e), true
}

// Cached is Attr without a time for which the kernel may cache the attributes.
func (rd *reader) Cached(ino fs.Ino) (fs.Attr, bool) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	return rd.cached(ino)
}

// CachedOrJournaled is Cached, but also answers under a lapsed lease while the journal has changes of the
// inode. No reply of the leader has those.
func (rd *reader) CachedOrJournaled(ino fs.Ino) (fs.Attr, bool) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	a, ok := rd.records.Attr(ino)
	return a, ok && (rd.usable(ino) != nil || rd.pending[ino] != nil && !rd.mayBeOvertaken(ino))
}

func (rd *reader) cached(ino fs.Ino) (fs.Attr, bool) {
	a, ok := rd.records.Attr(ino)
	return a, ok && rd.usable(ino) != nil
}

// Latest returns the cached attributes instead of a, unless a has a higher Version. This mount may
// have changed the inode since a was read, and the Version counts committed changes only.
//
// Deprecated: Use Cached. A higher Version may lack the operations in the journal.
func (rd *reader) Latest(a fs.Attr) fs.Attr {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	if cached := rd.cachedOr(a); cached.Version >= a.Version {
		return cached
	}
	return a
}

// cachedOr returns the cached attributes of an inode if there are any, and otherwise a.
func (rd *reader) cachedOr(a fs.Attr) fs.Attr {
	if cached, ok := rd.cached(a.Ino); ok {
		return cached
	}
	return a
}

// Lookup returns the attributes of the inode that has a name. Their Ino is 0 if the name does not
// exist. ok is false if the name or the attributes are not known.
func (rd *reader) Lookup(dir fs.Ino, name string) (a fs.Attr, valid Validity, ok bool) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	d := rd.usable(dir)
	if d == nil {
		return fs.Attr{}, Validity{}, false
	}
	ino, ok := rd.records.Name(dir, name)
	if ok && ino != 0 {
		a, valid.Attr, ok = rd.attr(ino)
	}
	if ok {
		valid.Entry = rd.kernel.validity(d)
	}
	return a, valid, ok
}

// List returns all entries of a directory, and the cookie behind them.
func (rd *reader) List(dir fs.Ino) (all []fs.Dirent, end fs.Cookie, ok bool) {
	return rd.ListAfter(dir, 0, math.MaxInt)
}

// ListAfter is List for at most limit entries behind a cookie.
func (rd *reader) ListAfter(dir fs.Ino, after fs.Cookie, limit int) (page []fs.Dirent, end fs.Cookie, ok bool) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	d := rd.usable(dir)
	if d == nil || !rd.records.Whole(dir) {
		return nil, 0, false
	}
	page, end, err := rd.records.EntriesAfter(dir, after, limit)
	rd.noteListed(d, page)
	return page, end, err == nil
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
func (rd *reader) MayHaveXattrs(ino fs.Ino) bool {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	return rd.usable(ino) == nil || rd.records.MayHaveXattrs(ino)
}

// xattr returns an extended attribute from the records, whether or not their lease may be used.
func (rd *reader) xattr(ino fs.Ino, name string) ([]byte, error) {
	if !rd.records.MayHaveXattrs(ino) {
		return nil, fs.ErrNoXattr
	}
	return state.NewView(rd.records).Getxattr(ino, name)
}

// IsTrashOff reports whether the records show that a user's files are not kept if they are deleted from
// a directory.
func (rd *reader) IsTrashOff(dir fs.Ino, owner uint32) bool {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	for range fs.TrashDepthMax {
		a, _, ok := rd.attr(dir)
		if !ok {
			return false
		}
		value, err := rd.xattr(dir, fs.XattrTrash)
		if s, ok := fs.ParseTrashSetting(value); ok && s.Covers(owner) {
			return s.Keep == 0
		}
		if err != nil && !errors.Is(err, fs.ErrNoXattr) || dir == fs.RootIno {
			return false
		}
		dir = a.Parent
	}
	return false
}

// Flags returns the flags that chattr(1) has set, as far as this mount knows them. The state
// machine enforces them in any case. The mount looks at them before it takes a change into memory,
// so that the call itself fails, and not a later flush.
func (rd *reader) Flags(ino fs.Ino) fs.InodeFlags {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	value, err := rd.xattr(ino, fs.XattrInodeFlags)
	if err != nil {
		return 0
	}
	flags, _ := fs.DecodeInodeFlags(value)
	return flags
}

// MayWrite returns ErrPermission if the flags of a file forbid writing to it.
func (rd *reader) MayWrite(ino fs.Ino, appends bool) error {
	flags := rd.Flags(ino)
	if flags&fs.Immutable != 0 || flags&fs.AppendOnly != 0 && !appends {
		return fmt.Errorf("the file is immutable or append-only: %w", fs.ErrPermission)
	}
	return nil
}

// IsUnnamed reports whether the records say that an inode has no name.
func (rd *reader) IsUnnamed(ino fs.Ino) bool {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	return rd.isUnnamed(ino)
}

func (rd *reader) isUnnamed(ino fs.Ino) bool {
	a, ok := rd.records.Attr(ino)
	return ok && a.Nlink == 0
}

// ChangedBy returns the inodes that operations change: by number, and by name as far as the mount
// knows the names. New inodes are not among them.
func (rd *reader) ChangedBy(ops ...fs.Op) []fs.Ino {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	return rd.changedBy(ops...)
}

func (rd *reader) changedBy(ops ...fs.Op) []fs.Ino {
	list := journal.InosOf(ops...)
	for _, op := range ops {
		if _, creates := op.(*fs.Create); creates {
			continue
		}
		for _, n := range journal.NamesOf(op) {
			ino, _ := rd.records.Name(n.Dir, n.Name)
			list = append(list, ino)
		}
	}
	return journal.Distinct(list)
}

// Bytes returns about how much memory the leases and records take.
func (rd *reader) Bytes() int64 {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	return rd.bytes()
}

// Len returns the number of leases.
func (rd *reader) Len() int {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	return len(rd.entries)
}
