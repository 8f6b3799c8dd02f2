package protocol

import (
	"strings"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// FillEntry fills in the answer for a name. The kernel may not cache the attributes in it: the
// inode may not exist in the kernel yet, and then an invalidation finds nothing to invalidate.
func (c *Conn) FillEntry(out *fuse.EntryOut, a *fs.Attr, v vfs.Validity) {
	out.NodeId = c.NodeOf(a.Ino)
	out.Generation = uint64(c.Generation)
	out.SetEntryTimeout(c.EntryTimeout(v))
	out.SetAttrTimeout(c.CacheTimeout)
	FillAttr(&out.Attr, a)
}

// EntryTimeout returns how long the kernel may cache a name. Without the epoch it must not: the
// other way to invalidate a name may wait for a request in flight.
func (c *Conn) EntryTimeout(v vfs.Validity) time.Duration {
	if !c.Can.Epoch {
		return c.CacheTimeout
	}
	return max(v.Entry, c.CacheTimeout)
}

// FillAttrOut fills in attributes that the kernel may cache for the time valid.
func (c *Conn) FillAttrOut(out *fuse.AttrOut, a *fs.Attr, valid time.Duration) {
	out.SetTimeout(max(valid, c.CacheTimeout))
	FillAttr(&out.Attr, a)
}

// Offsets of "." and ".." in a directory stream. The cookies of the other entries are greater. To
// continue after an entry, the kernel sends its offset.
const (
	OffsetDot    = 1
	OffsetDotDot = 2
)

// CopyXattr copies a value to dest. If dest is empty, the caller only wants to know the length.
// ERANGE: dest is too small.
func CopyXattr(dest, value []byte) (uint32, error) {
	n := uint32(len(value))
	switch {
	case len(dest) == 0:
		return n, nil
	case len(dest) < len(value):
		return n, errRange
	}
	copy(dest, value)
	return n, nil
}

// TrustedPrefix is the namespace that only root can see; see xattr(7).
const TrustedPrefix = "trusted."

// JoinXattrNames returns the names, each followed by a NUL, as listxattr(2) does.
func JoinXattrNames(names []string, trusted bool) []byte {
	var b []byte
	for _, name := range names {
		if !trusted && strings.HasPrefix(name, TrustedPrefix) {
			continue
		}
		b = append(append(b, name...), 0)
	}
	return b
}
