package cache

import (
	"errors"
	"maps"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/journal"
)

// LastKnown returns the records of an inode even if its lease has expired. They say what programs
// here last saw, and may differ from what the cluster has now. layouts cover the whole file, in
// order; there are none unless all extents are known. ok is false if the inode has no record.
func (rd *reader) LastKnown(ino fs.Ino) (a fs.Attr, layouts []*fs.Layout, ok bool) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	if former := rd.former(ino); former != nil {
		return former.attr, nil, true
	}
	a, ok = rd.records.Attr(ino)
	if e := rd.entries[ino]; !ok || e == nil || e.stale {
		return fs.Attr{}, nil, false
	}
	for from := uint64(0); ; {
		l, _, known := rd.records.Layout(&a, from, a.Size)
		if !known {
			return a, nil, true
		}
		if layouts, from = append(layouts, l), l.More; from == 0 {
			return a, layouts, true
		}
	}
}

// LastACL is LastKnown for the access ACL of an inode. It returns nil if there is none.
func (rd *reader) LastACL(ino fs.Ino) (acl []byte, ok bool) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	if former := rd.former(ino); former != nil {
		return former.acl, former.knowsACL
	}
	if e := rd.entries[ino]; e == nil || e.stale || !rd.records.Has(ino) {
		return nil, false
	}
	return rd.accessACL(ino)
}

// accessACL reads the records of an inode; mu is held.
func (rd *reader) accessACL(ino fs.Ino) (acl []byte, ok bool) {
	acl, err := rd.xattr(ino, fs.XattrACLAccess)
	return slices.Clone(acl), err == nil || errors.Is(err, fs.ErrNoXattr)
}

// LastVersion returns the Version in the records of an inode, even if its lease has expired; 0 if
// there is none.
func (rd *reader) LastVersion(ino fs.Ino) uint64 {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	if former := rd.former(ino); former != nil {
		return former.attr.Version
	}
	a, _ := rd.records.Attr(ino)
	return a.Version
}

// Leased returns the inodes with leases, including expired ones and those that are being released.
func (c *Cache) Leased() []fs.Ino {
	c.mu.Lock()
	defer c.mu.Unlock()
	return journal.Distinct(slices.AppendSeq(slices.Collect(maps.Keys(c.entries)), maps.Keys(c.releasing)))
}
