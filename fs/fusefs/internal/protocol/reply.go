package protocol

import (
	"math"
	"strings"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// FillEntry fills in the reply for a name. The kernel may not cache the attributes in it: the
// inode may not exist in the kernel yet, and then an invalidation finds nothing to invalidate.
func (c *Conn) FillEntry(out *fuse.EntryOut, a *fs.Attr, v vfs.Validity) {
	out.NodeId = c.NodeOf(a.Ino)
	out.Generation = uint64(c.Generation)
	out.SetEntryTimeout(c.EntryTimeout(v))
	out.SetAttrTimeout(c.AttrTimeout(a.Ino, 0))
	FillAttr(&out.Attr, a)
}

// EntryTimeout returns how long the kernel may cache a name. A name that can change needs a
// record in package dentries.
func (c *Conn) EntryTimeout(v vfs.Validity) time.Duration {
	if !c.Can.Epoch {
		return c.CacheTimeout
	}
	return max(v.Entry, c.CacheTimeout)
}

// AttrTimeout returns how long the kernel may cache attributes. After a loss it must ask, so that a
// seek to the end of the file can fail.
func (c *Conn) AttrTimeout(ino fs.Ino, valid time.Duration) time.Duration {
	if valid = max(valid, c.CacheTimeout); valid > 0 && c.FS.HasLosses(ino) {
		return 0
	}
	return valid
}

// FillAttrOut fills in attributes that the kernel may cache for the time valid.
func (c *Conn) FillAttrOut(out *fuse.AttrOut, a *fs.Attr, valid time.Duration) {
	out.SetTimeout(c.AttrTimeout(a.Ino, valid))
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

const (
	// blksize is the recommended I/O size (st_blksize), bytes. cp and cat use it if it is larger
	// than their own. A much larger one would slow down programs that read small pieces through
	// stdio or Python, which allocate a buffer of this size for every file.
	blksize = 256 << 10
	// sector is the unit of st_blocks, bytes.
	sector = 512
	// second is one second in fs.Time.
	second = int64(time.Second)
	// statxMask lists the fields in a reply to STATX: STATX_BASIC_STATS | STATX_BTIME.
	statxMask = 0x7ff | 0x800
)

// ModeOf returns the st_mode of an inode. The values of fs.FileType (DT_*) are those of S_IF* >>
// 12.
func ModeOf(a *fs.Attr) uint32 { return uint32(a.Type)<<12 | a.Mode&fs.ModeMask }

// TypeOf returns the file type in an st_mode. In mknod(2), no type means a regular file.
func TypeOf(mode uint32) fs.FileType {
	if mode&syscall.S_IFMT == 0 {
		return fs.TypeRegular
	}
	return fs.FileType(mode & syscall.S_IFMT >> 12)
}

func FillAttr(out *fuse.Attr, a *fs.Attr) {
	*out = fuse.Attr{
		Ino:     uint64(a.Ino),
		Size:    a.Size,
		Blocks:  blocks(a.Used),
		Mode:    ModeOf(a),
		Nlink:   a.Nlink,
		Owner:   fuse.Owner{Uid: a.UID, Gid: a.GID},
		Rdev:    a.Rdev,
		Blksize: blksize,
	}
	out.Atime, out.Atimensec = splitTime(a.Atime)
	out.Mtime, out.Mtimensec = splitTime(a.Mtime)
	out.Ctime, out.Ctimensec = splitTime(a.Ctime)
}

// FillStatx translates a for statx(2), which also has the time of creation.
func FillStatx(out *fuse.Statx, a *fs.Attr) {
	*out = fuse.Statx{
		Mask:      statxMask,
		Blksize:   blksize,
		Nlink:     a.Nlink,
		Uid:       a.UID,
		Gid:       a.GID,
		Mode:      uint16(ModeOf(a)),
		Ino:       uint64(a.Ino),
		Size:      a.Size,
		Blocks:    blocks(a.Used),
		Atime:     sxTime(a.Atime),
		Btime:     sxTime(a.Btime),
		Ctime:     sxTime(a.Ctime),
		Mtime:     sxTime(a.Mtime),
		RdevMajor: devMajor(a.Rdev),
		RdevMinor: devMinor(a.Rdev),
	}
}

func blocks(used uint64) uint64 { return (used + sector - 1) / sector }

// devMajor and devMinor decode the kernel's 32-bit device number, which FUSE and fs.Attr use: bits
// 8 to 19 are the major number, the others the minor number.
func devMajor(dev uint32) uint32 { return dev >> 8 & 0xfff }
func devMinor(dev uint32) uint32 { return dev&0xff | dev>>12&0xfff00 }

// splitTime returns a time as seconds, rounded down, and nanoseconds.
func splitTime(t fs.Time) (sec uint64, nsec uint32) {
	s, n := int64(t)/second, int64(t)%second
	if n < 0 {
		s, n = s-1, n+second
	}
	return uint64(s), uint32(n)
}

// JoinTime is the inverse of split. fs.Time covers the years 1678 to 2262; other times become the
// nearest one that fits.
func JoinTime(sec uint64, nsec uint32) fs.Time {
	s := int64(sec)
	switch {
	case s >= math.MaxInt64/second:
		return math.MaxInt64
	case s <= math.MinInt64/second:
		return math.MinInt64
	}
	return fs.Time(s*second + int64(nsec))
}

func sxTime(t fs.Time) fuse.SxTime {
	sec, nsec := splitTime(t)
	return fuse.SxTime{Sec: sec, Nsec: nsec}
}
